"""Totals from an index beside writers.

The puts run in an open loop. A total at the present waits for the writes with earlier timestamps in all 64 ranges.
"""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads, rows
from harness.cluster import Cluster
from harness.results import Figures
from harness.run import Run, Variant

WRITERS = {
    "puts to one range": ("--prefix", "row/M/"),
    "puts to a hot spot": (*rows.ALL, "--dist", "hotspot"),
    "puts to all ranges": rows.ALL,
}


def beside(run: Run, cluster: Cluster, *where: str) -> Figures:
    writers = loads.start(
        cluster, *loads.paced(run.count("BENCH_RATE", 5000)), "--numbers", *where, *loads.UNTIL_INTERRUPTED
    )
    time.sleep(1)
    totals, puts = rows.totals(cluster, run.seconds(), *rows.ALL), loads.interrupt(writers)
    rows.check_index(cluster, *rows.ALL)
    return {
        "p50, ms": loads.ms(totals, "p50"),
        "p99, ms": loads.ms(totals, "p99"),
        "puts/s": puts["ops_per_s"],
        "p50 of puts, ms": loads.ms(puts, "p50"),
    }


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster, _ = rows.filled(run, binary, rows.sizes(run)[-1])
    rows.index(cluster, "total")
    for name, where in WRITERS.items():
        yield Variant(name, partial(beside, run, cluster, *where))


def measure(run: Run) -> None:
    run.alternate(variants)
