"""Puts beside a range without a quorum, and with a paused follower.

Node 1 of five leads all ranges. Eight have their followers on nodes 2 and 3, and get the measured puts at `BENCH_RATE` per
second. A ninth has its followers on nodes 4 and 5. In every variant another client starts 50 puts per second to it, so
only the fault differs. Latency counts from the scheduled start of a put.

A fault is a SIGSTOP that lasts from just after the start of the measurement to its end. "No quorum" pauses nodes 4 and 5.
"Paused follower" pauses node 2 or 3, whichever has synced more often in the warm-up, because commits wait for that one.
Paused nodes leave their CPU time to the others.
"""

import signal
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster, Json, metric, paused, result
from harness.process import require, wait_until
from harness.results import Figures
from harness.run import Run, Variant

NO_FAULT, NO_QUORUM, FOLLOWER = "no fault", "no quorum", "paused follower"
# Prefixes, in key order.
MEASURED, NINTH = "measured/", "ninth/"
RANGES, NINTH_PUTS_PER_S = 8, 50
# So many that one is free for each new put, although none is answered.
NINTH_CLIENTS = 2000
# Within and just after the warm-up of `loads.paced`.
SAMPLE_S, FAULT_AFTER_S = 0.6, 1.1


def place(cluster: Cluster) -> None:
    nodes = cluster.nodes()
    leader, *followers = (node["id"] for node in nodes)
    wait_until("the cluster is healthy", lambda: cluster.succeeds("status"), 30)
    cluster.place([[leader, *followers[:2]]] * RANGES + [[leader, *followers[2:]]])
    # The list of ranges may not show the election after the last pause yet.
    cluster.lead(NINTH, nodes[0])


def syncs_most(nodes: list[Json]) -> Json:
    before = {node["id"]: metric(node, loads.SYNCS) for node in nodes}
    time.sleep(SAMPLE_S)
    return max(nodes, key=lambda node: metric(node, loads.SYNCS) - before[node["id"]])


def turn(cluster: Cluster, rate: int, seconds: int, fault: str) -> Figures:
    place(cluster)
    leader, *followers = cluster.nodes()
    pace = ("--clients", NINTH_CLIENTS, "--rate", NINTH_PUTS_PER_S, "--accept-delays")
    writer = loads.start(cluster, "put", *pace, "--prefix", NINTH, *loads.UNTIL_INTERRUPTED)
    load = loads.start(cluster, *loads.paced(rate), "--prefix", MEASURED, "--seconds", seconds)
    due = time.monotonic() + FAULT_AFTER_S
    victims: dict[str, list[Json]] = {NO_FAULT: [], NO_QUORUM: followers[2:], FOLLOWER: [syncs_most(followers[:2])]}
    led = sum(part["leader"] == leader["id"] for part in cluster.run("range", "list"))
    time.sleep(max(due - time.monotonic(), 0))
    with paused(victims[fault]):
        puts = loads.checked(result(load))
    # It completes the puts that still wait.
    writer.send_signal(signal.SIGINT)
    ninth = result(writer, 130)
    if fault == NO_QUORUM:
        require(ninth["errors"] or loads.ms(ninth, "max") / 1000 > seconds / 2, "the ninth range kept its quorum")
    else:
        loads.checked(ninth)
    return {
        "p99, ms": loads.ms(puts, "p99"),
        "p50, ms": loads.ms(puts, "p50"),
        "longest put, ms": loads.ms(puts, "max"),
        "puts/s": puts["ops_per_s"],
        "ninth range: longest put, ms": loads.ms(ninth, "max"),
        "its failed puts": ninth["errors"],
        "ranges led by node 1": led,
    }


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    rate, seconds = run.count("BENCH_RATE", 1000), run.seconds()
    cluster = run.cluster(binary, "--nodes", 5, ranges=1)
    # Before the splits, so that at most one range has to move.
    cluster.place([[node["id"] for node in cluster.nodes()[:3]]])
    loads.bench(cluster, 1, "put", "--prefix", MEASURED, "--presplit", RANGES)
    cluster.run("range", "split", NINTH)
    wait_until("all ranges are listed", lambda: len(cluster.run("range", "list")) == RANGES + 1, 30)
    place(cluster)
    for fault in (NO_QUORUM, NO_FAULT, FOLLOWER):
        yield Variant(fault, partial(turn, cluster, rate, seconds, fault), NO_FAULT)


def measure(run: Run) -> None:
    run.alternate(variants)
