"""The time of a short command, from the start of its process to its end.

The total comes from an index over 64 ranges. A turn is the median of 20 commands. Ratios are of times: lower is faster.
"""

import statistics
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import rows
from harness.cluster import Cluster
from harness.results import Figures
from harness.run import Run, Variant


def once(cluster: Cluster, args: tuple[str, ...]) -> float:
    begun = time.monotonic()
    cluster.run(*args)
    return (time.monotonic() - begun) * 1000


def command(cluster: Cluster, *args: str) -> Figures:
    return {"time, ms": statistics.median(once(cluster, args) for _ in range(20))}


def kept(cluster: Cluster) -> Figures:
    return {"time, ms": rows.by_index(cluster, 1, *rows.ALL)["p50, ms"]}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster, _ = rows.filled(run, binary, 100_000)
    rows.index(cluster, "total")
    cluster.run("put", "key", "1")
    yield Variant("version", partial(command, cluster, "version"))
    yield Variant("get", partial(command, cluster, "get", "key"))
    yield Variant("total", partial(command, cluster, "aggregate", *rows.ALL, *rows.FUNCTIONS))
    yield Variant("total, over a kept connection", partial(kept, cluster))


def measure(run: Run) -> None:
    run.alternate(variants)
