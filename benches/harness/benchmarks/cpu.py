"""Puts and gets alone, as a quick comparison with BASELINE.

The client of `BIN` drives both binaries, and all tasks of a load share it. On a busy machine the CPU time varies less than
the rate. The gets have a cluster of their own, so that they do not depend on how much the puts have written.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import loads
from harness.run import Run, Variant

READERS = ("--clients", 256)


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    parts, seconds = run.choices("BENCH_PARTS", ("puts", "gets", "one-key")), run.seconds(2)
    ranges = run.count("BENCH_RANGES", 8)
    delay_ms = run.count("BENCH_SYNC_DELAY_MS", 5) if run.text("BENCH_SYNC_DELAY_MS", "") else 0
    if "puts" in parts:
        cluster = run.cluster(binary, ranges=ranges, sync_delay_ms=delay_ms)
        run.start_scheduler(cluster, lambda length: loads.bench(cluster, length, *loads.PUTS))
        for clients in run.counts("BENCH_CLIENTS", "1 64 256 1024"):
            name = f"put, {clients:,} client{'s' if clients > 1 else ''}"
            yield loads.variant(name, cluster, seconds, "put", "--clients", clients)
    if parts == ["puts"]:
        return
    cluster = run.cluster(binary, ranges=ranges, sync_delay_ms=delay_ms)
    if "gets" in parts:
        # Writes every key.
        loads.bench(cluster, 1, "get")
        run.start_scheduler(cluster, lambda length: loads.bench(cluster, length, "get", "--no-load", *READERS))
        for clients in (16, 256):
            yield loads.variant(f"get, {clients} clients", cluster, seconds, "get", "--no-load", "--clients", clients)
    if "one-key" in parts:
        gets = loads.one_record(cluster, "hot/")
        yield loads.variant("get of one key, 256 clients", cluster, seconds, *gets, *READERS)


def measure(run: Run) -> None:
    run.alternate(variants)
