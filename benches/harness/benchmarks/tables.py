"""What declared tables cost: inserts with a bounded counter, checked puts, `COPY FROM`, a search by a second column, and a large `UPDATE`.

Each pair of rows shares a cluster with one range, and no event is refused. PostgreSQL waits for one of two standbys, updates its
counter in the same statement, and has a connection for each client. [The method](README.md#declared-tables) has the details.
"""

import os
import random
import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from harness import peaks, peers, rows, stored
from harness.cluster import Cluster, result
from harness.process import installed, output, require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

# As `Mix::DEFAULT` of the load generator.
CUSTOMERS, QUOTA = 5000, 10**15
FIELDS = "feature text NOT NULL, units bigint NOT NULL CHECK (units > 0), time timestamptz NOT NULL, counted boolean NOT NULL"
COLUMNS = f"(customer text, month text, id text, {FIELDS}, PRIMARY KEY (customer, month, id))"
# pgbench sends numbers without the leading zeros that the load generator has.
PGBENCH_VALUES = f"""\\set customer random_zipfian(1, {CUSTOMERS}, 1.001)
\\set id random(1, 4000000000000000000)
\\set units random(1, 100)
"""
INSERT = "INSERT INTO events VALUES (:customer, '2026-03', :id, 'search', :units, now(), true) ON CONFLICT DO NOTHING"
WITH_COUNTER = f"""WITH new AS ({INSERT} RETURNING customer, month, units)
    UPDATE used SET units = used.units + new.units FROM new WHERE (used.customer, used.month) = (new.customer, new.month)"""
TOTALS = "SELECT (SELECT sum(units) FROM used), sum(units), count(*) FROM events"


def sql(cluster: Cluster, statement: str, *flags: str) -> list[list[object]]:
    return list((cluster.run("sql", statement, "--timeout", "300s", *flags) or {}).get("rows", []))


def totals(cluster: Cluster) -> list[object]:
    """An ordinary total would make the nodes store columns, whose upkeep only the writes by table would then pay for."""
    return sql(cluster, TOTALS, "--no-index")[0]


def metering(run: Run, names: Sequence[str]) -> Cluster:
    """A cluster whose table `events` has a counter, and a quota for each of these customers."""
    cluster = run.cluster(run.binaries[CURRENT], "--postgres", ranges=1)
    sql(cluster, "CREATE TABLE quotas (customer text PRIMARY KEY, units bigint NOT NULL)")
    sql(cluster, f"CREATE TABLE events {COLUMNS}")
    sql(cluster, "CREATE COUNTER used ON events (customer, month) SUM (units) MAX quotas.units")
    for at in range(0, len(names), 1000):
        sql(cluster, "INSERT INTO quotas VALUES " + ", ".join(f"('{name}', {QUOTA})" for name in names[at : at + 1000]))
    return cluster


def check_counter(row: Sequence[object]) -> None:
    counted, summed, count = map(str, row)
    require(counted == summed and int(count), f"the counters have {counted} units, and the {count} events {summed}")


def load(run: Run, cluster: Cluster, workload: str, *flags: object) -> float:
    """The events per second of `open-load`."""
    tool = cluster.driven_by(run.required_tool("open-load"))
    command = tool.start(workload, "--servers", cluster.env["ISOTHERM_META"], "--seconds", run.seconds(), *flags)
    rate = float(result(command)["ops_per_s"])
    require(rate, f"no call of {workload} has succeeded")
    return rate


def costing(cluster: Cluster, turn: Callable[[], float], seconds: int, unit: str) -> Figures:
    before = cluster.cpu_seconds()
    rate = turn()
    return {unit: rate, "CPU of the nodes, µs": (cluster.cpu_seconds() - before) * 1e6 / (rate * seconds)}


def batches(run: Run) -> Iterator[Variant]:
    cluster, base = metering(run, [f"{number:06}" for number in range(CUSTOMERS)]), "batches of 250: `TransactMany`"

    def turn(workload: str) -> Figures:
        found = costing(cluster, partial(load, run, cluster, workload, "--clients", 4), run.seconds(), "events/s")
        if workload == "inserts":
            check_counter(totals(cluster))
        return found

    yield Variant("batches of 250: `Insert`", partial(turn, "inserts"), base)
    yield Variant(base, partial(turn, "batches"))


def pgbench(run: Run, address: str, user: str, statement: str, clients: int, seconds: int | None = None) -> Figures:
    script, (host, port) = run.folder() / "event.sql", address.split(":")
    script.write_text(f"{PGBENCH_VALUES}{statement};\n")
    flags = ["--no-vacuum", "--protocol=prepared", f"--client={clients}", "--jobs=2", f"--time={seconds or run.seconds()}"]
    text = output(installed("pgbench"), "-h", host, "-p", port, "-U", user, *flags, "--file", script, user)
    [rate], [mean] = re.findall(r"^tps = ([\d.]+)", text, re.MULTILINE), re.findall(r"latency average = ([\d.]+)", text)
    return {"events/s": float(rate), "mean, ms": float(mean)}


def statements(run: Run) -> Iterator[Variant]:
    if not peers.available(run, "postgres"):
        return
    counts = run.counts("BENCH_CLIENTS", "64 256")
    cluster, port = metering(run, [str(number + 1) for number in range(CUSTOMERS)]), run.stack.enter_context(run.port())
    server = peers.replicated_postgres(run, f"-c max_connections={max(counts) + 20} -c shared_buffers=1GB", port)[0]
    peers.psql(
        server,
        "CREATE TABLE events " + COLUMNS.replace(" text,", ' text COLLATE "C",'),
        """CREATE TABLE used (customer text COLLATE "C", month text COLLATE "C", units bigint NOT NULL, quota bigint NOT NULL,
            CHECK (units <= quota), PRIMARY KEY (customer, month)) WITH (fillfactor = 50)""",
        f"INSERT INTO used SELECT n, '2026-03', 0, {QUOTA} FROM generate_series(1, {CUSTOMERS}) AS n",
        "ANALYZE used",
    )

    def ours(clients: int) -> Figures:
        found = pgbench(run, cluster.nodes()[0]["postgres"], "isotherm", INSERT, clients)
        check_counter(totals(cluster))
        return found

    def theirs(clients: int) -> Figures:
        found = pgbench(run, f"127.0.0.1:{port}", "postgres", WITH_COUNTER, clients)
        check_counter(peers.psql(server, TOTALS).strip().split("|"))
        return found

    for clients in counts:
        base = f"`pgbench` with {clients} clients: PostgreSQL"
        yield Variant(f"`pgbench` with {clients} clients: Isotherm", partial(ours, clients), base)
        yield Variant(base, partial(theirs, clients))


def puts(run: Run) -> Iterator[Variant]:
    cluster, base = run.cluster(run.binaries[CURRENT], ranges=1), "puts: a plain prefix"
    sql(cluster, f"CREATE TABLE events {COLUMNS} WITH (key = 'table/usage/{{customer}}/{{month}}/event/{{id}}')")
    require(not cluster.succeeds("put", "table/usage/1/2026-03/event/1", "{}"), "the table checks no puts")

    def turn(prefix: str) -> Figures:
        flags = ["--clients", 1, "--rust-client", "--prefix", prefix]
        return costing(cluster, partial(load, run, cluster, "rows", *flags), run.seconds(), "puts/s")

    yield Variant("puts: checked by a table", partial(turn, "table/"), base)
    yield Variant(base, partial(turn, "plain/"))


def event_id(number: int) -> str:
    return f"{number * 0x9E3779B97F4A7C15 % (1 << 64):016x}"


def write_events(folder: Path, count: int) -> Path:
    path, rng = folder / "events.csv", random.Random(7)
    with path.open("w") as file:
        file.write("customer,month,id,feature,units,time,counted\n")
        for n in range(count):
            file.write(f"c{rng.randrange(CUSTOMERS)},2026-03,{event_id(n)},search,{n % 100 + 1},2026-03-10T09:00:00Z,true\n")
    # The writeback of that file would stall the logs of the nodes.
    os.sync()
    return path


def by_import(cluster: Cluster, path: Path) -> None:
    cluster.run("import", path, "--key-template", "{customer}/{month}/{id}", "--record", "--prefix", "events/", "--timeout", "300s")


def by_copy(cluster: Cluster, path: Path) -> None:
    host, port = cluster.nodes()[0]["postgres"].split(":")
    commands = ["-c", "SET isotherm.in_parts = on", "-c", rf"\copy events FROM '{path}' (FORMAT csv, HEADER)"]
    output(installed("psql"), "-X", "-h", host, "-p", port, "-U", "isotherm", "-v", "ON_ERROR_STOP=1", *commands)


def loading(run: Run) -> Iterator[Variant]:
    if not peers.available(run, "postgres"):
        return
    count = run.count("BENCH_ROWS", 1_000_000)
    path, base = write_events(run.folder(), count), f"{count:,} rows: `import`"

    def turn(write: Callable[[Cluster, Path], None]) -> Figures:
        with run.new_cluster(run.binaries[CURRENT], "--postgres", ranges=1) as cluster:
            if write is by_copy:
                sql(cluster, f"CREATE TABLE events {COLUMNS}")
            started = time.monotonic()
            write(cluster, path)
            seconds = time.monotonic() - started
            rows.check_count(cluster, count, "--prefix", "events/")
        return {"rows/s": count / seconds}

    yield Variant(f"{count:,} rows: `COPY FROM`", partial(turn, by_copy), base)
    yield Variant(base, partial(turn, by_import))


def searches(run: Run) -> Iterator[Variant]:
    count, rng = run.count("BENCH_ROWS", 1_000_000), random.Random(7)
    cluster = run.cluster(run.binaries[CURRENT], ranges=1, env=stored.NO_KEPT_TOTALS)
    by_import(cluster, write_events(cluster.dir, count))
    cluster.declare("events", "events/{customer}/{month}/{id}", "units:bigint")

    def turn() -> Figures:
        number, counts, started = rng.randrange(count), stored.Counts(cluster), time.monotonic()
        found = sql(cluster, f"SELECT units FROM events WHERE id = '{event_id(number)}'")
        ms = (time.monotonic() - started) * 1000
        require(found == [[number % 100 + 1]], f"the search has found {found}")
        counts.sample()
        return {"rows read, %": 100 * counts.increase(stored.ROWS[0]) / count, "time of the command, ms": ms}

    # The first searches make the nodes store the column, and the next one computes its filters.
    turn()
    turn()
    stored.wait(run, cluster)
    turn()
    yield Variant(f"a repeated search for one id among {count:,}", turn)


def updates(run: Run) -> Iterator[Variant]:
    count, env = run.count("BENCH_ROWS", 1_000_000), {"ISOTHERM_MEMORY_BYTES": str(512 << 20)}
    cluster = run.cluster(run.binaries[CURRENT], "--postgres", ranges=1, env=env)
    sql(cluster, f"CREATE TABLE events {COLUMNS}")
    by_copy(cluster, write_events(cluster.dir, count))
    sql(cluster, "CREATE COUNTER used ON events (customer, month) SUM (units)")
    loaded = "SELECT sum(units) FROM events WHERE feature = 'search'"
    # Its events change the groups of the updated rows.
    beside = "INSERT INTO events VALUES ('c' || :customer, '2026-03', :id, 'export', :units, now(), true)"

    def turn() -> Figures:
        before, started = int(str(sql(cluster, loaded)[0][0])), time.monotonic()
        with ExitStack() as stack:
            memory = [stack.enter_context(peaks.sampled(node)) for node in cluster.nodes()]
            update = cluster.start("sql", "UPDATE events SET units = units + 1 WHERE feature = 'search'", "--in-parts", "--timeout", "600s")
            means = []
            while update.poll() is None:
                means.append(pgbench(run, cluster.nodes()[1]["postgres"], "isotherm", beside, 2, seconds=1)["mean, ms"])
            require(result(update)["count"] == count, "the statement has not changed every row")
        seconds = time.monotonic() - started
        require(int(str(sql(cluster, loaded)[0][0])) == before + count, "a row was not changed exactly once")
        check_counter(totals(cluster))
        peak = max(own[peaks.ANONYMOUS] for own in memory)
        return {"rows/s": count / seconds, "mean of the slowest second of events, ms": max(means), peaks.ANONYMOUS: peak}

    yield Variant(f"an `UPDATE` of {count:,} rows in parts", turn)


PARTS = {"batches": batches, "pgbench": statements, "puts": puts, "copy": loading, "search": searches, "update": updates}


def measure(run: Run) -> None:
    run.keeps_going = True
    for part in run.choices("BENCH_PARTS", list(PARTS)):
        with run.surviving(part):
            run.take_turns({CURRENT: PARTS[part](run)}, run.count("BENCH_ROUNDS", 3))
        run.stack.close()
