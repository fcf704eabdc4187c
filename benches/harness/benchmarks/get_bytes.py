"""The bytes that one node reads from its files per get, among many small rows.

Each round restarts the node and reads 200 random keys, so the cache has hardly any of their rows. Each size is imported
once, and all rounds read the files that this import and its compactions left. So the figures show the order of magnitude,
and not how it depends on the number of rows.
"""

import random
import signal
import statistics
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import rows
from harness.cluster import Cluster, kill
from harness.results import Figures
from harness.run import Run, Variant

GETS = 200


def key(number: int) -> str:
    return f"row/{rows.LETTERS[number % len(rows.LETTERS)]}{number:010}"


def bytes_read(pid: int) -> int:
    """Includes what comes from the page cache."""
    return int(Path(f"/proc/{pid}/io").read_text().partition("rchar:")[2].split()[0])


def turn(run: Run, cluster: Cluster, count: int) -> Figures:
    kill(cluster.nodes()[0], signal.SIGTERM)
    cluster.up()
    # A node surveys its rows five seconds after its start. Those reads must be over.
    time.sleep(7)
    run.wait_for_idle(300)
    pid, rng, each = cluster.nodes()[0]["pid"], random.Random(next(cluster.seeds)), []
    for _ in range(GETS):
        before = bytes_read(pid)
        cluster.run("get", key(rng.randrange(count)))
        each.append((bytes_read(pid) - before) / 1024)
    return {"KiB per get, median": statistics.median(each), "mean": statistics.mean(each)}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for count in run.counts("BENCH_SIZES", "5000000 50000000"):
        cluster = run.cluster(binary, "--nodes", 1, "--replicas", 1, ranges=1)
        path = cluster.dir / "rows.tsv"
        with path.open("w") as file:
            file.writelines(f"{key(n)}\t1\n" for n in range(count))
        cluster.run("import", path, "--timeout", "60s")
        path.unlink()
        rows.check_count(cluster, count)
        yield Variant(f"{count:,} rows", partial(turn, run, cluster, count))


def measure(run: Run) -> None:
    run.alternate(variants, rounds=3)
