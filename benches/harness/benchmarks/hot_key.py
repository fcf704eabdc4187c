"""Gets of one key by 256 separate clients, from nodes with a CPU quota each.

A control group limits each node to `BENCH_QUOTA` percent of a core; the clients and the meta service have no limit. The
cluster has one range, and the value is a JSON record. For "one leader", `split.hot_cores` is 64, which keeps the key from
being marked as hot. Each turn reads a new key, and is measured after `BENCH_WARM_UP` seconds. The time until the key is
spread lasts from the start of the load generator, which first connects, until one chosen node has relayed a read.
"""

import itertools
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from harness import loads, quota
from harness.cluster import Cluster, Command, Json, metric, result
from harness.process import output, require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

CLIENTS, PERIOD_US, RELAYED = 256, 10_000, "isotherm_reads_relayed_total"
POLL_S, HEARTBEATS_S = 0.2, 2
ONE_LEADER = "one leader"
# The name of each variant, and its number of nodes.
PARTS = {"leader": (ONE_LEADER, 3), "three": ("three nodes", 3), "six": ("six nodes", 6)}


def follower(cluster: Cluster) -> Json:
    """A node that leads no range. Polling its metrics takes nothing from the leader's CPU quota."""
    leaders = {part["leader"] for part in cluster.run("range", "list")}
    return next(node for node in cluster.nodes() if node["id"] not in leaders)


def first_relay(node: Json, before: float, load: Command) -> float | None:
    """The moment at which the node has relayed a read, if it does so during the load."""
    while load.poll() is None:
        time.sleep(POLL_S)
        if metric(node, RELAYED) > before:
            return time.monotonic()
    return None


def prepare(run: Run, binary: Path, nodes: int, may_spread: bool) -> Callable[[], Figures]:
    cluster = quota.limited(run, binary, nodes, run.count("BENCH_QUOTA", 10), PERIOD_US)
    if not may_spread:
        cluster.run("config", "set", "split.hot_cores", 64)
        # Nodes learn of the setting by a heartbeat, and a key that was marked before would stay hot.
        time.sleep(HEARTBEATS_S)
    # Both binaries get their load from the same generator. Only the current one must spread the key.
    generator, must_spread = cluster.driven_by(run.binaries[CURRENT]), may_spread and binary is run.binaries[CURRENT]
    flags = ["--clients", CLIENTS, "--separate-clients", "--seconds", run.seconds(2)]
    flags += ["--warm-up", run.count("BENCH_WARM_UP", 4)]
    turns = itertools.count(1)

    def turn() -> Figures:
        # The key of the previous turn can still be marked.
        gets, node = loads.one_record(cluster, f"hot/{next(turns)}/"), follower(cluster)
        relayed, cpu, started = metric(node, RELAYED), loads.client_cpu_seconds(), time.monotonic()
        command = loads.start(generator, *gets, *flags)
        spread_at = first_relay(node, relayed, command) if must_spread else None
        figures = loads.speed(loads.checked(result(command)))
        figures["cores of the clients"] = (loads.client_cpu_seconds() - cpu) / (time.monotonic() - started)
        require(spread_at or not must_spread, f"the key was not spread, at {figures['operations/s']:,.0f} gets/s")
        require(may_spread or not cluster.metric(RELAYED), "the key was spread, so this is not the rate of one leader")
        return figures | ({"spread after, s": spread_at - started} if spread_at else {})

    return turn


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for part in run.choices("BENCH_PARTS", list(PARTS)):
        name, nodes = PARTS[part]
        # The variant without relaying runs once, and is the reference for both binaries.
        if name != ONE_LEADER or binary is run.binaries[CURRENT]:
            yield Variant(name, prepare(run, binary, nodes, may_spread=name != ONE_LEADER), ONE_LEADER)


def measure(run: Run) -> None:
    has_flag = "--separate-clients" in output(run.binaries[CURRENT], "bench", "--help")
    require(has_flag, "BIN has no `bench --separate-clients`: `make dist` builds a newer one")
    run.keeps_going = True
    run.alternate(variants, rounds=3 if run.text("QUICK", "") else 5)
