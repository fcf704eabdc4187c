"""Deletes of a prefix, and reads behind deleted or replaced rows.

A turn of `span` imports JSON records into a default cluster, and deletes them with `delete --prefix`. In `queue`, one client
reads the first row of a prefix, either directly or behind 300,000 deleted rows. A `total` scans as many records, either now or
as they were before all of them were replaced.
"""

import itertools
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads, rows
from harness.cluster import Cluster
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

DELETED_ROWS = 300_000


def delete(cluster: Cluster, prefix: str, count: int) -> float:
    """Imports rows, and returns the seconds that their delete takes."""
    cluster.run("import", rows.records(cluster.dir / "rows.tsv", count, prefix).path, "--timeout", "60s")
    rows.check_count(cluster, count, "--prefix", prefix)
    begun = time.monotonic()
    cluster.run("delete", "--prefix", prefix, "--yes", "--timeout", "60s")
    seconds = time.monotonic() - begun
    rows.check_count(cluster, 0, "--prefix", prefix)
    return seconds


def span(cluster: Cluster, turns: Iterator[int], count: int) -> Figures:
    return {"keys/s": count / delete(cluster, f"span{next(turns)}/", count)}


def head(cluster: Cluster, seconds: int, prefix: str) -> Figures:
    scans = ("scan", "--prefix", prefix, "--keys", 1, "--digit-keys", "--scan-rows", 1, "--clients", 1, "--no-load")
    load = loads.bench(cluster, seconds, *scans)
    return {"p50, ms": loads.ms(load, "p50"), "longest, ms": loads.ms(load, "max")}


def total(cluster: Cluster, imported: rows.Rows, *at: object) -> Figures:
    query = ("--prefix", "past/", "--fn", "count,sum", "--value", "json:amount", "--no-index")
    begun = time.monotonic()
    found = cluster.run("aggregate", *query, *at, "--timeout", "60s")
    imported.check(found["count"], found["sum"])
    return {"time, ms": (time.monotonic() - begun) * 1000}


def totals(cluster: Cluster) -> Iterator[Variant]:
    imported = rows.records(cluster.dir / "past.tsv", DELETED_ROWS, "past/")
    cluster.run("import", imported.path, "--timeout", "60s")
    before = cluster.run("aggregate", "--prefix", "past/", "--fn", "count")["at"]
    cluster.run("import", imported.path, "--timeout", "60s")
    yield Variant("total, now", partial(total, cluster, imported))
    yield Variant("total, in the past", partial(total, cluster, imported, "--at", before), "total, now")


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster, queues = run.cluster(binary, ranges=None), run.cluster(binary)
    yield Variant("span", partial(span, cluster, itertools.count(), run.count("BENCH_ROWS", 500_000)))
    # The scans begin at `loads.FIRST_KEY`.
    delete(queues, "used/5", DELETED_ROWS)
    for prefix in ("fresh/", "used/"):
        queues.run("put", prefix + "9", loads.RECORD)
    first = [head(queues, 1, "used/")["longest, ms"] for _ in range(2)]
    build = "the current build" if binary == run.binaries[CURRENT] else "the baseline"
    run.note(f"Before the rounds, the slowest read behind the deleted rows took {max(first):.0f} ms with {build}.")
    yield Variant("queue, fresh", partial(head, queues, run.seconds(1), "fresh/"))
    yield Variant("queue, behind deleted rows", partial(head, queues, run.seconds(1), "used/"), "queue, fresh")
    yield from totals(queues)


def measure(run: Run) -> None:
    run.alternate(variants)
