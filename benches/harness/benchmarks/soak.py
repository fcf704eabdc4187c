"""An hour of usage events at half the top rate, with a dashboard, a continuous backup and kills.

The cluster has the default ranges and settings. Latencies count from the scheduled start, so they include any backlog. All
processes share the cores, and the dashboard reads a growing table. A failed delivery is repeated. Memory is the peak of anonymous
memory; one node is never killed, so that a leak would show. The [method](README.md#an-hour-with-kills) has the details.
"""

import itertools
import json
import shutil
import sys
import threading
import time
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from statistics import median

from harness import loads, meters, pages, peaks
from harness.benchmarks import meter
from harness.cluster import Cluster, Json, allocated_bytes, kill, result
from harness.intervals import Samples, Summaries, repeated
from harness.process import has_ended, require, wait_until
from harness.results import CURRENT, Figures, Series
from harness.run import Run
from harness.sql import panels

SPARED, OTHERS, META, FOLLOWER = "node without kills, MiB", "other nodes, MiB", "meta member, MiB", "follower, MiB"
LAG, NODE_KILLS, META_KILLS = "backup lag, s", "killed nodes", "killed members"
SUMMARIES: Summaries = {
    **dict.fromkeys((NODE_KILLS, META_KILLS, panels.FAILED), sum),
    panels.TYPICAL: median,
    **dict.fromkeys((panels.SLOWEST, LAG, SPARED, OTHERS, META, FOLLOWER), max),
}
# The samples of the lag must not keep step with the segments, which come every 5 seconds.
MEMORY_PERIOD_S, LAG_PERIOD_S, DOWN_S = 1, 7, 10
LOGICAL_BITS = 18
# Enough for several ranges. Fewer would share one with their counters, at a top rate that the first split halves.
EARLIER_EVENTS = 4_000_000
# The last check scans all events of the hour.
PATIENCE = ("--timeout", "10min")


class Backup:
    """A running `backup follow` that has caught up."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.place = cluster, cluster.dir / "backup"
        require(cluster.succeeds("backup", "follow", self.place, "--once", *PATIENCE), "the first backup has failed")
        self.follower = cluster.start("backup", "follow", self.place)
        # It would stop at a full pipe.
        for pipe in (self.follower.stdout, self.follower.stderr):
            threading.Thread(target=sys.stderr.writelines, args=((f"backup: {line}" for line in pipe or ()),), daemon=True).start()

    def end(self) -> float:
        """The newest instant that can be restored, in seconds since 1970."""
        out, errors = self.cluster.start("backup", "list", self.place).communicate(timeout=600)
        require(out, f"no backup is listed: {errors}")
        newest = json.loads(out.splitlines()[-1])
        return (int(newest.get("restorable_until") or newest["at"]) >> LOGICAL_BITS) / 1000

    def lag(self) -> float:
        """The clock is read last, so that a slow listing cannot hide a lag."""
        end = self.end()
        return max(0, time.time() - end)

    def verify(self) -> int:
        """Stops the follower, and returns the number of segments."""
        require(self.follower.poll() is None, f"the follower has ended with {self.follower.returncode}")
        now = time.time()
        wait_until("the backup has the last event", lambda: self.end() >= now)
        self.follower.terminate()
        require(self.follower.wait(60) == 0, f"the follower has stopped with {self.follower.returncode}")
        found = self.cluster.run("backup", "verify", self.place, "--deep")
        require(not found["gaps"], f"the backup has gaps: {found['gaps']}")
        return int(found["segments"])


class Processes:
    def __init__(self, cluster: Cluster, samples: Samples, down_s: float) -> None:
        self.cluster, self.samples, self.down_s = cluster, samples, down_s
        self.nodes, self.members, self.turns = cluster.nodes(), cluster.nodes("meta"), itertools.count()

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


def speed(measured: Json) -> Figures:
    quantiles = ("p50", "p99", "max") if measured["ops_per_s"] else ()
    latencies = {f"{quantile}, ms": loads.ms(measured, quantile) for quantile in quantiles}
    return {meters.RATE: measured["ops_per_s"], **latencies, "failed deliveries": measured["errors"]}


def report(run: Run, name: str, figures: Figures) -> None:
    run.series.append(Series(name, rounds=[{key: round(value, 4) for key, value in figures.items()}]))
    print(f"{name}: {'; '.join(f'{key} {pages.number(value)}' for key, value in figures.items())}", flush=True)


def top_rate(run: Run, cluster: Cluster) -> float:
    seconds = run.count("BENCH_WARM_UP", 20)
    load = ("meter", "--clients", meter.CLIENTS, "--report-seconds", seconds)
    # The scheduler adapts the ranges to the load.
    loads.bench(cluster, seconds, *load, "--earlier-events", meter.earlier_events(run, EARLIER_EVENTS))
    measured = loads.bench(cluster, seconds, *load, "--resume")
    report(run, "top rate, alone", speed(measured))
    return float(measured["ops_per_s"])


def soak(run: Run, cluster: Cluster) -> None:
    seconds, interval_s = run.seconds(3600), run.count("BENCH_INTERVAL_SECONDS", 120)
    kill_s, refresh_s = run.count("BENCH_KILL_SECONDS", 240), run.count("BENCH_REFRESH_SECONDS", 10)
    paced, samples = meters.Load(meter.CLIENTS, max(1, round(top_rate(run, cluster) / 2))), Samples(SUMMARIES)
    backup, processes = Backup(cluster), Processes(cluster, samples, min(DOWN_S, kill_s / 4))
    dashboard = run.stack.enter_context(closing(panels.Panels([node["postgres"] for node in processes.nodes], samples)))
    dashboard.refresh()
    samples.take()
    flags = ["--resume", "--accept-delays", "--report-seconds", interval_s, *paced.flags(seconds), *PATIENCE]
    load = cluster.start("bench", "meter", *flags)
    meters.wait_for_line(load, meters.BEGIN)
    run.keeps_going = True
    with run.surviving("the events"):
        with ExitStack() as stack:
            for activity in (
                repeated(run, "the dashboard", dashboard.refresh, refresh_s),
                repeated(run, "the memory", lambda: processes.sample_memory(backup.follower.pid), MEMORY_PERIOD_S),
                repeated(run, "the lag", lambda: samples.add({LAG: backup.lag()}), LAG_PERIOD_S),
                # By default a kill comes early in every other interval, which then has all of its effects.
                repeated(run, "a kill", processes.kill_next, kill_s, first_s=0.55 * kill_s),
            ):
                stack.enter_context(activity)
            while (line := meters.wait_for_line(load, b"\n")) != meters.END:
                if b'"until_s"' not in line:
                    sys.stderr.write(line.decode(errors="replace"))
                    continue
                interval = json.loads(line)
                disk = {"disk of a node, MB": cluster.disk_mb(), "of the backup": allocated_bytes(backup.place) / 1e6}
                report(run, f"until {interval['until_s']} s", speed(interval) | samples.take() | disk)
        measured = result(load)
        report(run, "whole run", speed(measured))
        run.note(f"The load was {paced}. At its end, {measured['never_begun']:,} deliveries were due and had not begun.")
        run.note(f"All {measured['verified']['events']:,} events agree with the counters and the acknowledgements.")
        dashboard.refresh()
        require(dashboard.units == measured["verified"]["units"], f"the port has {dashboard.units} units, unlike the scan")
    with run.surviving("the backup"):
        run.note(f"The backup has {backup.verify():,} segments, no gap and no damage.")
    with run.surviving("the processes"):
        processes.check()


def measure(run: Run) -> None:
    if logs := run.env.get("BENCH_LOGS"):
        Path(logs).mkdir(parents=True, exist_ok=True)
    cluster = run.cluster(run.binaries[CURRENT], "--postgres", *PATIENCE, ranges=None)
    try:
        soak(run, cluster)
    finally:
        if logs:
            for log in (cluster.dir / "cluster").glob("*.log*"):
                shutil.copy(log, logs)
