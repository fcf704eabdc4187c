"""The recovery of a meta service that has lost all its disks.

Each round has a new cluster with rows in every range. All members get SIGKILL and their directories are deleted; the nodes
keep running. Times count from the start of `recover meta`, which first waits until the nodes have been without a meta
service for 4 s. That wait counts from the last response before the kill, so the command can take less than 4 s. Then one
member starts, an export is compared with every acknowledged row, and a put succeeds.
"""

import json
import shutil
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness.cluster import Cluster, kill
from harness.process import COMMAND_MAX_S, require
from harness.results import Figures
from harness.run import Run, Variant

# The ranges of a new cluster divide these evenly.
PREFIXES = [chr(first) + chr(second) for first in range(0x20, 0x7F) for second in range(0x20, 0x7F)]
Pairs = list[tuple[str, str]]


def generate(count: int) -> Pairs:
    """In the order of their keys."""
    return [(f"{PREFIXES[n * len(PREFIXES) // count]}{n:014}", f"v{n:0127}") for n in range(count)]


def check_rows(cluster: Cluster, expected: Pairs) -> None:
    export = cluster.start("export", "--timeout", "60s")
    out, err = export.communicate(timeout=COMMAND_MAX_S)
    require(export.returncode == 0, f"export ended with {export.returncode}: {err}")
    found = [(row["key"], row["value"]) for row in map(json.loads, out.splitlines())]
    require(found == expected, f"the {len(found)} rows differ from the {len(expected)} acknowledged ones")


def recover(run: Run, binary: Path, ranges: int, file: Path, rows: Pairs) -> Figures:
    with run.new_cluster(binary, ranges=ranges) as cluster:
        cluster.run("import", file, "--timeout", "60s")
        for member in cluster.nodes("meta"):
            kill(member)
            shutil.rmtree(member["data_dir"])
        started = time.monotonic()
        found = cluster.run("recover", "meta", "--dir", cluster.dir / "cluster", "--yes")
        recovered = time.monotonic() - started
        require((found["source"], found["ranges"]) == ("nodes", ranges), f"not {ranges} ranges from nodes: {found}")
        cluster.up()
        ready = time.monotonic() - started
        check_rows(cluster, rows)
        cluster.run("put", "probe", "value", "--timeout", "60s")
        served = time.monotonic() - started
        # A clean stop would first transfer every leadership.
        for node in cluster.nodes():
            kill(node)
    return {"all rows read and a put, s": served, "command ended, s": recovered, "ready, s": ready}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    rows, file = generate(run.count("BENCH_ROWS", 100_000)), run.folder() / "rows.jsonl"
    file.write_text("".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in rows))
    most = min(len(rows), len(PREFIXES))
    for ranges in run.counts("BENCH_RANGES", "1000"):
        require(ranges <= most, f"BENCH_RANGES: these rows fill at most {most} ranges")
        yield Variant(f"{ranges:,} ranges", partial(recover, run, binary, ranges, file, rows))


def measure(run: Run) -> None:
    run.alternate(variants)
