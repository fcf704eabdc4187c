"""The peak memory of `import --record` for a large CSV file, plain and compressed.

The rows have 1 KiB and compress very well, so the file is read faster than one node takes it.
"""

import gzip
import re
import shutil
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import rows
from harness.cluster import result
from harness.process import COMMAND_MAX_S, require
from harness.results import Figures
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    count, plain = run.count("BENCH_ROWS", 2 << 20), run.folder() / "rows.csv"
    with plain.open("w") as file:
        file.write("id,note\n")
        file.writelines(f"{n:010},{'x' * 1012}\n" for n in range(count))
    packed = plain.with_suffix(".csv.gz")
    with plain.open("rb") as source, gzip.open(packed, "wb", compresslevel=1) as target:
        shutil.copyfileobj(source, target)

    def turn(path: Path) -> Figures:
        with run.new_cluster(binary, "--nodes", 1, "--replicas", 1, ranges=1) as cluster:
            command = cluster.start("import", path, "--key", "id", "--record", "--timeout", "60s")
            peak_kib, deadline = 0, time.monotonic() + COMMAND_MAX_S
            # The kernel keeps the peak until the process ends.
            while peak := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{command.pid}/status").read_text()):
                peak_kib = int(peak[1])
                require(time.monotonic() < deadline, "the import does not end")
                time.sleep(0.05)
            result(command)
            rows.check_count(cluster, count)
        return {"peak memory, MiB": peak_kib / 1024}

    yield Variant(f"{count >> 10:,} MiB", partial(turn, plain))
    yield Variant(f"{count >> 10:,} MiB in gzip", partial(turn, packed))


def measure(run: Run) -> None:
    run.alternate(variants, rounds=1)
