"""Increments of a single key.

One range takes all increments, so its log entries are full; the puts are spread over 8 ranges.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import loads
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster, seconds = run.cluster(binary), run.seconds()
    yield loads.variant("puts", cluster, seconds, *loads.PUTS)
    yield loads.counting("increments", cluster, seconds, "counter/", "--clients", 256, "--keys", 1, reference="puts")


def measure(run: Run) -> None:
    run.alternate(variants)
