"""Puts alone, as a quick comparison with BASELINE.

Each binary is driven by its own client. On a busy machine the CPU time varies less than the rate.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import loads
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster = run.cluster(binary)
    for clients in run.counts("BENCH_CLIENTS", "1 64 256"):
        name = f"{clients:,} client{'s' if clients > 1 else ''}"
        yield loads.variant(name, cluster, run.seconds(2), "put", "--clients", clients)


def measure(run: Run) -> None:
    run.alternate(variants)
