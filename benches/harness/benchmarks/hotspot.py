"""A hot spot that is spread over nodes with a CPU quota each.

A control group limits each node to `BENCH_QUOTA` percent of a core; the client and the meta service have no limit.
Adjacent keys of one range, 1 % of all, get 90 % of the load. The scheduler spreads it for `BENCH_AFTER` seconds, twice
as long on six nodes, and is then switched off: all rounds measure that one placement. "Spread after"
is the time from the start of that load until a second node leads a range.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from harness import loads, quota
from harness.cluster import Cluster, result
from harness.process import require
from harness.results import Figures
from harness.run import Run, Variant


def spread_load(cluster: Cluster, seconds: int, args: Sequence[object]) -> float:
    """Returns the time until a second node leads, or `seconds` if none does."""
    cluster.schedule(True)
    load, started = loads.start(cluster, *args, "--seconds", seconds), time.monotonic()
    while load.poll() is None and len({part["leader"] for part in cluster.run("range", "list")} - {None}) < 2:
        time.sleep(0.5)
    took = min(time.monotonic() - started, seconds)
    loads.checked(result(load))
    cluster.schedule(False)
    return took


def prepare(run: Run, binary: Path, workload: str, nodes: int, spread: bool) -> Callable[[], Figures]:
    keys = ["--keys", run.count("BENCH_KEYS", 20_000), "--dist", "hotspot"]
    args = [workload, *keys, "--clients", run.count("BENCH_CLIENTS", 1024), "--no-load"]
    seconds = run.seconds() if spread else run.count("BENCH_BEFORE", run.seconds())
    cluster = quota.limited(run, binary, nodes, run.count("BENCH_QUOTA", 20))
    if workload == "get":
        # Writes every key.
        loads.bench(cluster, 1, "get", *keys, "--clients", 16)
    spreading: Figures = {}
    if spread:
        spreading["spread after, s"] = spread_load(cluster, run.count("BENCH_AFTER", 20) * nodes // 3, args)

    def turn() -> Figures:
        before, started = loads.client_cpu_seconds(), time.monotonic()
        load = loads.bench(cluster, seconds, *args, "--warm-up", 1)
        cores = (loads.client_cpu_seconds() - before) / (time.monotonic() - started)
        leaders = [part["leader"] for part in cluster.run("range", "list")]
        shape = {"ranges": len(leaders), "nodes that lead": len(set(leaders) - {None}), "cores of the client": cores}
        return loads.speed(load) | shape | spreading

    return turn


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    parts = run.text("BENCH_PARTS", "reads writes").split()
    require(parts and set(parts) <= {"reads", "writes"}, "BENCH_PARTS takes reads, writes or both")
    if "reads" in parts:
        yield Variant("reads, one leader", prepare(run, binary, "get", 3, spread=False))
        yield Variant("reads, spread", prepare(run, binary, "get", 3, spread=True), "reads, one leader")
    if "writes" in parts:
        yield Variant("writes, three nodes", prepare(run, binary, "put", 3, spread=True))
        yield Variant("writes, six nodes", prepare(run, binary, "put", 6, spread=True), "writes, three nodes")


def measure(run: Run) -> None:
    run.alternate(variants)
