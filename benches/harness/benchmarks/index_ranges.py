"""Totals over many ranges.

One client, without writers. Each range contributes a part, so the time of an index grows with their number.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import rows
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for ranges in run.counts("BENCH_RANGES", "1000"):
        cluster, _ = rows.filled(run, binary, run.count("BENCH_ROWS", 1_000_000), ranges)
        rows.index(cluster, "total")
        yield Variant(f"{ranges:,} ranges, scan", partial(rows.by_scan, cluster, run.seconds(2), *rows.ALL))
        yield Variant(f"{ranges:,} ranges, index", partial(rows.by_index, cluster, run.seconds(2), *rows.ALL))


def measure(run: Run) -> None:
    run.alternate(variants)
