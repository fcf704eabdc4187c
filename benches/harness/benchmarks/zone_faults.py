"""Recovery from a lasting fault of one zone, for clients in the other two.

Each of three zones has a member and a node. The leaders of the 6 ranges are spread, or all in the faulty zone. The round
trip is 2 ms, and the scheduler is on. Times count from the start of the fault, until every key is written again, until no
more requests fail, until the p50 of writes is within 1.5 times of normal, and until `status` names the fault.
The last three must then stay so. A time of `BENCH_SECONDS` means "not by the end", and 0 means "throughout".
`BENCH_CLUSTERS` clusters share the machine. The [method](README.md#zones) has the details.
"""

import asyncio
import itertools
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from harness.cluster import result
from harness.process import require
from harness.results import Figures, Series
from harness.run import Run
from harness.zones import recovery
from harness.zones.cluster import (
    SLOW_SYNC_MS,
    ZonedCluster,
    slow_sync_library,
    zoned_cluster,
)
from harness.zones.network import LINKS, ZONES
from harness.zones.probes import Probes

ROUND_TRIP_MS, LOSS, SLOWER_MAX = 2, 0.3, 1.5
WARM_UP_S, NORMAL_S, HOLD_S = 1, 3, 5
ROUND_TRIPS_MS = {f"{ms}ms": ms for ms in (100, 300, 800, 3000)}
FAULTS = {name: f"round trip of {ms:,} ms" for name, ms in ROUND_TRIPS_MS.items()} | {
    "loss": f"loss of {LOSS * 100:.0f} %",
    "one-way": "cut in one direction",
    "link": "cut to one zone",
    "disk": f"syncs of {SLOW_SYNC_MS} ms",
    "killed": "killed",
    "silent": "silent",
}
LAYOUTS = {"with": "with the meta leader", "without": "without the meta leader", "all": "with all leaders"}


@dataclass(frozen=True)
class Case:
    fault: str
    layout: str

    def __str__(self) -> str:
        return f"{FAULTS[self.fault]}, {LAYOUTS[self.layout]}"

    def faulty(self, zones: list[int]) -> list[int]:
        """The zone, or the two ends of the link. The meta leader is in the first of `zones`."""
        candidates = zones[1:] if self.layout == "without" else zones
        return candidates[: 2 if self.fault == "link" else 1]

    def begin(self, cluster: ZonedCluster, faulty: list[int]) -> None:
        links = [link for link in LINKS if set(faulty) <= set(link)]
        if self.fault == "disk":
            cluster.slow_syncs(faulty[0])
        elif self.fault == "killed":
            cluster.kill(faulty[0])
        elif self.fault == "one-way":
            cluster.network.shape([link for link in links if link[0] in faulty], loss=1)
        elif self.fault in ROUND_TRIPS_MS:
            cluster.network.shape(links, ROUND_TRIPS_MS[self.fault])
        else:
            cluster.network.shape(links, loss=LOSS if self.fault == "loss" else 1)


def between(probes: Probes, start: float, end: float) -> list[list[recovery.Attempt]]:
    return [[one for one in attempts if start <= one.began < end] for attempts in probes.keys.values()]


async def normal_p50s(probes: Probes) -> tuple[float, float]:
    """The p50 of all writes and the p50 of the slowest key, over some seconds without a failure."""
    await asyncio.sleep(WARM_UP_S + NORMAL_S)
    for tries_left in reversed(range(30)):
        end = probes.complete_until()
        keys = between(probes, end - NORMAL_S, end)
        errors = {one.text for one in itertools.chain(*keys) if not one.is_good}
        if all(keys) and not errors:
            break
        require(tries_left, f"requests fail without a fault: {errors}")
        await asyncio.sleep(1)
    return recovery.p50(list(itertools.chain(*keys))), max(map(recovery.p50, keys))


def recovered(probes: Probes, normal_s: float, slowest_s: float, start: float, end: float) -> Figures:
    keys = probes.keys.values()
    times = {
        "written again, s": max(recovery.written_again(key, start) for key in keys),
        "served, s": max(recovery.served_since(key, start) for key in keys),
        "p50 back, s": recovery.fast_since(list(itertools.chain(*keys)), normal_s * SLOWER_MAX, start, end),
        # Each key is compared with the slowest one before the fault, since a leader that left the client's zone adds a round trip.
        "for the worst key, s": max(recovery.fast_since(key, slowest_s * SLOWER_MAX, start, end) for key in keys),
        "named, s": recovery.good_since(probes.statuses),
    }
    return {name: at - start for name, at in times.items()}


async def observe(cluster: ZonedCluster, case: Case, limit_s: int, is_stopped: Callable[[], bool]) -> Figures:
    zones = cluster.zones_from_meta_leader()
    faulty = case.faulty(zones)
    healthy = [zone for zone in zones if zone not in faulty]
    is_gathered = case.layout == "all"
    cluster.home, leading = healthy[0], zones[:1] if is_gathered else zones
    # The scheduler would spread the leaders, because the load has not lasted yet.
    cluster.schedule(not is_gathered)
    cluster.split()
    cluster.lead_from(leading)
    async with aclosing(Probes(cluster, ZONES if case.fault == "link" else healthy)) as probes:
        probes.spawn(probes.use_keys())
        normal_s, slowest_s = await normal_p50s(probes)
        leaders = cluster.leaders()
        require(set(leaders) == set(leading), f"the leaders have moved without a fault: {leaders}")
        require(cluster.zones_from_meta_leader() == zones, "the meta leader has changed without a fault")
        facts = f"{case}; faulty zones {faulty}, meta leader {zones[0]}, leaders of the ranges {leaders}"
        (cluster.logs / "fault.log").write_text(f"{datetime.now().astimezone().isoformat()} {facts}\n")
        start = time.monotonic()
        case.begin(cluster, faulty)
        resumed = cluster.start("config", "set", "scheduler.enabled", "true", "--timeout", "60s") if is_gathered else None
        probes.spawn(probes.watch_status(faulty))
        while True:
            await asyncio.sleep(0.5)
            require(not is_stopped(), "interrupted")
            end = probes.complete_until()
            times = recovered(probes, normal_s, slowest_s, start, end)
            held = {name: seconds for name, seconds in times.items() if seconds + HOLD_S <= end - start}
            if held == times or end - start >= limit_s:
                break
        probes.write(cluster.logs / "probes.log", start)
    if resumed:
        result(resumed)
    cluster.verify()
    return {name: held.get(name, limit_s) for name in times} | {"normal p50, ms": normal_s * 1000}


def measure(run: Run) -> None:
    faults, layouts = run.choices("BENCH_PARTS", list(FAULTS)), run.choices("BENCH_LAYOUTS", list(LAYOUTS))
    rounds, limit_s, clusters = run.count("BENCH_ROUNDS", 5), run.seconds(35), run.count("BENCH_CLUSTERS", 4)
    require(limit_s > HOLD_S, f"BENCH_SECONDS takes more than {HOLD_S}, the time for which a recovery must hold")
    library = slow_sync_library(run.folder()) if "disk" in faults else None
    cases = [Case(fault, layout) for fault in faults for layout in layouts]
    rows = [(case, Series(str(case), build)) for case in cases for build in run.binaries]
    stopped, kept = threading.Event(), run.env.get("BENCH_LOGS")
    run.keeps_going = True

    def turn(number: int, case: Case, series: Series) -> Figures | None:
        name = f"round {number}, {case} ({series.build})"
        logs = Path(kept, f"{case.fault}-{case.layout}-{series.build}-{number}") if kept else None
        preload = library if case.fault == "disk" else None
        with run.surviving(name), zoned_cluster(run.binaries[series.build], ROUND_TRIP_MS, logs, preload) as cluster:
            figures = asyncio.run(observe(cluster, case, limit_s, stopped.is_set))
            sys.stderr.write(f"{name}: {'; '.join(f'{what}: {value:.2f}' for what, value in figures.items())}\n")
            return {what: round(value, 2) for what, value in figures.items()}
        return None

    pool = ThreadPoolExecutor(clusters)
    try:
        turns = [
            (series, pool.submit(turn, number, case, series))
            for number in range(1, rounds + 1)
            for case, series in (rows if number % 2 else rows[::-1])
        ]
        for series, future in turns:
            if figures := future.result():
                series.rounds.append(figures)
    finally:
        stopped.set()
        pool.shutdown(cancel_futures=True)
    run.series += [series for _, series in rows if series.rounds]
