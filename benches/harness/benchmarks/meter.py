"""Usage events against quotas, beside PostgreSQL.

An event is [one transaction](../ARCHITECTURE.md#a-metering-transaction) that adds to a counter, checks the id and stores a row, by
unary gRPC. There are 5,000 customers of skewed sizes, 2 % duplicates and 2 % refusals. "Spread" has `BENCH_RANGES` ranges
of similar load, and every transaction spans two of them, whose leaders begin on two nodes. "One-range" has such ranges too, but each
counter lies beside its events. "Default" has the default ranges and settings. PostgreSQL waits for one of two standbys,
and gets one prepared statement per event or batch, and its best pool size.

Entries, syncs and CPU time are per event. The JSON file also counts the packets of the whole machine, with the heartbeats
of the systems that wait for their turn. [The method](README.md#metering) has the details.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import meters, peers, quota
from harness.meters import Load
from harness.process import Skipped, require
from harness.results import CURRENT
from harness.run import Run, Variant

PARTS, LAYOUTS = ("clients", "batches", "dashboard", "rate", "nodes"), ("spread", "one-range", "default")
CLIENTS, PACED_CLIENTS, WARM_UP_CLIENTS = 256, 64, 64
BATCHES = Load(4, batch=250)
# Each of three or six nodes gets equally many clients.
QUOTA_BATCHES = Load(6, batch=250)
SECONDS, POOL_TRIAL_S = 4, 2
# Each of three or six nodes leads equally many ranges of counters and of events.
QUOTA_RANGES = 12


def chosen_loads(run: Run, parts: list[str]) -> Iterator[Load]:
    if "clients" in parts:
        yield from map(Load, run.counts("BENCH_CLIENTS", "1 16 64 256"))
    if "batches" in parts:
        yield BATCHES
    if "dashboard" in parts:
        yield Load(CLIENTS, has_dashboard=True)
    if "rate" in parts:
        yield Load(PACED_CLIENTS, rate=run.count("BENCH_RATE", 300))


def earlier_events(run: Run, default: int = 1_000_000) -> int:
    text = run.text("BENCH_ROWS", str(default))
    require(text.isdecimal(), "BENCH_ROWS takes a whole number from 0, such as 1000000")
    return int(text)


def prepare(run: Run, binary: Path, layout: str) -> meters.Isotherm:
    ranges = run.count("BENCH_RANGES", 8) if layout != "default" else None
    require(not ranges or ranges in range(2, 21, 2), "BENCH_RANGES takes an even number up to 20")
    # Both binaries get their load from the same generator.
    cluster = run.cluster(binary, ranges=1 if ranges else None).driven_by(run.binaries[CURRENT])
    system = meters.Isotherm(cluster, earlier_events(run), ranges, is_together=layout == "one-range")
    run.start_scheduler(cluster, partial(system.warm_up, Load(WARM_UP_CLIENTS)), 60)
    return system


def beside_postgres(loads: list[Load], run: Run, binary: Path) -> Iterator[Variant]:
    seconds, wanted, postgres = run.seconds(SECONDS), run.text("PEERS", "postgres").replace(",", " ").split(), None
    if binary is run.binaries[CURRENT] and "postgres" in wanted and peers.available(run, "postgres"):
        postgres = meters.Postgres(run, earlier_events(run))
    systems = {layout: prepare(run, binary, layout) for layout in run.choices("BENCH_LAYOUTS", LAYOUTS)}
    for load in loads:
        reference = f"{load}: PostgreSQL"
        for layout, system in systems.items():
            yield Variant(f"{load}: {layout}", partial(system.measure, load, seconds), reference)
        if postgres:
            pool = postgres.best_pool(load, min(seconds, POOL_TRIAL_S))
            yield Variant(reference, partial(postgres.measure, load, seconds, pool))


def under_quotas(run: Run, binary: Path) -> Iterator[Variant]:
    for nodes in (3, 6):
        cluster = quota.limited(run, binary, nodes, run.count("BENCH_QUOTA", 15))
        system = meters.Isotherm(cluster.driven_by(run.binaries[CURRENT]), 0, QUOTA_RANGES)
        for load, name in ((Load(CLIENTS), "CPU quotas"), (QUOTA_BATCHES, "CPU quotas, batches")):
            turn = partial(system.measure, load, run.seconds(SECONDS))
            yield Variant(f"{name}: {nodes} nodes", turn, f"{name}: 3 nodes")


def measure(run: Run) -> None:
    parts, rounds = run.choices("BENCH_PARTS", PARTS), 3 if run.text("QUICK", "") else 5
    run.keeps_going = True
    if loads := list(chosen_loads(run, parts)):
        run.alternate(partial(beside_postgres, loads), rounds)
        # The heartbeats of the clusters above would count as packets of the next part.
        run.stack.close()
    if "nodes" in parts:
        try:
            with run.surviving("CPU quotas"):
                run.alternate(under_quotas, rounds)
        except Skipped as why:
            if not loads:
                raise
            run.note(f"SKIPPED: 6 nodes against 3: {why}")
