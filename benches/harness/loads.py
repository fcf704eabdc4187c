"""Loads of `isotherm bench`, and their figures."""

import json
import os
import signal
from functools import partial

from harness.cluster import REPLICAS, Cluster, Command, Json, result
from harness.process import require
from harness.results import Figures
from harness.run import Variant

PUTS = ("put", "--clients", 256)
APPENDS, SYNCS = "isotherm_log_appends_total", "isotherm_log_syncs_total"
TIMEOUT = "60s"
UNTIL_INTERRUPTED = ("--seconds", 86_400)
# The key of `bench --keys 1 --digit-keys`. If it changes, the reads of `one_record` miss and fail their load.
FIRST_KEY = "4382487966286006"
RECORD = json.dumps({"id": 1, "customer": "c000001", "amount": 1999, "status": "shipped", "note": "n" * 45})


def checked(load: Json) -> Json:
    """Fails unless every request of a load succeeded."""
    require(not load["errors"], f"requests failed: {load['errors_by_kind']}")
    require(not load.get("misses"), f"{load.get('misses')} reads did not find their keys")
    require(load["ops"], "no request completed")
    return load


def start(cluster: Cluster, *args: object, timeout: str = TIMEOUT) -> Command:
    """A load without a prefix spreads over all ranges, and any load may write among the rows of its benchmark."""
    if args[0] not in ("meter", "transfer"):
        args += ("--overwrite",) if "--prefix" in args else ("--prefix=", "--overwrite")
        cluster = cluster.driven_by(cluster.generator)
    # With one seed every round would use the same keys, and find them in the caches.
    return cluster.start("bench", *args, "--seed", next(cluster.seeds), "--timeout", timeout)


def bench(cluster: Cluster, seconds: int, *args: object) -> Json:
    return checked(result(start(cluster, *args, "--seconds", seconds)))


def interrupt(load: Command) -> Json:
    """Ends a load, and returns what it has measured so far."""
    load.send_signal(signal.SIGINT)
    return checked(result(load, 130))


def paced(rate: int) -> tuple[object, ...]:
    """Puts in an open loop, after a second of warm-up."""
    return (*PUTS, "--rate", rate, "--accept-delays", "--warm-up", 1)


def one_record(cluster: Cluster, prefix: str) -> tuple[object, ...]:
    """Writes a JSON record, which `bench` cannot. Returns the arguments for gets of its key."""
    cluster.run("put", prefix + FIRST_KEY, RECORD, "--timeout", "60s")
    return ("get", "--keys", 1, "--digit-keys", "--prefix", prefix, "--no-load")


def ms(load: Json, quantile: str) -> float:
    return float(load["latency_us"][quantile]) / 1000


def speed(load: Json) -> Figures:
    return {"operations/s": load["ops_per_s"], "p50, ms": ms(load, "p50"), "p99, ms": ms(load, "p99")}


def client_cpu_seconds() -> float:
    """CPU time of the commands that have ended."""
    return os.times().children_user + os.times().children_system


def measure(cluster: Cluster, seconds: int, *args: object) -> Figures:
    """The speed and the cost of a load. It must have no warm-up, which the counters would include."""
    appends, syncs = cluster.metric(APPENDS), cluster.metric(SYNCS)
    nodes, others = cluster.cpu_seconds(), cluster.cpu_seconds("meta") + client_cpu_seconds()
    load = bench(cluster, seconds, *args)
    nodes, others = cluster.cpu_seconds() - nodes, cluster.cpu_seconds("meta") + client_cpu_seconds() - others
    appends, syncs = cluster.metric(APPENDS) - appends, cluster.metric(SYNCS) - syncs
    figures = speed(load) | {
        "CPU of the nodes, µs per operation": nodes * 1e6 / load["ops"],
        "with meta and client": (nodes + others) * 1e6 / load["ops"],
    }
    if load["workload"] in ("put", "incr"):
        figures |= {"writes per entry": load["ops"] * REPLICAS / appends, "appends per sync": appends / syncs}
    return figures


def variant(name: str, cluster: Cluster, seconds: int, *args: object, reference: str = "") -> Variant:
    """Warms a cluster up with a load, which each round then measures."""
    bench(cluster, 1, *args)
    return Variant(name, partial(measure, cluster, seconds, *args), reference)
