"""Puts to few and to many keys.

Every key exists beforehand, so that each put reads an old row. The files fit in the page cache.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import loads
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for count in dict.fromkeys([100_000, run.count("BENCH_KEYS", 10_000_000)]):
        cluster = run.cluster(binary)
        loads.bench(cluster, 1, "get", "--keys", count)
        run.wait_for_idle(120)
        yield loads.variant(
            f"{count:,} keys", cluster, run.seconds(), *loads.PUTS, "--keys", count, reference="100,000 keys"
        )


def measure(run: Run) -> None:
    run.alternate(variants)
