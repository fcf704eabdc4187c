"""Scattered puts over the equivalent of 100 GB, with all sizes divided by 64.

The scheduler splits the ranges while 1.6 GB are written, and is then switched off. A release that has no
`split.first_size` gets `split.size`. The other cluster keeps the same rows in 8 ranges. The puts add new keys.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster
from harness.process import wait_until
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

SCALE, VALUE_BYTES = 64, 4000


def puts(cluster: Cluster, seconds: int) -> Figures:
    load = (*loads.PUTS, "--keys", 10**9)
    # Wakes the ranges.
    loads.bench(cluster, 1, *load)
    return loads.measure(cluster, seconds, *load) | {"ranges": len(cluster.run("range", "list"))}


def fill(cluster: Cluster, keys: int) -> None:
    """By puts, whose values do not compress."""
    while keys > 0:
        keys -= loads.bench(cluster, 5, *loads.PUTS, "--keys", 10**9, "--value-size", VALUE_BYTES)["ops"]


def split(run: Run, binary: Path, keys: int) -> Cluster:
    cluster, first = run.cluster(binary, ranges=None), 256 // SCALE
    grows = cluster.succeeds("config", "set", "split.first_size", f"{first}MiB")
    largest = first * 16 if grows else first
    if not grows:
        cluster.run("config", "set", "split.size", f"{first}MiB")
    cluster.run("config", "set", "merge.size", f"{largest // 4}MiB")
    fill(cluster, keys)
    wait_until("the splits end", lambda: max(part["size"] for part in cluster.run("range", "list")) <= largest << 20)
    cluster.schedule(False)
    return cluster


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    keys = run.count("BENCH_GB", 100) * 10**9 // SCALE // VALUE_BYTES
    if binary == run.binaries[CURRENT]:
        eight = run.cluster(binary)
        fill(eight, keys)
        yield Variant("8 ranges", partial(puts, eight, run.seconds()))
    yield Variant("split by size", partial(puts, split(run, binary, keys), run.seconds()), "8 ranges")


def measure(run: Run) -> None:
    run.alternate(variants)
