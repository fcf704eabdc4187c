"""The Redis port, beside unary gRPC, etcd and Redis.

One load generator drives all systems. Each Redis client has its own connection and uses no pipeline; gRPC clients share
8 connections unless a row says otherwise. The port and unary gRPC use the same rows of one cluster. `INCR` and the
limiter, a fixed window in Lua, each use one key, whose value is checked after every turn. etcd has three members and
cannot increment, so the reference is its puts. Redis is one server with `appendfsync always`: it keeps one copy, not three.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from harness import banks, loads, peers, resp
from harness.cluster import Json
from harness.process import background, cpu_seconds, installed, output, require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

CLIENTS, SHARED_CONNECTIONS, KEYS, RANGES = 256, 8, 100_000, 8
# Of the rows of database 0.
PREFIX = "redis/0/"
PORT, UNARY, ETCD_PUTS = "Isotherm, Redis port", "Isotherm, unary", "put: etcd"
LIMITER = """
local used = redis.call('INCR', KEYS[1])
if used == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end
return used"""
# Longer than a turn, so that the count can be checked.
WINDOW_S = 1_000_000


@dataclass
class Target:
    """Servers, and a way to reach them."""

    run: Run
    protocol: str
    servers: list[str]
    pids: list[int]
    connections: int = CLIENTS
    prefix: str = ""

    def load(self, *workload: object) -> Json:
        flags = ["--servers", ",".join(self.servers), "--clients", CLIENTS, "--connections", self.connections]
        flags += ["--keys", KEYS, "--prefix", self.prefix, "--seconds", self.run.seconds(2)]
        before = sum(map(cpu_seconds, self.pids))
        load: Json = json.loads(output(self.run.tool("port-load"), *flags, self.protocol, *workload))
        require(load["ops_per_s"], "no request completed")
        return load | {"cpu_s": sum(map(cpu_seconds, self.pids)) - before}

    def measure(self, workload: str) -> Figures:
        return figures(self.load(workload))

    def count(self, key: str, *command: object) -> Figures:
        """Repeats a command that adds 1 to `key`."""
        resp.call(self.servers[0], "DEL", key)
        load = self.load("repeat", *command)
        value, expected = resp.call(self.servers[-1], "GET", key), load["acknowledged"]
        require(value == str(expected), f"{key} is {value} after {expected} increments")
        return figures(load)

    def increment(self) -> Figures:
        return self.count("counter", "INCR", "counter")

    def limit(self) -> Figures:
        digests = [resp.call_when_ready(server, "SCRIPT", "LOAD", LIMITER) for server in self.servers]
        return self.count("window", "EVALSHA", digests[0], 1, "window", WINDOW_S)


def figures(load: Json) -> Figures:
    return loads.speed(load) | {"CPU of the servers, µs per operation": load["cpu_s"] * 1e6 / load["acknowledged"]}


def start_isotherm(run: Run, binary: Path) -> tuple[Target, Target]:
    """One cluster, by its Redis ports and by gRPC."""
    cluster = run.cluster(binary, "--redis", ranges=1)
    cluster.run("config", "set", "redis.scripts", "true")
    nodes, starts = cluster.nodes(), [f"{PREFIX}{n * KEYS // RANGES:016}" for n in range(RANGES)]
    # The initial ranges of a cluster would have a whole database in one.
    for key in starts[1:]:
        cluster.run("range", "split", key)
    for n, key in enumerate(starts):
        cluster.lead(key, nodes[n % len(nodes)])
    pids = [process["pid"] for process in nodes + cluster.nodes("meta")]
    port = Target(run, "redis", [node["redis"] for node in nodes], pids)
    for server in port.servers:
        resp.call_when_ready(server, "EXISTS", "counter")
    port.load("fill")
    return port, Target(run, "unary", [node["address"] for node in nodes], pids, SHARED_CONNECTIONS, PREFIX)


def start_etcd(run: Run) -> Target:
    members = banks.Etcd(run)
    servers = [url.removeprefix("http://") for url in members.urls]
    etcd = Target(run, "etcd", servers, [server.pid for server in members.servers], SHARED_CONNECTIONS)
    etcd.load("set")
    return etcd


def start_redis(run: Run) -> Target:
    port = run.stack.enter_context(run.port())
    flags = ["--bind", "127.0.0.1", "--port", port, "--dir", run.folder(), "--save", ""]
    flags += ["--appendonly", "yes", "--appendfsync", "always"]
    # A rewrite of its log would go on during the turn of another system.
    flags += ["--auto-aof-rewrite-percentage", 0]
    server = run.stack.enter_context(background(installed("redis-server"), *flags))
    redis = Target(run, "redis", [f"127.0.0.1:{port}"], [server.pid])
    info = resp.call_when_ready(redis.servers[0], "INFO", "server")
    require(f"process_id:{server.pid}" in info.split(), f"another server uses port {port}: set BENCH_PORT")
    redis.load("fill")
    return redis


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    if not resp.has_port(run, binary):
        return
    wanted = run.text("PEERS", "etcd,redis").replace(",", " ").split() if binary is run.binaries[CURRENT] else []
    etcd = start_etcd(run) if "etcd" in wanted and peers.available(run, "etcd") else None
    redis = start_redis(run) if "redis" in wanted and peers.available(run, "redis") else None
    port, unary = start_isotherm(run, binary)
    unshared = replace(unary, connections=CLIENTS)
    for name, workload in (("SET", "set"), ("GET", "get")):
        own, reference = f"{name}: {PORT}", f"{name}: {UNARY}"
        yield Variant(own, partial(port.measure, workload), reference)
        yield Variant(reference, partial(unary.measure, workload))
        yield Variant(f"{reference}, {CLIENTS} connections", partial(unshared.measure, workload), own)
        if redis:
            yield Variant(f"{name}: Redis", partial(redis.measure, workload), own)
    if etcd:
        yield Variant(ETCD_PUTS, partial(etcd.measure, "set"))
    for name, turn, reference in (("INCR", Target.increment, ETCD_PUTS), ("limiter", Target.limit, "")):
        yield Variant(f"{name}: {PORT}", partial(turn, port), reference)
        if redis:
            yield Variant(f"{name}: Redis", partial(turn, redis), f"{name}: {PORT}")


def measure(run: Run) -> None:
    run.required_tool("port-load")
    run.alternate(variants, rounds=3 if run.text("QUICK", "") else 5)
