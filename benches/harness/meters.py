"""Usage events on Isotherm and on replicated PostgreSQL, and what each event costs."""

import itertools
import os
import select
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness import loads, peers
from harness.cluster import REPLICAS, Cluster, Command, Json, result
from harness.process import (
    COMMAND_MAX_S,
    cpu_seconds,
    family_cpu_seconds,
    require,
    wait_until,
)
from harness.results import Figures
from harness.run import Run

# Both load generators print these lines around their measurement.
BEGIN, END = b"sending events\n", b"checking the counters and events\n"
RATE, MEAN, NODES_CPU = "events/s", "mean, ms", "CPU of the nodes, µs"


@dataclass(frozen=True)
class Load:
    clients: int
    rate: int = 0
    has_dashboard: bool = False
    batch: int = 0

    def __str__(self) -> str:
        name = f"{self.rate} events/s" if self.rate else f"{self.clients} client{'s' if self.clients > 1 else ''}"
        name += f" with batches of {self.batch}" if self.batch else ""
        return name + (" and a dashboard" if self.has_dashboard else "")

    def flags(self, seconds: int) -> list[object]:
        flags = ["--clients", self.clients, "--seconds", seconds, *(["--rate", self.rate] if self.rate else [])]
        flags += ["--batch", self.batch] if self.batch else []
        return [*flags, "--dashboard"] if self.has_dashboard else flags


def tcp_packets() -> int:
    """The TCP segments that all processes of this network namespace have sent."""
    lines = Path("/proc/net/snmp").read_text().splitlines()
    names, values = (line.split() for line in lines if line.startswith("Tcp:"))
    return int(values[names.index("OutSegs")])


def wait_for_line(command: Command, line: bytes) -> bytes:
    """Returns the output up to the end of `line`. Reads single bytes, because `result` would miss a buffered error message."""
    assert command.stderr
    text = b""
    while not text.endswith(line):
        require(select.select([command.stderr], [], [], COMMAND_MAX_S)[0], f"{command.args!r} hangs")
        byte = os.read(command.stderr.fileno(), 1)
        require(byte, f"{command.args!r} ended early: {text.decode(errors='replace')}")
        text += byte
    return text


def observe(command: Command, cpu: Callable[[], Figures]) -> tuple[Json, Figures]:
    """The result of a load generator, and its costs without the preparation and the check, which read all events."""

    def counters(line: bytes) -> Figures:
        wait_for_line(command, line)
        seconds = cpu() | {"of the load generator, µs": cpu_seconds(command.pid)}
        return {"TCP packets": tcp_packets()} | {name: value * 1e6 for name, value in seconds.items()}

    costs = increase(counters(BEGIN), counters(END))
    return loads.checked(result(command)), costs


def increase(before: Figures, after: Figures) -> Figures:
    return {name: value - before[name] for name, value in after.items()}


def figures(load: Load, measured: Json, costs: Figures) -> Figures:
    rate, mean = {RATE: measured["ops_per_s"]}, {MEAN: loads.ms(measured, "mean")}
    # Ratios compare the first figure, and a fixed rate is the same everywhere.
    found: Figures = mean | rate if load.rate else rate | mean
    found |= {f"{quantile}, ms": loads.ms(measured, quantile) for quantile in ("p50", "p99")}
    if load.has_dashboard:
        found["p50 of a total, ms"] = loads.ms(loads.checked(measured["dashboard"]), "p50")
    return found | {name: cost / measured["ops"] for name, cost in costs.items()}


def placement(ranges: int, nodes: Sequence[int]) -> list[list[int]]:
    """The nodes of each range, with the leader first.

    The first half has the events, and the second the counters of the same customers. That one is shifted by a node, so
    that a transaction has two leaders in a cluster of any size.
    """
    leaders = [part + shift for shift in (0, 1) for part in range(ranges // 2)]
    return [[nodes[(leader + n) % len(nodes)] for n in range(REPLICAS)] for leader in leaders]


class Isotherm:
    """With `ranges`, the cluster must have one range and no scheduler."""

    def __init__(self, cluster: Cluster, earlier: int, ranges: int | None, *, is_together: bool = False) -> None:
        self.cluster, self.ranges, self.layout = cluster, ranges, ["--one-range"] if is_together else []
        presplit = ["--presplit", ranges] if ranges else []
        loads.bench(cluster, 1, "meter", "--earlier-events", earlier, *presplit, *self.layout)
        if ranges:
            wait_until(f"there are {ranges} ranges", lambda: len(cluster.run("range", "list")) == ranges, 30)
            self.place(ranges)

    def place(self, ranges: int) -> None:
        self.cluster.place(placement(ranges, [node["id"] for node in self.cluster.nodes()]))

    def counts(self) -> Figures:
        return {
            "log entries": self.cluster.metric(loads.APPENDS) / REPLICAS,
            "timestamp requests": self.cluster.metric("isotherm_timestamp_requests_total"),
            "syncs": self.cluster.metric(loads.SYNCS),
        }

    def cpu(self) -> Figures:
        return {NODES_CPU: self.cluster.cpu_seconds(), "of meta, µs": self.cluster.cpu_seconds("meta")}

    def start(self, load: Load, seconds: int, timeout: str = loads.TIMEOUT) -> Command:
        flags = ["--resume", *self.layout, *load.flags(seconds), *(["--accept-delays"] if load.rate else [])]
        return loads.start(self.cluster, "meter", *flags, timeout=timeout)

    def warm_up(self, load: Load, seconds: int) -> None:
        """Leaves the ranges to the scheduler from now on."""
        self.ranges = None
        self.measure(load, seconds)

    def measure(self, load: Load, seconds: int) -> Figures:
        if self.ranges:
            # An election may have moved a leader.
            self.place(self.ranges)
        # Metrics are read outside of the measurement, because that costs CPU time and packets.
        before = self.counts()
        measured, costs = observe(self.start(load, seconds), self.cpu)
        found = figures(load, measured, increase(before, self.counts()) | costs)
        return found | {"ranges afterwards": len(self.cluster.run("range", "list"))}


class Postgres:
    """A primary and two standbys, all over TCP."""

    def __init__(self, run: Run, earlier: int) -> None:
        self.run, self.tool, self.seeds = run, run.required_tool("postgres-meter"), itertools.count(1)
        self.pools, self.port = run.counts("BENCH_POOLS", "4 8 16 32 64 128"), run.stack.enter_context(run.port())
        settings = f"-c max_connections={max(self.pools) + 20} -c shared_buffers=1GB"
        self.pids = [peers.postmaster(server)[0] for server in peers.replicated_postgres(run, settings, self.port)]
        result(self.start(1, *Load(1).flags(1), "--earlier-events", earlier))

    def start(self, pool: int, *flags: object) -> Command:
        argv = list(map(str, [self.tool, "--port", self.port, "--pool", pool, "--seed", next(self.seeds), *flags]))
        pipe = subprocess.PIPE
        command = self.run.stack.enter_context(subprocess.Popen(argv, stdout=pipe, stderr=pipe, text=True))
        self.run.stack.callback(command.kill)
        return command

    def best_pool(self, load: Load, seconds: int) -> int:
        def badness(pool: int) -> float:
            self.run.wait_for_idle()
            found = self.measure(load, seconds, pool)
            return found[MEAN] if load.rate else -found[RATE]

        return min(sorted({min(pool, load.clients) for pool in self.pools}), key=badness)

    def measure(self, load: Load, seconds: int, pool: int) -> Figures:
        command = self.start(pool, *load.flags(seconds))
        measured, costs = observe(command, lambda: {NODES_CPU: family_cpu_seconds(self.pids)})
        return figures(load, measured, costs) | {"connections": pool}
