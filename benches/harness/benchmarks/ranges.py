"""Puts to few and to many ranges.

With more ranges the same clients fill each log entry less, so a put bears more of the cost of an entry.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster
from harness.results import Figures
from harness.run import Run, Variant


def puts(cluster: Cluster, seconds: int) -> Figures:
    # Wakes the ranges.
    loads.bench(cluster, 1, *loads.PUTS)
    return loads.measure(cluster, seconds, *loads.PUTS)


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    counts = run.counts("BENCH_RANGES", "8 64 512")
    for count in counts:
        cluster = run.cluster(binary, ranges=count)
        yield Variant(f"{count} ranges", partial(puts, cluster, run.seconds()), f"{counts[0]} ranges")


def measure(run: Run) -> None:
    run.alternate(variants)
