"""Puts of small and of larger values.

The values are random, so they do not compress. Short rounds leave out most of the cost of compactions.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import loads
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for size in (128, 1024):
        yield loads.variant(
            f"{size:,} B", run.cluster(binary), run.seconds(), *loads.PUTS, "--value-size", size, reference="128 B"
        )


def measure(run: Run) -> None:
    run.alternate(variants)
