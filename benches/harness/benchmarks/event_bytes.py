"""The bytes that a usage event costs a node.

"Steady" sends `BENCH_RATE` events per second to a table of a million, and counts what the flushes and compactions of one node
write, those of its log included. "Settled" fills a table with `BENCH_ROWS` events, and measures the files of the data once
their size has stayed the same for a while. Each counter lies beside its events. Sizes hardly vary, so there is one round.
"""

import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster, allocated_bytes
from harness.process import background_bytes, require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

STEADY_ROWS, CLIENTS, SECONDS = 1_000_000, 256, 180
# Longer than the interval between two flushes.
QUIET_S, SETTLE_MAX_S = 15, 600


def fill(run: Run, cluster: Cluster, events: int) -> Cluster:
    # Both binaries get their load from the same generator.
    driven = cluster.driven_by(run.binaries[CURRENT])
    loads.bench(driven, 1, "meter", "--one-range", "--presplit", 8, "--earlier-events", events, "--timeout", "300s")
    return driven


def settled_bytes(cluster: Cluster) -> float:
    folders, end, before = [Path(node["data_dir"], "data") for node in cluster.nodes()], time.monotonic() + SETTLE_MAX_S, 0
    while abs((size := sum(map(allocated_bytes, folders))) - before) > size / 1000:
        require(time.monotonic() < end, "the files keep changing")
        before = size
        time.sleep(QUIET_S)
    return size / len(folders)


def steady(run: Run, binary: Path) -> Figures:
    with run.new_cluster(binary, ranges=1) as cluster:
        driven, pids = fill(run, cluster, STEADY_ROWS), [node["pid"] for node in cluster.nodes()]
        settled_bytes(cluster)
        before = sum(map(background_bytes, pids))
        flags = ["--one-range", "--resume", "--clients", CLIENTS, "--accept-delays"]
        flags += ["--rate", run.count("BENCH_RATE", 2000)]
        events = loads.bench(driven, run.seconds(SECONDS), "meter", *flags)["ops"]
        settled_bytes(cluster)
        return {"bytes per event": (sum(map(background_bytes, pids)) - before) / len(pids) / events, "events": events}


def settled(run: Run, binary: Path) -> Figures:
    events = run.count("BENCH_ROWS", 10_000_000)
    with run.new_cluster(binary, ranges=1) as cluster:
        fill(run, cluster, events)
        return {"bytes per event": settled_bytes(cluster) / events, "events": events}


PARTS: dict[str, Callable[[Run, Path], Figures]] = {"steady": steady, "settled": settled}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for part in run.choices("BENCH_PARTS", list(PARTS)):
        yield Variant(part, partial(PARTS[part], run, binary))


def measure(run: Run) -> None:
    run.alternate(variants, rounds=1)
