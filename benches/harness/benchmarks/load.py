"""Puts, gets and increments, and their CPU time.

The Rust client runs in a closed loop. The rows fit in memory, and gets use the leader's lease. The CPU time of the nodes
includes all three replicas.

The gets are not comparable with those of `compare`, which has ten times as many rows, merged ranges and another load
generator. Their rate also varies widely between rounds, so the median is only a rough guide.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import loads
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster, seconds = run.cluster(binary), run.seconds()
    # Writes every key.
    loads.bench(cluster, 1, "get")
    yield loads.variant("put, 1 client", cluster, seconds, "put", "--clients", 1)
    yield loads.variant("put, 256 clients", cluster, seconds, *loads.PUTS)
    readers = ["--clients", 256, "--no-load"]
    yield loads.variant("get, 256 clients", cluster, seconds, "get", *readers)
    yield loads.variant(
        "half get, half put, zipfian, 256 clients", cluster, seconds, "mixed", *readers, "--dist", "zipfian"
    )
    # Apart from the random values, some of which would count as numbers in the check of the sum.
    yield loads.counting("increment, 64 clients", run.cluster(binary), seconds, "", "--clients", 64)


def measure(run: Run) -> None:
    run.alternate(variants)
