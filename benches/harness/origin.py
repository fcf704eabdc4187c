"""The binary and the machine that a result comes from."""

import hashlib
import json
import os
import platform
import re
import tempfile
from collections.abc import Mapping
from pathlib import Path

from harness.process import output

UNKNOWN = "unknown"


def build(binary: Path, variable: str, env: Mapping[str, str]) -> dict[str, str]:
    """Reads a binary's origin from the record that `make dist` leaves beside it, since the checkout may have moved on."""
    digest = hashlib.sha256(binary.read_bytes()).hexdigest()
    record = Path(f"{binary}.build")
    lines = record.read_text().splitlines() if record.exists() else []
    commit, how = lines[1:] if len(lines) == 3 and lines[0] == digest else [UNKNOWN, UNKNOWN]
    return {
        "commit": env.get(f"{variable}_COMMIT") or commit,
        "built": env.get(f"{variable}_BUILT") or how,
        "sha256": digest,
    }


def machine(disk_sync: Path) -> dict[str, str]:
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    found = {
        "cpu": model[1] if model else platform.machine(),
        "cores": str(len(os.sched_getaffinity(0))),
        "memory_gib": str(round(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30)),
        "kernel": platform.release(),
        "load_average_before": f"{os.getloadavg()[0]:.2f}",
    }
    if disk_sync.exists():
        with tempfile.TemporaryDirectory() as folder:
            found["sync_p50_us"] = str(json.loads(output(disk_sync, folder))["overwriting"]["p50_us"])
    return found
