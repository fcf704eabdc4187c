"""Puts for a long time.

A new cluster without a warm-up. A second is slow below half of the median rate. A probe syncs 4 KiB twenty times per
second; a sync of more than 250 ms counts as a stall of the disk.
"""

import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from statistics import median

from harness import loads
from harness.cluster import Cluster, Command, metric, result
from harness.process import resident_mib
from harness.results import Figures
from harness.run import Run, Variant


def probe(cluster: Cluster, load: Command) -> list[tuple[float, float, float]]:
    """Samples the time, the seconds of a sync, and the MiB of the largest node, until the load ends."""
    samples, pids, started = [], [node["pid"] for node in cluster.nodes()], time.monotonic()
    with (cluster.dir / "probe").open("wb") as file:
        while load.poll() is None:
            before = time.monotonic()
            os.pwrite(file.fileno(), os.urandom(4096), 0)
            os.fdatasync(file)
            samples.append((before - started, time.monotonic() - before, max(map(resident_mib, pids))))
            time.sleep(0.05)
    return samples


def vote_requests(cluster: Cluster) -> float:
    return sum(metric(process, "isotherm_vote_requests_total") for process in cluster.nodes() + cluster.nodes("meta"))


def steady(run: Run, binary: Path) -> Figures:
    with ThreadPoolExecutor() as pool, run.new_cluster(binary) as cluster:
        at_start = vote_requests(cluster)
        load = loads.start(cluster, *loads.PUTS, "--seconds", run.count("BENCH_STEADY_SECONDS", 600))
        probing = pool.submit(probe, cluster, load)
        puts, samples = loads.checked(result(load)), probing.result()
        votes = vote_requests(cluster) - at_start
    timeline, typical = puts["timeline"], median(puts["timeline"])
    slow = {second for second, rate in enumerate(timeline) if rate < typical / 2}
    stalls = {second for at, took, _ in samples if took > 0.25 for second in range(int(at), int(at + took) + 1)}
    return {
        "puts in the median second": typical,
        "in the first second": timeline[0],
        "in the slowest second": min(timeline),
        "median of the first minute": median(timeline[:60]),
        "median of the last minute": median(timeline[-60:]),
        "slow seconds": len(slow),
        "of these during a stall": len(slow & stalls),
        "votes requested at the start": at_start,
        "under load": votes,
        "longest put, ms": loads.ms(puts, "max"),
        "largest node in the first minute, MiB": max(mib for at, _, mib in samples if at < 60),
        "largest node, MiB": max(mib for _, _, mib in samples),
    }


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    yield Variant("puts", partial(steady, run, binary))


def measure(run: Run) -> None:
    run.alternate(variants, rounds=1)
