"""A watch of all keys over many sleeping ranges.

The CPU time is that of the nodes, the meta members and the watcher, without that of the same turn without a watcher. One
client writes to one range, ten times per second. An idle turn fails if a log gets an entry, or a replica wakes.
"""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import REPLICAS, Cluster
from harness.process import background, cpu_seconds, require, wait_until
from harness.results import CURRENT, Figures
from harness.run import Run, Variant
from harness.watchers import Watched

ASLEEP, WAKES, RATE = "isotherm_replicas_asleep", "isotherm_replica_wakes_total", 10
# The first rounds of a watch read every range.
WARM_UP_S = 2


def cores(cluster: Cluster, watcher: int | None, seconds: int, writes: bool) -> float:
    def used() -> float:
        return cluster.cpu_seconds() + cluster.cpu_seconds("meta") + (cpu_seconds(watcher) if watcher else 0)

    before, begun = used(), time.monotonic()
    if writes:
        write(cluster, seconds)
    else:
        time.sleep(seconds)
    return (used() - before) / (time.monotonic() - begun)


def write(cluster: Cluster, seconds: int) -> None:
    loads.bench(cluster, seconds, "put", "--prefix", "written/", "--clients", 1, "--rate", RATE, "--accept-delays")


def cost(run: Run, cluster: Cluster, seconds: int, writes: bool) -> Figures:
    if writes:
        write(cluster, 1)
    without = cores(cluster, None, seconds, writes)
    counts = cluster.metric(loads.APPENDS), cluster.metric(WAKES)
    with background(*Watched.isotherm(run, cluster).command("follow")) as watcher:
        cores(cluster, None, WARM_UP_S, writes)
        watched = cores(cluster, watcher.pid, seconds, writes)
        require(watcher.poll() is None, "the watch has ended")
    entries, wakes = cluster.metric(loads.APPENDS) - counts[0], cluster.metric(WAKES) - counts[1]
    require(writes or not entries + wakes, f"{entries} entries and {wakes} wakes without a write")
    return {"cores for the watch": watched - without, "cores without it": without, "replicas woken": wakes}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    ranges = run.count("BENCH_RANGES", 2000)
    cluster = run.cluster(binary, ranges=ranges)
    wait_until("all replicas hibernate", lambda: cluster.metric(ASLEEP) == ranges * REPLICAS)
    # An idle watch has a round every ten seconds.
    run.take_turns({CURRENT: [Variant("no writes", partial(cost, run, cluster, 10, False))]}, run.count("BENCH_ROUNDS", 5))
    yield Variant("one range written", partial(cost, run, cluster, run.seconds(), True))
    yield Variant("put to event", partial(Watched.isotherm(run, cluster).latency, 20, RATE, "--prefix", "written/"))


def measure(run: Run) -> None:
    run.take_turns({CURRENT: variants(run, run.binaries[CURRENT])}, run.count("BENCH_ROUNDS", 5))
