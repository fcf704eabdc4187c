"""A write hot spot on shared cores, with the scheduler on and off.

Each round has a new cluster with one range. Adjacent keys, 1 % of all, get 90 % of the puts. The measurement begins after
`BENCH_AFTER` seconds of that load. The nodes share their cores, so spreading adds log entries and no CPU.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.results import Figures
from harness.run import Run, Variant


def puts(run: Run, binary: Path, clients: int, enabled: bool) -> Figures:
    flags = ["--clients", clients, "--keys", run.count("BENCH_KEYS", 20_000), "--warm-up", run.count("BENCH_AFTER", 5)]
    with run.new_cluster(binary, ranges=1) as cluster:
        cluster.schedule(enabled)
        load = loads.bench(cluster, run.seconds(), "put", "--dist", "hotspot", *flags)
        return loads.speed(load) | {"ranges afterwards": len(cluster.run("range", "list"))}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for clients in run.counts("BENCH_CLIENTS", "64 256"):
        off = f"{clients} clients, scheduler off"
        yield Variant(off, partial(puts, run, binary, clients, False))
        yield Variant(f"{clients} clients, scheduler on", partial(puts, run, binary, clients, True), off)


def measure(run: Run) -> None:
    run.alternate(variants)
