"""Puts to a default cluster, to 8 kept ranges, and to etcd.

A default cluster starts with 8 ranges. If its nodes share busy cores, the scheduler merges them, so that more puts share
a log entry. The other cluster keeps 8 ranges, because its scheduler is off. Every system starts empty and first gets
`BENCH_WARM_UP` seconds of puts by 64 clients. `isotherm bench` drives Isotherm through the Rust client, which sends
batches. `port-load` drives the three members of etcd with one call per put, over one connection per 32 clients and
at least one per member. A variant named "unary" sends Isotherm one gRPC call per put, over one connection per node.
"""

import json
import math
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from harness import banks, loads, peers
from harness.cluster import Cluster
from harness.process import Skipped, output, require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

KEYS, WARM_UP_CLIENTS, CLIENTS_PER_CONNECTION = 100_000, 64, 32


def isotherm_puts(cluster: Cluster, clients: int, seconds: int, *flags: object) -> Figures:
    # The warm-up wakes the ranges, which hibernate while other systems have their turn.
    load = loads.bench(cluster, seconds, "put", "--clients", clients, "--keys", KEYS, "--warm-up", 1, *flags)
    return loads.speed(load) | {"ranges afterwards": len(cluster.run("range", "list"))}


def etcd_puts(tool: Path, etcd: banks.Etcd, clients: int, seconds: int) -> Figures:
    servers = ",".join(url.removeprefix("http://") for url in etcd.urls)
    # Every member gets a connection, or the result would depend on which of them leads.
    connections = max(len(etcd.urls), math.ceil(clients / CLIENTS_PER_CONNECTION))
    flags = ["--servers", servers, "--clients", clients, "--connections", connections]
    load = json.loads(output(tool, *flags, "--keys", KEYS, "--seconds", seconds, "etcd", "set"))
    require(load["ops_per_s"], "no request completed")
    return loads.speed(load)


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    counts, seconds, warm_up = run.counts("BENCH_CLIENTS", "64 256"), run.seconds(4), run.count("BENCH_WARM_UP", 30)
    clusters = {"default cluster": run.cluster(binary, ranges=None), "8 kept ranges": run.cluster(binary, ranges=8)}
    systems: dict[str, Callable[[int, int], Figures]] = {
        name: partial(isotherm_puts, cluster) for name, cluster in clusters.items()
    }
    if binary is run.binaries[CURRENT]:
        systems["etcd"] = partial(etcd_puts, run.tool("port-load"), banks.Etcd(run))
    for puts in systems.values():
        puts(WARM_UP_CLIENTS, warm_up)
    for clients in counts:
        reference = f"{clients} clients: etcd"
        for name, puts in systems.items():
            yield Variant(f"{clients} clients: {name}", partial(puts, clients, seconds), reference)
            if name in clusters:
                unary = partial(isotherm_puts, clusters[name], clients, seconds, "--unary")
                yield Variant(f"{clients} clients: {name}, unary", unary, reference)


def measure(run: Run) -> None:
    run.required_tool("port-load")
    if not peers.available(run, "etcd"):
        raise Skipped("etcd is not installed")
    run.alternate(variants)
