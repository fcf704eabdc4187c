"""Totals through the PostgreSQL port and through gRPC, and a node's memory while rows stream.

The events are those of `events`, under ascending keys and in cached columns. One client asks the node that leads all ranges, on
an open connection without TLS. Its times include no driver. Ratios are of times, and the target is at most 1.1. The memory is
what that node has allocated beyond its level before the statement. The [method](README.md#the-postgresql-port) has the details.
"""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from functools import partial

from harness import peaks, stored
from harness.cluster import Cluster, Json, metric
from harness.process import require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant
from harness.sql import comparison, duck, events
from harness.sql.queries import Query
from harness.sql.sockets import Connection, Grpc, Port

TURN_S, PAUSE_S, FETCH_ROWS = 0.4, 1, 10_000
ALLOCATED = "process_allocated_memory_bytes"
SMALL = "100 events"
BERLIN, DAYS = "Europe/Berlin", "days in Berlin"
BY_DAY = "select {}, sum(units) from events group by 1 order by 1"


def first(count: int) -> str:
    return f"from events where _key < '{events.PREFIX}{count:010}'"


QUERIES = {
    SMALL: f"select count(*), sum(units) {first(100)}",
    **{name: events.QUERIES[name] for name in ("last hour", "quoted amounts", events.HOURLY, "hours by epochs", events.BY_CUSTOMER)},
    DAYS: BY_DAY.format(f"date_trunc('day', ts at time zone '{BERLIN}') at time zone '{BERLIN}'"),
}


def fill(run: Run, cluster: Cluster, count: int) -> None:
    path = cluster.dir / "events.tsv"
    with closing(duck.empty(run)) as generator:
        events.create(generator, count, "ascending")
        events.write(generator, "ascending", path)
    # The writeback of that file would stall the logs of the nodes.
    os.sync()
    cluster.run("import", path, "--timeout", "300s")
    path.unlink()
    cluster.declare("events", f"{events.PREFIX}{{id}}", "ts:timestamptz", "customer:text", "units:bigint", "amount:numeric")
    cluster.place([[node["id"] for node in cluster.nodes()]] * len(cluster.run("range", "list")))


def total(connect: Callable[[], Connection], query: Query, seconds: float = TURN_S) -> Figures:
    with closing(connect()) as connection:
        connection.ask(query.text)
        return connection.measure(query, seconds)


def totals(run: Run, node: Json) -> Iterator[Variant]:
    """The variants of each query. Each query runs once here, which fills the column cache."""
    grpc = partial(Grpc, node["address"])
    for name, text in QUERIES.items():
        with closing(grpc()) as connection:
            query = Query(name, text, connection.rows(connection.ask(text)), source="gRPC")
        require(query.expected, f"{name} has no rows")
        port = partial(Port, node["postgres"], BERLIN if name == DAYS else "UTC")
        own = replace(query, text=BY_DAY.format("date_trunc('day', ts)")) if name == DAYS else query
        with run.surviving(name):
            total(port, own, 0)
        base = f"{name}: gRPC"
        yield Variant(f"{name}: simple query", partial(total, port, own), base)
        yield Variant(base, partial(total, grpc, query))
        yield Variant(f"{name}: extended query", partial(total, partial(port, is_extended=True), own), base)
        if name == SMALL:
            start, key, _ = text.split("'")
            bound = partial(port, is_extended=True, parameter=key)
            yield Variant(f"{name}: with a parameter", partial(total, bound, replace(own, text=f"{start}$1")), base)


def by_cursor(port: Port, query: str) -> int:
    fetch = partial(port.count, f"fetch {FETCH_ROWS} from c")
    port.count(f"begin; declare c cursor for {query}")
    return fetch(PAUSE_S) + sum(iter(fetch, 0))


def by_copy(port: Port, query: str) -> int:
    return port.count(f"copy ({query}) to stdout", PAUSE_S)


def stream(node: Json, read: Callable[[Port, str], int], count: int) -> Figures:
    before = metric(node, ALLOCATED) / (1 << 20)
    with closing(Port(node["postgres"])) as port, peaks.sampled(node) as peak:
        started = time.monotonic()
        found = read(port, f"select ts, customer, units, amount {first(count)}")
        seconds = time.monotonic() - started
    require(found == count, f"{found} rows have arrived instead of {count}")
    added = peak[f"peak {ALLOCATED}, MiB"] - before
    return {"added at the peak, MiB": added, peaks.ANONYMOUS: peak[peaks.ANONYMOUS], "time with the pause, s": seconds}


def streams(node: Json, sizes: list[int]) -> Iterator[Variant]:
    for name, read in (("a cursor", by_cursor), ("`COPY`", by_copy)):
        for size in sizes:
            yield Variant(f"{size:,} rows by {name}", partial(stream, node, read, size))


def measure(run: Run) -> None:
    count, rounds = run.count("BENCH_ROWS", 2_000_000), run.count("BENCH_ROUNDS", 5)
    sizes = run.counts("BENCH_SIZES", "100000 1000000")
    require(max(sizes) <= count, "BENCH_SIZES cannot exceed BENCH_ROWS")
    run.keeps_going = True
    with run.new_cluster(run.binaries[CURRENT], "--postgres", ranges=1, env=comparison.ENV) as cluster:
        fill(run, cluster, count)
        node = cluster.nodes()[0]
        variants = list(totals(run, node))
        stored.wait(run, cluster, limit_s=comparison.Comparison.storing_max_s)
        run.take_turns({CURRENT: variants}, rounds)
        run.take_turns({CURRENT: streams(node, sizes)}, min(rounds, 3))
