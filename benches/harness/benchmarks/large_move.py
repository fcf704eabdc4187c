"""The move of a replica of 2 GiB, beside 2 MB/s of puts to its range.

The values do not compress. The run fails if a put fails, or if the move needs a second snapshot.
"""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster
from harness.process import require
from harness.results import Figures
from harness.run import Run, Variant

SNAPSHOTS = "isotherm_snapshots_installed_total"


def move(cluster: Cluster) -> Figures:
    [part] = cluster.run("range", "list")
    holders = {replica["node"] for replica in part["replicas"]}
    [target] = {node["id"] for node in cluster.nodes()} - holders
    load = loads.start(cluster, *loads.paced(1000), "--value-size", 2000, *loads.UNTIL_INTERRUPTED)
    time.sleep(2)
    snapshots, begun = cluster.metric(SNAPSHOTS), time.monotonic()
    cluster.run("range", "move", part["id"], "--from", min(holders - {part["leader"]}), "--to", target, "--wait")
    seconds, puts = time.monotonic() - begun, loads.interrupt(load)
    snapshots = cluster.metric(SNAPSHOTS) - snapshots
    require(snapshots == 1, f"the move needed {snapshots:.0f} snapshots")
    return {
        "move, s": seconds,
        "p99 of the puts, ms": loads.ms(puts, "p99"),
        "GiB": part["size"] / (1 << 30),
    }


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster = run.cluster(binary, "--nodes", 4, ranges=1)
    while cluster.run("range", "list")[0]["size"] < run.amount("BENCH_GIB", 2) * (1 << 30):
        loads.bench(cluster, 3, "append", "--prefix", f"{time.time_ns()}/", "--value-size", 16384)
    yield Variant("one replica", partial(move, cluster))


def measure(run: Run) -> None:
    run.alternate(variants, rounds=3)
