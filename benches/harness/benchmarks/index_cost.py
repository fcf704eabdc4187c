"""What indexes cost a put.

Every index covers every put. The cost of one is within the noise, so it is also measured with many.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import loads, rows
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for name, count in {"no index": 0, "1 index": 1, "32 indexes": 32}.items():
        cluster = run.cluster(binary, ranges=1)
        loads.bench(cluster, 1, "aggregate", *rows.ALL, "--presplit", 8, "--clients", 1)
        for n in range(count):
            # Equal definitions would share one index.
            cluster.run("index", "create", f"i{n}", "--from", "row/", "--to", f"s{n}", *rows.FUNCTIONS)
        rows.wait_for_indexes(cluster, count)
        yield loads.variant(name, cluster, run.seconds(), *loads.PUTS, "--numbers", *rows.ALL, reference="no index")


def measure(run: Run) -> None:
    run.alternate(variants)
