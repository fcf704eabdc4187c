"""Ascending keys against uniform keys.

The scheduler is on. Each round has a new cluster; the uniform keys begin with as many ranges as the latest appends
ended with.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.results import Figures
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    seconds, clients, ranges = run.seconds(8), run.count("BENCH_CLIENTS", 64), 1

    def write(workload: str) -> Figures:
        nonlocal ranges
        with run.new_cluster(binary, ranges=1 if workload == "append" else ranges) as cluster:
            cluster.schedule(True)
            load = loads.bench(cluster, seconds, workload, "--clients", clients)
            count = len(cluster.run("range", "list"))
        if workload == "append":
            ranges = count
        return loads.speed(load) | {"ranges afterwards": count}

    yield Variant("ascending", partial(write, "append"), "uniform")
    yield Variant("uniform", partial(write, "put"))


def measure(run: Run) -> None:
    run.alternate(variants)
