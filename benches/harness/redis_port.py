"""Loads on the Redis port and on Redis, which the program `port-load` sends."""

import json
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness import loads, peers, resp
from harness.cluster import REPLICAS, Cluster, Json, metric
from harness.process import background, cpu_seconds, installed, output, require
from harness.results import CURRENT, Figures
from harness.run import Run

CLIENTS, USERS, RANGES = 256, 20_000, 8
# The prefix of the keys of database 0.
PREFIX = "redis/0/"
LIMITER = """
local used = redis.call('INCR', KEYS[1])
if used == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end
return used"""
# Longer than a turn, so that the count can be checked.
WINDOW_S = 1_000_000
# `port-load` replaces the braces, so a user's counter is in the range of the user's row.
COUNTER = "{key}:used"
CPU = "CPU of the servers, µs per operation"


@dataclass
class Target:
    """Servers that speak the Redis protocol, and the shape of the load that they get."""

    run: Run
    servers: list[str]
    pids: list[int]
    connections: int = CLIENTS
    clients: int = CLIENTS
    keys: int = USERS
    flags: tuple[object, ...] = ()
    # Replaces the length of a turn.
    seconds: int = 0
    cluster: Cluster | None = None
    # The values of the users' counters, or nothing while they are unknown. The copies of a target share this.
    counts: dict[str, int] = field(default_factory=dict)

    def work(self) -> Figures:
        """Counters of the cluster. The meta service counts the timestamps, because it serves every client."""
        if not self.cluster:
            return {}
        members = self.cluster.nodes("meta")
        return {
            "timestamps": sum(metric(member, "isotherm_meta_timestamps_issued_total") for member in members),
            "oracle rounds": sum(metric(member, "isotherm_meta_oracle_rounds_total") for member in members),
            "log entries": self.cluster.metric(loads.APPENDS) / REPLICAS,
        }

    def load(self, *workload: object) -> Json:
        flags = ["--servers", ",".join(self.servers), "--clients", self.clients, "--connections", self.connections]
        flags += ["--keys", self.keys, "--seconds", self.seconds or self.run.seconds(1), "--records", *self.flags]
        # The metrics are read outside of the measured CPU time.
        work = self.work()
        before = sum(map(cpu_seconds, self.pids))
        load: Json = json.loads(output(self.run.tool("port-load"), *flags, "redis", *workload))
        require(load["ops_per_s"], "no request completed")
        used = sum(map(cpu_seconds, self.pids)) - before
        return load | {"cpu_s": used, "work": {name: value - work[name] for name, value in self.work().items()}}

    def measure(self, workload: str) -> Figures:
        return figures(self.load(workload))

    def limiter(self, key: str) -> tuple[object, ...]:
        digests = [resp.call_when_ready(server, "SCRIPT", "LOAD", LIMITER) for server in self.servers]
        return ("EVALSHA", digests[0], 1, key, WINDOW_S)

    def with_flags(self, *flags: object) -> "Target":
        return replace(self, flags=(*self.flags, *flags))

    def fill_counters(self) -> None:
        """Creates every counter. Otherwise a slow system would mostly create them, while a fast one mostly increments them."""
        self.load("fill", "SET", COUNTER, 1, "EX", WINDOW_S)

    def read_counters(self, keys: list[str]) -> dict[str, int]:
        with resp.connect(self.servers[-1]) as connection:
            return resp.numbers(connection, keys)

    def count_users(self, *command: object) -> Figures:
        """Repeats a command that adds 1 to the counter of a user, and returns the sum."""
        before = dict(self.counts)
        # After a failed turn the counters are read again, so that it does not fail the other variants.
        self.counts.clear()
        every = (COUNTER.format(key=f"{n:016}") for n in range(self.keys))
        before |= self.read_counters([key for key in every if key not in before])
        load = self.load("repeat", *command)
        replies = {COUNTER.format(key=key): own for key, own in load["replies"].items()}
        after = self.read_counters(list(replies))
        check_counters(before, replies, after, load["acknowledged"])
        self.counts.update(before | after)
        return figures(load)

    def limit_users(self) -> Figures:
        return self.count_users(*self.limiter(COUNTER))

    def count_in_blocks(self) -> Figures:
        return self.count_users("INCR", COUNTER, ";", "EXPIRE", COUNTER, WINDOW_S)


def check_counters(before: dict[str, int], replies: dict[str, list[int]], after: dict[str, int], count: int) -> None:
    """Each increment must return its own number, without gaps, and a counter must end at the last one."""
    require(sum(map(len, replies.values())) == count, f"not all of {count} increments have a reply")
    for key, own in replies.items():
        first, last = before[key] + 1, before[key] + len(own)
        require(sorted(own) == list(range(first, last + 1)), f"the replies for {key} are not {first} to {last}")
        require(after[key] == last, f"{key} is {after[key]} after the reply {last}")


def figures(load: Json) -> Figures:
    work = {f"{name} per operation": count / load["acknowledged"] for name, count in load["work"].items()}
    return loads.speed(load) | {CPU: load["cpu_s"] * 1e6 / load["acknowledged"]} | work


def split_cluster(run: Run, binary: Path) -> Cluster:
    """Divides the users equally among the ranges. The first node leads the first range."""
    cluster = run.cluster(binary, "--redis", ranges=1)
    cluster.run("config", "set", "redis.scripts", "true")
    nodes, starts = cluster.nodes(), [f"{PREFIX}{n * USERS // RANGES:016}" for n in range(RANGES)]
    # The initial ranges of a cluster would have a whole database in one.
    for key in starts[1:]:
        cluster.run("range", "split", key)
    for n, key in enumerate(starts):
        cluster.lead(key, nodes[n % len(nodes)])
    return cluster


def port_of(run: Run, cluster: Cluster) -> Target:
    """Waits for the Redis ports of a cluster, and writes a JSON record for each user."""
    pids = [process["pid"] for process in cluster.nodes() + cluster.nodes("meta")]
    port = Target(run, [node["redis"] for node in cluster.nodes()], pids, cluster=cluster)
    for server in port.servers:
        resp.call_when_ready(server, "EXISTS", "counter")
    port.load("fill")
    return port


def start_redis(run: Run) -> Target:
    """Starts a server that syncs every write, and writes a JSON record for each user."""
    port = run.stack.enter_context(run.port())
    flags = ["--bind", "127.0.0.1", "--port", port, "--dir", run.folder(), "--save", ""]
    flags += ["--appendonly", "yes", "--appendfsync", "always"]
    # A rewrite of its log would go on during the turn of another system.
    flags += ["--auto-aof-rewrite-percentage", 0]
    server = run.stack.enter_context(background(installed("redis-server"), *flags))
    redis = Target(run, [f"127.0.0.1:{port}"], [server.pid])
    info = resp.call_when_ready(redis.servers[0], "INFO", "server")
    require(f"process_id:{server.pid}" in info.split(), f"another server uses port {port}: set BENCH_PORT")
    redis.load("fill")
    return redis


def with_users(run: Run, binary: Path) -> dict[str, Target]:
    """A cluster with 8 ranges, and Redis if it is wanted. Each has a record and a counter for each user."""
    targets = {"Isotherm": port_of(run, split_cluster(run, binary))}
    # Redis is not started again for a baseline.
    wanted = run.text("PEERS", "redis").replace(",", " ").split() if binary is run.binaries[CURRENT] else []
    if "redis" in wanted and peers.available(run, "redis"):
        targets["Redis"] = start_redis(run)
    for target in targets.values():
        target.fill_counters()
    return targets
