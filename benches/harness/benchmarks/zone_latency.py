"""The wait for a usage event and for a small total, in round trips between three zones.

Each zone has a member and a node, and all settings have their defaults. The events are those of [`meter`](#meter), with its
duplicates and refusals. Each part begins with 8 ranges whose leaders are spread, and with the meta leader in zone 2. It then
gets `BENCH_WARM_UP` seconds of events. Callers use the node of their own zone, which is zone 1 unless they are in all zones.
The total sums the counters. The [method](README.md#zones) has the details.
"""

import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from decimal import Decimal
from functools import partial
from pathlib import Path
from statistics import mean, quantiles

from harness import loads, meters
from harness.cluster import Command, Json, result
from harness.process import require, wait_until
from harness.results import Figures
from harness.run import Run, Variant
from harness.sql.sockets import Grpc
from harness.zones.cluster import NODE_PORT, ZonedCluster, zoned_cluster
from harness.zones.network import EVERYWHERE, ZONES, host

RANGES, ROUND_TRIPS = 8, "mean, round trips"
# So few that each has ended before the next one begins. Callers that wait would send the most from the fastest zone.
LONE_EVENTS_PER_S = 9
TOTAL, TOTAL_PAUSE_S = 'SELECT sum(_value) FROM "bench-meter/used/"', 0.05


@dataclass(frozen=True)
class Part:
    event: str
    is_one_range: bool = True
    is_everywhere: bool = False


PARTS = {
    "one-range": Part("an event in one range"),
    "two-ranges": Part("an event in two ranges", is_one_range=False),
    "all-zones": Part("an event in one range with callers in all zones", is_everywhere=True),
}


class Callers:
    """The loads of one part, on a new cluster."""

    def __init__(self, cluster: ZonedCluster, part: Part) -> None:
        self.cluster, self.part = cluster, part
        # The connections of `bench meter` go to the nodes in the order of their ids, which are those of their zones.
        cluster.home, connections = (EVERYWHERE, len(ZONES)) if part.is_everywhere else (ZONES[0], 1)
        self.flags = ["meter", "--clients", connections, *(["--one-range"] if part.is_one_range else [])]
        self.units = loads.bench(cluster, 1, *self.flags, "--presplit", RANGES)["verified"]["units"]
        wait_until(f"there are {RANGES} ranges", lambda: len(cluster.leaders()) == RANGES, 30)
        cluster.place(meters.placement(RANGES, ZONES))
        wait_until("the meta leader moves", partial(cluster.succeeds, "meta", "transfer-leader", ZONES[1]), 30)
        wait_until("the nodes report to the new meta leader", partial(cluster.succeeds, "status"), 30)

    def offer(self, rate: int, seconds: int) -> Command:
        return loads.start(self.cluster, *self.flags, "--resume", "--rates", f"{rate}:{seconds}", "--report-seconds", seconds)

    def finish(self, command: Command) -> Json:
        load: Json = result(command)
        require(load["succeeded"] == load["offered"] and not load["never_begun"], f"events have failed: {load}")
        self.units = load["verified"]["units"]
        return load

    def figures(self, mean_ms: float, p50_ms: float, p99_ms: float) -> Figures:
        self.cluster.verify()
        leaders = [*self.cluster.leaders(), self.cluster.zones_from_meta_leader()[0]]
        times = {ROUND_TRIPS: mean_ms / self.cluster.network.round_trip_ms, "p50, ms": p50_ms, "p99, ms": p99_ms}
        return times | {"zones that lead": len(set(leaders) - {None}), "leaders in zone 1": leaders.count(ZONES[0])}

    def events(self, rate: int, seconds: int) -> Figures:
        if rate or self.part.is_everywhere:
            load = self.finish(self.offer(rate or LONE_EVENTS_PER_S, seconds))
        else:
            load = loads.bench(self.cluster, seconds, *self.flags, "--resume")
            self.units = load["verified"]["units"]
        return self.figures(*(loads.ms(load, name) for name in ("mean", "p50", "p99")))

    def totals(self, rate: int, seconds: int) -> Figures:
        with self.cluster.network.inside(ZONES[0]):
            connection = Grpc(f"{host(ZONES[0])}:{NODE_PORT}")
        with closing(connection):
            connection.ask(TOTAL)
            before, events = self.units, self.offer(rate, seconds) if rate else None
            if events:
                meters.wait_for_line(events, meters.BEGIN)
            answers, deadline = [connection.ask(TOTAL)], time.monotonic() + seconds
            while len(answers) < 2 or time.monotonic() + TOTAL_PAUSE_S < deadline:
                time.sleep(TOTAL_PAUSE_S)
                answers.append(connection.ask(TOTAL))
            if events:
                self.finish(events)
            sums = [before, *(Decimal(connection.rows(answer)[0][0]) for answer in answers), self.units]
        require(sums == sorted(sums), f"the totals do not rise from the units before to those after: {sums}")
        times = [answer.ms for answer in answers]
        percentiles = quantiles(times, n=100, method="inclusive")
        return self.figures(mean(times), percentiles[49], percentiles[98])


def variants(round_trip_ms: int, part: Part, run: Run, binary: Path) -> Iterator[Variant]:
    rate, seconds, kept = run.count("BENCH_RATE", 300), run.seconds(), run.env.get("BENCH_LOGS")
    build = next(build for build, path in run.binaries.items() if path is binary)
    logs = Path(kept, f"{part.event.replace(' ', '-')}-{round_trip_ms}ms-{build}") if kept else None
    callers = Callers(run.stack.enter_context(zoned_cluster(binary, round_trip_ms, logs)), part)
    callers.finish(callers.offer(rate, run.count("BENCH_WARM_UP", 60)))
    turns = {part.event: callers.events} | ({} if part.is_one_range else {"a small total": callers.totals})
    for name, turn in turns.items():
        yield Variant(f"{round_trip_ms} ms, {name}: alone", partial(turn, 0, seconds))
        yield Variant(f"{round_trip_ms} ms, {name}: at {rate} events/s", partial(turn, rate, seconds))


def measure(run: Run) -> None:
    parts, run.keeps_going = run.choices("BENCH_PARTS", list(PARTS)), True
    for round_trip_ms in run.counts("BENCH_ROUND_TRIPS_MS", "20"):
        for part in parts:
            # One part after the other, because the scheduler follows the load, and turns of other parts would interrupt it.
            with run.surviving(part), run.stack:
                run.alternate(partial(variants, round_trip_ms, PARTS[part]), rounds=3)
