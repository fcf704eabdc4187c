"""Puts with and without TLS.

Connections stay open during a round, so handshakes hardly count.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster
from harness.results import Figures
from harness.run import Run, Variant


def puts(cluster: Cluster, seconds: int) -> Figures:
    return loads.speed(loads.bench(cluster, seconds, *loads.PUTS, "--warm-up", 1))


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    yield Variant("plain", partial(puts, run.cluster(binary), run.seconds()))
    yield Variant("TLS", partial(puts, run.cluster(binary, "--secure"), run.seconds()), "plain")


def measure(run: Run) -> None:
    run.alternate(variants)
