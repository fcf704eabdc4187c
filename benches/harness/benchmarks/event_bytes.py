"""What the flushes and compactions of a node do for a usage event, and the space that it takes.

"Steady" sends `BENCH_RATE` events per second to a table of `BENCH_EARLIER_ROWS`. In "batches", four clients send batches of 250 at full
speed, so a faster binary ends with a larger table. Both count what the flushes and compactions of one node spend and write, those of
its log included. "Settled" fills a table with `BENCH_ROWS` events, and measures the files of the data once their size has stayed the
same for a while. Each counter lies beside its events. Records and sizes hardly vary, so there is one round.
"""

import time
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from harness import loads, rocksdb
from harness.cluster import Cluster, allocated_bytes, result
from harness.process import require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

CLIENTS, SECONDS, BUSIEST_S = 256, 600, 10
FAMILIES = ("live", "history", "local")
# Longer than the wait for the flush after the last write.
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


def loaded(run: Run, binary: Path, *flags: object) -> Figures:
    with run.new_cluster(binary, ranges=1) as cluster:
        driven, nodes = fill(run, cluster, run.count("BENCH_EARLIER_ROWS", 1_000_000)), cluster.nodes()

        def mean(measure: Callable[[int], float]) -> float:
            return sum(measure(node["pid"]) for node in nodes) / len(nodes)

        settled_bytes(cluster)
        begun, bytes_before, cpu = time.time(), mean(rocksdb.written_bytes), [mean(rocksdb.cpu_seconds)]
        load = loads.start(driven, "meter", "--one-range", "--resume", *flags, "--seconds", run.seconds(SECONDS))
        for _ in range(run.seconds(SECONDS)):
            time.sleep(1)
            cpu.append(mean(rocksdb.cpu_seconds))
        events = loads.checked(result(load))["ops"]
        settled_bytes(cluster)
        seconds, written = mean(rocksdb.cpu_seconds) - cpu[0], mean(rocksdb.written_bytes) - bytes_before
        databases = [Path(node["data_dir"], name) for node in nodes for name in ("data", "raft")]
        records = sum((rocksdb.written_records(database, begun) for database in databases), Counter[str]())
    busiest = max(cpu[min(at + BUSIEST_S, len(cpu) - 1)] - earlier for at, earlier in enumerate(cpu))
    return {
        "CPU, µs per event": seconds * 1e6 / events,
        "bytes per event": written / events,
        "records per event": records.total() / len(nodes) / events,
        **{f"of {family}": records[family] / len(nodes) / events for family in FAMILIES},
        f"busiest {BUSIEST_S} s, % of a core": 100 * busiest / BUSIEST_S,
        "events": events,
    }


def steady(run: Run, binary: Path) -> Figures:
    return loaded(run, binary, "--clients", CLIENTS, "--accept-delays", "--rate", run.count("BENCH_RATE", 2000))


def batches(run: Run, binary: Path) -> Figures:
    return loaded(run, binary, "--clients", 4, "--batch", 250)


def settled(run: Run, binary: Path) -> Figures:
    events = run.count("BENCH_ROWS", 10_000_000)
    with run.new_cluster(binary, ranges=1) as cluster:
        fill(run, cluster, events)
        return {"bytes per event": settled_bytes(cluster) / events, "events": events}


PARTS: dict[str, Callable[[Run, Path], Figures]] = {"steady": steady, "batches": batches, "settled": settled}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for part in run.choices("BENCH_PARTS", list(PARTS)):
        yield Variant(part, partial(PARTS[part], run, binary))


def measure(run: Run) -> None:
    run.alternate(variants, rounds=1)
