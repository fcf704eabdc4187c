"""The slowest answer of a dashboard through a kill, a move, a transfer, a split and restarts.

It sums all usage events once per second, beside a paced metering load on four nodes. One range has all events, so each
fault affects all of them. Times include elections and retries, and the downtime of a full restart. The faults have an order
in which no new leader has columns in memory. Files stay in the page cache. Ratios are of times: lower is faster. The
[method](README.md#a-dashboard-through-faults) has the details.
"""

import signal
import sys
import time
from contextlib import closing
from pathlib import Path

from harness import loads, meters, stages, stored
from harness.cluster import Json, kill, metric, result
from harness.process import wait_until
from harness.results import CURRENT
from harness.run import Run
from harness.sql.dashboard import EVENTS, Dashboard
from harness.sql.isotherm import COLUMN_BYTES

# The customers before it have about half of the events.
MIDDLE = f"{EVENTS}000060/"


class Faults:
    """A cluster with earlier events, and what happens to their range."""

    def __init__(self, run: Run, binary: Path, setting: str) -> None:
        self.run, self.setting, self.rate = run, setting, run.count("BENCH_RATE", 300)
        self.cluster = run.stack.enter_context(run.new_cluster(binary, "--nodes", 4, ranges=1, env=stored.SETTINGS[setting]))
        meters.Isotherm(self.cluster.driven_by(run.binaries[CURRENT]), run.count("BENCH_ROWS", 1_000_000), 2)
        with closing(Dashboard(self.cluster)) as dashboard:
            dashboard.ask()
        stored.wait(run, self.cluster, stored.FLUSH_S)
        self.prepare()

    def prepare(self) -> None:
        """Finds the roles of the nodes before a fault, so that it begins at once."""
        wait_until("the events have a leader", lambda: self.events()["leader"], 60)
        part, nodes = self.events(), {node["id"]: node for node in self.cluster.nodes()}
        self.range, self.leader = part["id"], nodes.pop(part["leader"])
        self.followers = [nodes.pop(replica["node"]) for replica in part["replicas"] if replica["node"] in nodes]
        self.others = list(nodes.values())
        self.counts = stored.Counts(self.cluster)

    def events(self) -> Json:
        return dict(self.cluster.run("range", "show", EVENTS, "--timeout", "60s"))

    def move(self) -> None:
        self.cluster.run("range", "move", self.range, "--from", self.leader["id"], "--to", self.others[0]["id"], "--wait")

    def rolling_restart(self) -> None:
        """The leader is last, because the one before it still has its columns."""
        for node in [*self.followers, self.leader]:
            self.counts.sample()
            kill(node, signal.SIGTERM)
            self.cluster.up()

    def full_restart(self) -> None:
        # `Cluster.down` would also end the load.
        self.cluster.run("down", "--dir", self.cluster.dir / "cluster")
        self.cluster.up()

    def repair(self, fault: str) -> None:
        if fault == "kill":
            self.cluster.up()
            wait_until("the cluster is healthy", lambda: self.cluster.succeeds("status"), 60)
        elif fault == "split":
            wait_until("the halves merge", lambda: self.cluster.succeeds("range", "merge", self.events()["id"], "--wait"), 60)
        elif fault == "move":
            stored.wait(self.run, self.cluster, 0, limit_s=20)

    def turn(self) -> stages.Stages:
        # A kill and a move take the old leader's columns with them, but a transfer leaves them.
        faults = {
            "nothing": lambda: time.sleep(1),
            "kill": lambda: kill(self.leader),
            "move": self.move,
            "transfer": lambda: self.cluster.lead(EVENTS, self.followers[0]),
            "split": lambda: self.cluster.run("range", "split", MIDDLE),
            "rolling restart": self.rolling_restart,
            "full restart": self.full_restart,
        }
        flags = ["--resume", "--rate", self.rate, "--accept-delays", *loads.UNTIL_INTERRUPTED]
        load = loads.start(self.cluster.driven_by(self.run.binaries[CURRENT]), "meter", *flags)
        try:
            meters.wait_for_line(load, meters.BEGIN)
            with closing(Dashboard(self.cluster)) as dashboard:
                dashboard.ask()
                for name, fault in faults.items():
                    self.prepare()
                    if name in ("kill", "move", "transfer") and any(metric(node, COLUMN_BYTES) for node in self.followers):
                        self.run.note(f"With {self.setting}, a follower had columns in memory before a {name}.")
                    figures = dashboard.through(fault)
                    self.counts.sample()
                    figures |= self.counts.rows() | self.counts.work()
                    print(f"{name}: { {key: round(value, 1) for key, value in figures.items()} }", file=sys.stderr)
                    yield f"{name}: {self.setting}", figures
                    self.repair(name)
            load.send_signal(signal.SIGINT)
            # Deliveries fail while nodes are down. The command repeats them, and then checks all counters and events.
            result(load, 130)
            dashboard.check()
        finally:
            load.kill()


def measure(run: Run) -> None:
    settings = list(stored.SETTINGS) if len(run.binaries) == 1 else [stored.ON]
    variants = {
        build: [stages.variant(setting, Faults(run, binary, setting).turn) for setting in settings]
        for build, binary in run.binaries.items()
    }
    run.keeps_going = True
    stages.take_turns(run, variants, run.count("BENCH_ROUNDS", 5), lambda row: row.replace(stored.ON, stored.OFF))
    order = [series.variant.split(":")[0] for series in run.series]
    run.series.sort(key=lambda series: order.index(series.variant.split(":")[0]))
