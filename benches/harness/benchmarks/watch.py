"""A watcher of all keys over gRPC, beside that of etcd.

The writers use the Rust client, or unary calls for etcd, and write JSON records of about 75 bytes. A latency is from the
start of a put to its event, with one writer at 100 puts per second. A backlog is written once, and read in every round.
Each load fails unless the watcher gets exactly as many events as were written. Ratios of latencies are better if lower.
"""

from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial

from harness import peers
from harness.results import BASELINE, CURRENT, Figures
from harness.run import Run, Variant
from harness.watchers import Watched

ALONE = "256 writers without a watcher: 8 ranges"


def systems(run: Run, has_etcd: bool, ranges: tuple[int, ...]) -> dict[str, Watched]:
    names = {count: "one range" if count == 1 else f"{count} ranges" for count in ranges}
    own = {names[n]: Watched.isotherm(run, run.cluster(run.binaries[CURRENT], ranges=n)) for n in ranges}
    return own | ({"etcd": Watched.etcd(run)} if has_etcd else {})


def rate(watched: Watched, *flags: str) -> Figures:
    load = watched.load("rate", "--clients", 256, "--seconds", watched.run.seconds(), *flags)
    return {"per second": load.get("events_per_s", load["writes_per_s"]), "writes/s": load["writes_per_s"]}


def live(run: Run, has_etcd: bool) -> Iterator[Variant]:
    found = systems(run, has_etcd, (1, 8))
    for name, watched in found.items():
        yield Variant(f"put to event: {name}", partial(watched.latency, 100, 100), "put to event: etcd")
    for name, watched in found.items():
        yield Variant(f"events, 256 writers: {name}", partial(rate, watched), "events, 256 writers: etcd")
        alone = f"256 writers without a watcher: {name}"
        yield Variant(alone, partial(rate, watched, "--no-watcher"), f"events, 256 writers: {name}")


def backlog(run: Run, has_etcd: bool, changes: int, what: str, *flags: str) -> Iterator[Variant]:
    def catch_up(watched: Watched, after: int, count: int) -> Figures:
        return {"per second": watched.load("catch-up", "--after", after, "--changes", count)["events_per_s"]}

    for name, watched in systems(run, has_etcd, (8,)).items():
        filled, load = watched.load("fill", "--changes", changes, *flags), f"backlog of {changes:,} {what}"
        yield Variant(f"{load}: {name}", partial(catch_up, watched, filled["after"], filled["changes"]), f"{load}: etcd")


def measure(run: Run) -> None:
    has_etcd = run.text("PEERS", "etcd") != "none" and peers.available(run, "etcd")
    parts = {
        "live": partial(live, run, has_etcd),
        "puts": partial(backlog, run, has_etcd, 30_000, "single puts"),
        "batches": partial(backlog, run, has_etcd, 1_000_000, "puts in batches of 128", "--batches"),
    }
    for part in run.choices("BENCH_PARTS", list(parts)):
        # The clusters of a part end with it.
        outer, run.stack = run.stack, ExitStack()
        with run.stack:
            variants = {CURRENT: list(parts[part]())}
            if part == "live" and BASELINE in run.binaries:
                older = Watched.isotherm(run, run.cluster(run.binaries[BASELINE]))
                variants[BASELINE] = [Variant(ALONE, partial(rate, older, "--no-watcher"))]
            run.take_turns(variants, run.count("BENCH_ROUNDS", 5))
        run.stack = outer
