"""Kills the processes of a cluster in turn, and samples what they use."""

import http.client
import itertools
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from harness import peaks
from harness.cluster import Cluster, kill, metric_in, metric_lines
from harness.intervals import Samples
from harness.process import FAILURES, cpu_seconds, has_ended, require
from harness.upkeep import expiry

SPARED, OTHERS, META, FOLLOWER = "node without kills, MiB", "other nodes, MiB", "meta member, MiB", "follower, MiB"
NODE_KILLS, META_KILLS = "killed nodes", "killed members"
CPU, SWEPT, SWEEP_LAG = "CPU of the nodes, s", "swept keys", "lag of the sweeps, s"


class Fault(NamedTuple):
    """The seconds of the load in which the harness has disturbed the cluster."""

    name: str
    start_s: float
    end_s: float


class Processes:
    def __init__(self, cluster: Cluster, samples: Samples, down_s: float) -> None:
        self.cluster, self.samples, self.down_s = cluster, samples, down_s
        self.nodes, self.members, self.turns = cluster.nodes(), cluster.nodes("meta"), itertools.count()
        self.faults: list[Fault] = []
        self.counters: dict[tuple[str, int], float] = {}

    def ended(self) -> list[str]:
        return [Path(process["data_dir"]).name for process in self.nodes + self.members if has_ended(process["pid"])]

    def check(self, killed: str = "") -> None:
        others = [name for name in self.ended() if name != killed]
        require(not others, f"ended without a kill: {', '.join(others)}")

    def kill_next(self) -> None:
        turn, is_member = divmod(next(self.turns), 2)
        group = self.members if is_member else self.nodes[:-1]
        victim = group[turn % len(group)]
        name = Path(victim["data_dir"]).name
        try:
            self.check()
            print(f"killing {name} at {time.strftime('%T')}", file=sys.stderr)
            now = self.samples.now()
            # A slow start is part of the recovery, and must not lengthen the fault.
            self.faults.append(Fault(f"kill of {name}", now, now + self.down_s))
            kill(victim)
            self.samples.add({META_KILLS if is_member else NODE_KILLS: 1})
            time.sleep(self.down_s)
            # `up` would hide a crash, because it starts every process that is missing.
            self.check(name)
        finally:
            self.cluster.up()
            self.nodes, self.members = self.cluster.nodes(), self.cluster.nodes("meta")

    def sample_memory(self, follower: int) -> None:
        groups = {SPARED: self.nodes[-1:], OTHERS: self.nodes[:-1], META: self.members, FOLLOWER: [{"pid": follower}]}
        for name, group in groups.items():
            for process in group:
                # A killed process has no memory.
                with suppress(OSError, KeyError):
                    self.samples.add({name: peaks.anonymous(process)[peaks.ANONYMOUS]})

    def count(self, name: str, node: int, value: float) -> None:
        """Adds an increase. The counters of a restarted node begin anew, and it can answer before its pid is known."""
        before = self.counters.get((name, node), 0)
        self.samples.add({name: value - before if value >= before else value})
        self.counters[name, node] = value

    def sample_cpu(self) -> None:
        for node in self.nodes:
            with suppress(OSError):
                self.count(CPU, node["id"], cpu_seconds(node["pid"]))

    def sample_sweeps(self) -> None:
        for node in self.nodes:
            # `check` reports a node that has ended without a kill.
            with suppress(*FAILURES, http.client.HTTPException):
                lines = metric_lines(node)
                self.count(SWEPT, node["id"], metric_in(lines, expiry.SWEPT))
                self.samples.add({SWEEP_LAG: metric_in(lines, expiry.LAG)})
