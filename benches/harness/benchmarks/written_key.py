"""Gets of one key that is being written.

Every sync takes 5 ms longer, as on a disk in a network. The puts run in an open loop, and 256 readers in a closed one.
A get waits for the puts of its key that were pending when it arrived. The neighbour is a key of the same range.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster, result
from harness.results import Figures
from harness.run import Run, Variant

WRITTEN = ("--keys", 1, "--prefix", "hot/")
NEIGHBOUR = ("--keys", 1, "--prefix", "other/")


def beside_puts(run: Run, cluster: Cluster, *key: object) -> Figures:
    writers = loads.start(cluster, *loads.paced(run.count("BENCH_RATE", 500)), *WRITTEN, "--seconds", run.seconds())
    gets = loads.bench(cluster, run.seconds(), "get", "--clients", 256, "--no-load", "--warm-up", 1, *key)
    puts = loads.checked(result(writers))
    figures = loads.speed(gets)
    for quantile in ("p50", "p99"):
        figures[f"{quantile} of puts, ms"] = loads.ms(puts, quantile)
        figures[f"{quantile} of gets / of puts"] = loads.ms(gets, quantile) / loads.ms(puts, quantile)
    return figures


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster = run.cluster(binary, ranges=1, sync_delay_ms=5)
    for name, key in {"the written key": WRITTEN, "its neighbour": NEIGHBOUR}.items():
        loads.bench(cluster, 1, "put", "--clients", 1, *key)
        yield Variant(name, partial(beside_puts, run, cluster, *key))


def measure(run: Run) -> None:
    run.alternate(variants)
