"""Puts beside 100 concurrent totals by scans.

The puts run in an open loop at half of the measured capacity. Nodes may refuse totals as busy, which is counted and is
no failure. The p99 varies widely even without scans.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import loads, rows
from harness.results import Figures
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster, _ = rows.filled(run, binary, run.count("BENCH_ROWS", 1_000_000), 12)
    seconds = run.seconds(5)
    run.wait_for_idle(30)
    capacity = loads.bench(cluster, seconds, *loads.PUTS, "--prefix", "w/", "--presplit", 8, "--warm-up", 1)[
        "ops_per_s"
    ]

    def alone() -> Figures:
        puts = loads.bench(cluster, seconds, *loads.paced(round(capacity / 2)), "--prefix", "w/")
        return {
            "p99 of puts, ms": loads.ms(puts, "p99"),
            "puts/s": puts["ops_per_s"],
            "puts never begun": puts["never_begun"],
        }

    def beside() -> Figures:
        flags = ("--no-index", "--no-load", "--clients", 100, *loads.UNTIL_INTERRUPTED)
        readers = loads.start(cluster, "aggregate", *rows.ALL, *flags)
        figures, scans = alone(), loads.interrupt(readers, may_be_busy=True)
        return figures | {"totals/s": scans["ops_per_s"], "totals refused": scans["errors"]}

    yield Variant("alone", alone)
    yield Variant("beside totals", beside, "alone")


def measure(run: Run) -> None:
    run.alternate(variants)
