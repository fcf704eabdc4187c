"""An hour of usage events at half the top rate, with a dashboard, a continuous backup, expiry, kills and bursts.

The cluster has the default settings, and begins with ten million events. All processes share the cores. Senders do not wait for answers,
and an event that gets none counts with a latency of 10 s. The quarters leave out each fault and the minute after it. Memory is the peak of
anonymous memory; one node is never killed, so that a leak would show. The [method](README.md#an-hour-with-kills) has the details.
"""

import json
import os
import shutil
import signal
import sys
import time
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median

from harness import loads, meters, pages, sizing, stored
from harness.benchmarks import growth, meter
from harness.cluster import Cluster, Command, Json, allocated_bytes, metric, result
from harness.intervals import Samples, Summaries, repeated
from harness.overload import offers
from harness.process import require
from harness.results import CURRENT, Figures, Series
from harness.run import Run
from harness.soak import machine, retention, seconds
from harness.soak.backup import LAG, Backup, content
from harness.soak.plan import BURST_FACTOR, KILL_PHASE, Plan
from harness.soak.processes import (
    CPU,
    FOLLOWER,
    META,
    META_KILLS,
    NODE_KILLS,
    OTHERS,
    SPARED,
    SWEEP_LAG,
    SWEPT,
    Fault,
    Processes,
)
from harness.soak.verdict import Verdict
from harness.sql import history, panels
from harness.sql.history import History
from harness.sql.usage import Usage
from harness.upkeep.expiry import HISTORY_TTL

SUMMARIES: Summaries = {
    **dict.fromkeys((NODE_KILLS, META_KILLS, panels.FAILED, retention.WRITTEN, SWEPT, CPU), sum),
    **dict.fromkeys((panels.TYPICAL, machine.FIXED_WORK), median),
    **dict.fromkeys((panels.SLOWEST, LAG, SWEEP_LAG, SPARED, OTHERS, META, FOLLOWER), max),
}
# The samples of the lag must not keep step with the segments, which come every 5 seconds.
USE_PERIOD_S, LAG_PERIOD_S, SWEEPS_PERIOD_S, MACHINE_PERIOD_S = 1, 3, 7, 4
# The check of the top ten needs more than ten customers.
EARLIER_EVENTS, MONTHS, MONTH_EVENTS_MIN = 10_000_000, 10, 100
# `bench meter` scans all events before and after it sends.
PATIENCE = "10min"
# Two runs ask for a total, and the third gets it. The kills show what it costs to begin without them.
FIRST_REFRESHES = 3
SNAPSHOT_BYTES = "isotherm_snapshot_sent_bytes_total"


def report(run: Run, name: str, figures: Figures) -> None:
    run.series.append(Series(name, rounds=[{key: round(value, 4) for key, value in figures.items()}]))
    print(f"{name}: {'; '.join(f'{key} {pages.number(value)}' for key, value in figures.items())}", flush=True)


def fill(run: Run, cluster: Cluster) -> History:
    month = max(MONTH_EVENTS_MIN, meter.earlier_events(run, EARLIER_EVENTS) // MONTHS)
    earlier = History(cluster.dir / "events.tsv", history.now_ms(), MONTHS, month)
    # The writeback of that file would stall the logs of the nodes.
    os.sync()
    meters.Isotherm(cluster, 0, None)
    earlier.add_to(cluster, HISTORY_TTL)
    earlier.path.unlink()
    run.note(f"The table began with {MONTHS} months of {month:,} events.")
    run.wait_for_idle(300)
    return earlier


def saturate(cluster: Cluster, duration_s: int) -> Json:
    flags = ("meter", "--resume", *meters.Load(meter.CLIENTS).flags(duration_s))
    return loads.checked(result(loads.start(cluster, *flags, timeout=PATIENCE)))


def top_rate(run: Run, cluster: Cluster, name: str, duration_s: int) -> Json:
    measured = saturate(cluster, duration_s)
    latencies = {f"{quantile}, ms": loads.ms(measured, quantile) for quantile in ("p50", "p99", "max")}
    report(run, name, {meters.RATE: measured["ops_per_s"]} | latencies)
    return measured


def next_second(load: Command) -> Json:
    while b'"until_s"' not in (line := meters.wait_for_line(load, b"\n")):
        sys.stderr.write(line.decode(errors="replace"))
    return dict(json.loads(line))


class Soak:
    """A filled cluster with its dashboard and its backup."""

    def __init__(self, run: Run, cluster: Cluster, plan: Plan) -> None:
        self.run, self.cluster, self.plan, self.samples = run, cluster, plan, Samples(SUMMARIES)
        earlier, self.processes = fill(run, cluster), Processes(cluster, self.samples, plan.down_s)
        # The scheduler adapts the ranges to the first load.
        saturate(cluster, plan.warm_up_s)
        peak = top_rate(run, cluster, "short peak, before any query", plan.warm_up_s)
        pool = run.stack.enter_context(closing(panels.Pool([node["postgres"] for node in cluster.nodes()], self.samples)))
        self.dashboard = panels.Panels(pool, Usage(earlier), self.samples)
        self.warm_panels(peak)
        # The peak has no stored columns to patch, and ends before the compactions of its writes begin.
        top = top_rate(run, cluster, "top rate, alone", plan.top_s)
        self.rate, self.burst_rate = max(1, round(top["ops_per_s"] / 2)), round(top["ops_per_s"] * BURST_FACTOR)
        self.first_events: int = top["verified"]["events"]
        run.wait_for_idle(300)
        self.warm_panels(top)
        self.retention = retention.Retention(cluster, self.samples, earlier, self.rate * plan.expiring, plan.ttl_s)
        self.backup = Backup(cluster)

    def warm_panels(self, last_load: Json) -> None:
        for _ in range(FIRST_REFRESHES):
            self.dashboard.refresh()
            stored.wait(self.run, self.cluster, limit_s=10 + last_load["verified"]["events"] // 50_000)

    def sample_use(self) -> None:
        self.processes.sample_memory(self.backup.follower.pid)
        self.processes.sample_cpu()

    def watch(self, load: Command) -> list[Json]:
        """Runs the other activities beside the load, and returns its seconds."""
        run, plan, samples = self.run, self.plan, self.samples
        lines: list[Json] = []
        with ExitStack() as stack:
            for activity in (
                repeated(run, "the dashboard", self.dashboard.refresh, plan.refresh_s),
                repeated(run, "the expiring events", self.retention.write, retention.PERIOD_S),
                repeated(run, "the memory and CPU time", self.sample_use, USE_PERIOD_S),
                repeated(run, "the sweeps", self.processes.sample_sweeps, SWEEPS_PERIOD_S),
                repeated(run, "the machine", lambda: machine.sample(samples), MACHINE_PERIOD_S),
                repeated(run, "the lag", lambda: samples.add({LAG: self.backup.lag()}), LAG_PERIOD_S),
                repeated(run, "a kill", self.processes.kill_next, plan.kill_s, first_s=KILL_PHASE * plan.kill_s),
            ):
                stack.enter_context(activity)
            for start in range(0, plan.seconds, plan.interval_s):
                span = range(start, min(plan.seconds, start + plan.interval_s))
                lines += [next_second(load) for _ in span]
                require(lines[-1]["until_s"] == span.stop, f"the load has left out a second before {span.stop}")
                disk = {"disk of a node, MB": self.cluster.disk_mb(), "of the backup": allocated_bytes(self.backup.place) / 1e6}
                report(run, f"until {span.stop} s", seconds.speed(lines[start:]) | samples.during(span) | disk)
        report(run, "whole run", seconds.speed(lines))
        return lines

    def send(self) -> tuple[Verdict, Json]:
        """The verdict is reported before the checks, so that a failed one does not cost it."""
        run, plan = self.run, self.plan
        flags = ("--resume", "--clients", offers.CONNECTIONS, "--rates", offers.rates(plan.steps(self.rate, self.burst_rate)))
        load = loads.start(self.cluster, "meter", *flags, timeout=PATIENCE)
        meters.wait_for_line(load, meters.BEGIN)
        # This sample is discarded, so that the preparation's CPU time does not count for the first second.
        self.processes.sample_cpu()
        self.samples.restart()
        run.keeps_going = True
        lines = self.watch(load)
        bursts = [Fault("burst", burst.start, burst.stop) for burst in plan.bursts]
        verdict = Verdict(plan, lines, self.samples, self.processes.faults + bursts)
        while time.monotonic() < self.retention.expired_at:
            next_second(load)
        load.send_signal(signal.SIGINT)
        rows, missed = verdict.judge()
        # Failed or slow batches make the run easier.
        if self.samples.during(range(plan.seconds))[retention.WRITTEN] < self.retention.rate * plan.seconds / 2:
            missed.append("half of the planned expiring rows")
        for name, figures in rows.items():
            report(run, name, figures)
        offered = " and ".join(f"{sum(lines[at]['offered'] for at in burst) // len(burst):,}" for burst in plan.bursts)
        run.note(f"The load was {self.rate:,} events/s. The bursts offered {offered} of {self.burst_rate:,} planned events/s.")
        run.note(f"The run has MISSED these targets: {'; '.join(missed)}." if missed else "The run has met all its targets.")
        return verdict, result(load, 130)["verified"]

    def check_totals(self, verified: Json) -> None:
        self.run.note(f"All {verified['events']:,} events agree with the counters and the acknowledgements.")
        self.dashboard.balance()
        self.dashboard.refresh()
        require(self.dashboard.units == verified["units"], f"the port has {self.dashboard.units} units, unlike the scan")
        counts = self.samples.during(range(self.plan.seconds))
        require(counts[SWEPT], "no expired event was swept")
        self.run.note(f"{counts[retention.WRITTEN]:,.0f} more events got a short TTL, and {counts[SWEPT]:,.0f} keys were swept.")

    def costs(self, verdict: Verdict, events: int) -> Figures:
        return verdict.cpu_per_event() | {
            sizing.DISK: self.cluster.disk_mb() * 1e6 / events,
            sizing.BASE: self.backup.base_bytes / self.first_events,
            sizing.CHANGES: (self.backup.size() - self.backup.base_bytes) / (events - self.first_events),
        }

    def replace_a_node(self) -> Figures:
        # The first node is replaced, and its counters are lost.
        senders = self.cluster.nodes()[1:]
        before = sum(metric(node, SNAPSHOT_BYTES) for node in senders)
        found = growth.replace(self.cluster)
        moved = sum(metric(node, SNAPSHOT_BYTES) for node in senders) - before
        require(self.cluster.succeeds("range", "checksum", "--all", "--timeout", PATIENCE), "the replicas differ")
        return found | {"moved, MB": moved / 1e6, "ranges": len(self.cluster.run("range", "list"))}

    def measure(self) -> None:
        run = self.run
        verdict, verified = self.send()
        with run.surviving("the totals"):
            self.check_totals(verified)
        with run.surviving("the processes"):
            self.processes.check()
        expected = content(self.cluster)
        with run.surviving("the backup"):
            run.note(f"The backup has {self.backup.verify():,} segments, no gap and no damage.")
            report(run, sizing.PER_EVENT, self.costs(verdict, verified["events"]))
        with run.surviving("the new node"):
            report(run, sizing.NEW_NODE, self.replace_a_node())
        # The restore gets the memory and the cores, as after a real loss.
        self.cluster.down()
        with run.surviving("the restore"):
            report(run, sizing.RESTORE, self.backup.restore(run, expected))
            run.note("The restored cluster has the same number of rows and the same digest.")


def measure(run: Run) -> None:
    if logs := run.env.get("BENCH_LOGS"):
        Path(logs).mkdir(parents=True, exist_ok=True)
    plan = Plan(run)
    cluster = run.cluster(run.binaries[CURRENT], "--postgres", "--timeout", PATIENCE, ranges=None)
    try:
        Soak(run, cluster, plan).measure()
    finally:
        if logs:
            for log in cluster.log_files():
                shutil.copy(log, logs)
