"""Scattered puts over the equivalent of 100 GB, with all sizes divided by 64.

The scheduler splits the ranges while 1.6 GB are written, and is then switched off. A release that has no
`split.first_size` gets `split.size`, and the harness completes its splits, because its nodes find no middle in such small
ranges. The other cluster keeps as many rows in 8 ranges. The puts add new keys.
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
# The keys of `bench` consist of the visible characters of ASCII.
FIRST, LETTERS, KEY_LETTERS = ord("!"), 94, 3


def puts(cluster: Cluster, seconds: int) -> Figures:
    load = (*loads.PUTS, "--keys", 10**9)
    # Wakes the ranges.
    loads.bench(cluster, 1, *load)
    return loads.measure(cluster, seconds, *load) | {"ranges": len(cluster.run("range", "list"))}


def fill(cluster: Cluster, keys: int) -> None:
    """By puts, whose values do not compress."""
    while keys > 0:
        keys -= loads.bench(cluster, 5, *loads.PUTS, "--keys", 10**9, "--value-size", VALUE_BYTES)["ops"]


def position(bound: str, default: int) -> int:
    """Where a bound in hexadecimal lies among the keys of `bench`, by its first letters."""
    letters = bytes.fromhex(bound)[:KEY_LETTERS].ljust(KEY_LETTERS, bytes([FIRST]))
    return sum(max(0, letter - FIRST) * LETTERS**n for n, letter in enumerate(letters[::-1])) if bound else default


def halve(cluster: Cluster, largest: int) -> None:
    """Halves each range until its parts have at most `largest` bytes."""
    for part in cluster.run("range", "list", "--hex"):
        start, end = position(part["start"] or "", 0), position(part["end"] or "", LETTERS**KEY_LETTERS)
        count = 1 << (max(part["size"] - 1, 0) // largest).bit_length()
        for at in (start + (end - start) * n // count for n in range(1, count)):
            key = bytes(FIRST + at // LETTERS**n % LETTERS for n in reversed(range(KEY_LETTERS)))
            cluster.run("range", "split", "--hex", key.hex(), "--timeout", "60s")


def split(run: Run, binary: Path, keys: int) -> Cluster:
    cluster, first = run.cluster(binary, ranges=None), 256 // SCALE
    grows = cluster.succeeds("config", "set", "split.first_size", f"{first}MiB")
    largest = first * 16 if grows else first
    if not grows:
        cluster.run("config", "set", "split.size", f"{first}MiB")
    cluster.run("config", "set", "merge.size", f"{largest // 4}MiB")
    fill(cluster, keys)
    if not grows:
        cluster.schedule(False)
        halve(cluster, largest << 20)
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
