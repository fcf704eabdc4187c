"""The same usage events and panels on a young and on an old table.

A larger table has more months of the same size. The layouts are those of `meter`, with 8 ranges and no scheduler at every size.
Each node has 2 GiB of memory, and 1 GiB for columns. A refresh asks four panels through the PostgreSQL port, every two seconds.
Ratios are to the smallest table, and those of top rates to that table without panels. DuckDB has typed columns, one copy, no
network and no writers. With the part `expiry`, the earlier events have a deadline in all parts. The bytes of a backup's merges and
later bases are calculated. All processes share the cores. The [method](README.md#an-old-table) has the details.
"""

import itertools
import os
import re
import signal
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from statistics import median

from harness import loads, meters, stages, stored
from harness.benchmarks import meter
from harness.cluster import Json, kill, result
from harness.meters import Load
from harness.process import Skipped, require, wait_until
from harness.results import CURRENT, Figures
from harness.run import Run, Variant
from harness.sql import duck, history, isotherm, usage
from harness.sql.duck import Duck
from harness.sql.history import History
from harness.sql.sockets import Port
from harness.sql.usage import Refresh, Usage
from harness.upkeep import backup, expiry, statements

PARTS, LAYOUTS = ("first", "refresh", "duckdb", "top", "failover", "backup", "expiry", "statements"), ("spread", "one-range")
ENV = {"ISOTHERM_MEMORY_BYTES": str(2 << 30), stored.MEMORY_BUDGET: str(1 << 30)}
MONTH_EVENTS, RANGES, SECONDS, PERIOD_S, QUESTIONS, DUCK_REFRESHES = 1_000_000, 8, 12, 2, 9, 5
# `bench meter` scans all events before and after a turn.
PATIENCE = "10min"
AGAINST_DUCK, DUCK, WITH_PANELS, ALONE = "refresh against DuckDB", "DuckDB", "top rate with panels", "top rate alone"
BEFORE_KILL, AFTER_KILL = "refresh before a failover", "first refresh after a failover"


def times(values: Sequence[float]) -> Figures:
    return {"time, ms": median(values), "slowest, ms": max(values)}


def rows_read(counts: stored.Counts, among: int) -> Figures:
    rows = counts.rows()
    return {name: count / among for name, count in ({"rows read": sum(rows.values())} | rows).items()}


def by_panel(refreshes: Sequence[Refresh]) -> dict[str, Figures]:
    return {name: times([refresh.answers[name].ms for refresh in refreshes]) for name in usage.PANELS}


class Table:
    """A cluster with a history. Its turns yield rows by what they measure."""

    def __init__(self, run: Run, binary: Path, earlier: History, ttl: str | None = None) -> None:
        cluster = run.stack.enter_context(run.new_cluster(binary, "--postgres", "--timeout", PATIENCE, ranges=1, env=ENV))
        # Both binaries get their load from the same generator.
        driven = cluster.driven_by(run.binaries[CURRENT])
        self.cluster, self.usage = cluster, Usage(earlier)
        self.system = meters.Isotherm(driven, 0, RANGES, is_together=earlier.is_together)
        # The units of the events that `bench meter` has added.
        self.live = earlier.add_to(driven, ttl)

    def connect(self) -> closing[Port]:
        return closing(Port(self.cluster.nodes()[0]["postgres"], is_extended=True))

    def warm_up(self) -> Refresh:
        """Runs a refresh without writers, whose check is exact. It refills what the nodes have dropped since the last turn."""
        # An election may have moved a leader.
        self.system.place(RANGES)
        with self.connect() as port:
            refresh = self.usage.refresh(port)
            self.usage.check(port, refresh, self.live, self.live)
        return refresh

    def compare_with_scans(self) -> None:
        refresh = self.warm_up()
        with self.connect() as port, isotherm.connect(self.cluster, "--no-index") as shell:
            for name, statement in refresh.statements.items():
                scanned = usage.totals(shell.rows(shell.ask(statement)))
                usage.require_equal(f"{name}, against a scan", port.rows(refresh.answers[name]), scanned)

    def refreshes(self, port: Port, seconds: int) -> list[Refresh]:
        """A slow refresh delays the next. The last one gets its whole period too."""
        found: list[Refresh] = []
        end = time.monotonic() + seconds
        while (started := time.monotonic()) < end:
            found.append(self.usage.refresh(port))
            time.sleep(max(0, started + PERIOD_S - time.monotonic()))
        return found

    def send(self, load: Load, seconds: int, has_panels: bool = True) -> tuple[Json, list[Refresh], dict[str, Figures]]:
        """The result of the load, the refreshes beside it, and the costs of each."""
        self.warm_up()
        # The load ends after the last refresh, so that its check neither slows one nor counts as rows that were read.
        command = self.system.start(load, loads.UNTIL_INTERRUPTED[1], PATIENCE)
        meters.wait_for_line(command, meters.BEGIN)
        try:
            with self.connect() as port:
                counts, cpu = stored.Counts(self.cluster), self.cluster.cpu_seconds()
                if has_panels:
                    refreshes = self.refreshes(port, seconds)
                else:
                    refreshes = []
                    time.sleep(seconds)
                counts.sample()
                cpu = self.cluster.cpu_seconds() - cpu
        finally:
            # After a failure too, because the load would disturb all later turns.
            measured = loads.interrupt(command)
            least, self.live = self.live, measured["verified"]["units"] - self.usage.by_feature.total()
        for refresh in refreshes:
            least = self.usage.check(port, refresh, least, self.live)
        classes, among = counts.cpu_by_class(), len(refreshes) or 1
        spent = {"CPU of the nodes, s": cpu} | classes | {"in no class": cpu - sum(classes.values())}
        costs = {"rows per refresh": rows_read(counts, among), "CPU per refresh": {name: s / among for name, s in spent.items()}}
        return measured, refreshes, costs

    def beside_events(self, load: Load, seconds: int, has_duck: bool) -> dict[str, Figures]:
        measured, refreshes, costs = self.send(load, seconds)
        whole = times([refresh.ms for refresh in refreshes])
        event = {f"{quantile}, ms": loads.ms(measured, quantile) for quantile in ("p50", "p99")} | {meters.RATE: measured["ops_per_s"]}
        rows = {"refresh": whole} | by_panel(refreshes) | ({AGAINST_DUCK: whole} if has_duck else {})
        return rows | {"an event beside the panels": event} | costs

    def top_rate(self, seconds: int, has_panels: bool) -> dict[str, Figures]:
        measured, refreshes, _ = self.send(Load(meter.CLIENTS), seconds, has_panels)
        found = {meters.RATE: measured["ops_per_s"], "events afterwards": measured["verified"]["events"]}
        if has_panels:
            return {WITH_PANELS: found | {"refresh, ms": median(refresh.ms for refresh in refreshes), "refreshes": len(refreshes)}}
        return {ALONE: found}

    def failover(self, load: Load, seconds: int) -> dict[str, Figures]:
        """The first refresh after a kill of the node that leads all ranges."""
        self.warm_up()
        cluster, nodes = self.cluster, self.cluster.nodes()
        cluster.place([[node["id"] for node in reversed(nodes)]] * RANGES)
        command = self.system.start(load, loads.UNTIL_INTERRUPTED[1], PATIENCE)
        meters.wait_for_line(command, meters.BEGIN)
        try:
            with self.connect() as port:
                refreshes = self.refreshes(port, seconds)
                kill(nodes[-1])
                alive = {node["id"] for node in nodes[:-1]}
                wait_until("all ranges have new leaders", lambda: all(part["leader"] in alive for part in cluster.run("range", "list")), 60)
                counts = stored.Counts(cluster)
                refreshes.append(self.usage.refresh(port))
                counts.sample()
        finally:
            cluster.up()
            # Deliveries fail during the election. The command repeats them, and then checks all counters and events.
            command.send_signal(signal.SIGINT)
            least, self.live = self.live, result(command, 130)["verified"]["units"] - self.usage.by_feature.total()
        for refresh in refreshes:
            least = self.usage.check(port, refresh, least, self.live)
        wait_until("the cluster is healthy", lambda: cluster.succeeds("status"), 120)
        return {BEFORE_KILL: times([refreshes[-2].ms]), AFTER_KILL: times([refreshes[-1].ms]) | rows_read(counts, 1)}

    def first_questions(self) -> dict[str, Figures]:
        self.warm_up()
        with self.connect() as port:
            counts = stored.Counts(self.cluster)
            found = times([self.usage.first_question(port) for _ in range(QUESTIONS)])
            counts.sample()
            per_question = rows_read(counts, QUESTIONS)
            refresh = self.usage.refresh(port, is_first=True)
            counts.sample()
            self.usage.check(port, refresh, self.live, self.live)
        require(not counts.kept_parts(), "a kept total has answered a statement that should have been new")
        return {"first question": found, "first refresh": times([refresh.ms]), "rows per first question": per_question}


def duck_refreshes(peer: Duck, panels: Usage) -> dict[str, Figures]:
    refreshes = [panels.refresh(peer) for _ in range(DUCK_REFRESHES)]
    for refresh in refreshes:
        panels.check(peer, refresh, 0, 0)
    return {DUCK: times([refresh.ms for refresh in refreshes])}


def base(smallest: int, row: str) -> str:
    if AGAINST_DUCK in row:
        return row.replace(AGAINST_DUCK, DUCK)
    if AFTER_KILL in row:
        return row.replace(AFTER_KILL, BEFORE_KILL)
    return re.sub(r": .*", f": {smallest:,} events", row.replace(WITH_PANELS, ALONE).replace(statements.WITH, statements.WITHOUT))


class Layout:
    """The tables of all sizes and binaries in one layout."""

    def __init__(self, run: Run, name: str) -> None:
        self.run, self.name, self.end_ms = run, name, history.now_ms()
        self.sizes, self.parts = sorted(run.counts("BENCH_SIZES", "1000000 10000000 30000000")), run.choices("BENCH_PARTS", PARTS)
        self.seconds, self.rounds = run.seconds(SECONDS), run.count("BENCH_ROUNDS", 5)
        self.paced, self.month = Load(meter.CLIENTS, run.count("BENCH_RATE", 1000)), min(self.sizes[0], MONTH_EVENTS)
        is_valid = self.month >= 1000 and not any(size % self.month for size in self.sizes)
        require(is_valid, "BENCH_SIZES takes numbers from 1000 that are multiples of the smallest, or of a million if that is less")
        self.tables: dict[str, dict[int, Table]] = {build: {} for build in run.binaries}
        self.ducks: dict[int, tuple[Duck, Usage]] = {}

    def fill(self, size: int) -> None:
        run, started = self.run, time.monotonic()
        path, months = run.folder() / "events.tsv", size // self.month
        earlier = History(path, self.end_ms, months, self.month, is_together=self.name == "one-range")
        # The writeback of that file would stall the logs of the nodes.
        os.sync()
        if "duckdb" in self.parts:
            try:
                self.ducks[size] = duck.empty(run), Usage(earlier, "owner")
                earlier.copy_to(self.ducks[size][0])
            except Skipped as why:
                run.note(f"SKIPPED: {why}")
                self.parts.remove("duckdb")
        for build, binary in run.binaries.items():
            table = self.tables[build][size] = Table(run, binary, earlier, expiry.HISTORY_TTL if "expiry" in self.parts else None)
            table.warm_up()
            stored.wait(run, table.cluster, limit_s=10 + size // 20_000)
        path.unlink()
        run.wait_for_idle(300)
        print(f"{self.name}, {size:,} events: filled in {time.monotonic() - started:.0f} s", file=sys.stderr)

    def variant(self, name: str, size: int, turn: partial[dict[str, Figures]]) -> Variant:
        def rows() -> stages.Stages:
            return [(f"{self.name}, {what}: {size:,} events", found) for what, found in turn().items()]

        return stages.variant(f"{self.name}, {name}: {size:,} events", rows)

    def at_a_fixed_rate(self, build: str) -> Iterator[Variant]:
        for size, table in self.tables[build].items():
            if "first" in self.parts:
                yield self.variant("first question", size, partial(table.first_questions))
            if "refresh" in self.parts:
                yield self.variant("refresh", size, partial(table.beside_events, self.paced, self.seconds, size in self.ducks))
            if size in self.ducks and build == CURRENT:
                yield self.variant(DUCK, size, partial(duck_refreshes, *self.ducks[size]))

    def at_the_top_rate(self, build: str) -> Iterator[Variant]:
        for size, table in self.tables[build].items() if "top" in self.parts else ():
            if size == self.sizes[0]:
                yield self.variant(ALONE, size, partial(table.top_rate, self.seconds, False))
            yield self.variant(WITH_PANELS, size, partial(table.top_rate, self.seconds, True))

    def take_turns(self, variants: Callable[[str], Iterable[Variant]], rounds: int = 0) -> None:
        by_build = {build: variants(build) for build in self.tables}
        stages.take_turns(self.run, by_build, rounds or self.rounds, partial(base, self.sizes[0]))

    def measure_failover(self) -> None:
        def turns(build: str) -> Iterator[Variant]:
            for size, table in self.tables[build].items():
                yield self.variant("failover", size, partial(table.failover, self.paced, self.seconds))

        self.take_turns(turns)

    def measure_backup(self) -> None:
        def of(table: Table) -> backup.Backup:
            rates = self.paced.rate, self.month * 1000 / history.MONTH_MS
            return backup.Backup(table.cluster, lambda: table.send(self.paced, self.seconds, False)[0], *rates)

        # Only the current binary takes these turns.
        backups = {size: of(table) for size, table in self.tables[CURRENT].items()}
        turns = [self.variant("backup", size, partial(own.turn)) for size, own in backups.items()]
        self.take_turns(lambda build: turns if build == CURRENT else ())
        for own in backups.values():
            own.finish()

    def measure_expiry(self) -> None:
        tables = [table for tables in self.tables.values() for table in tables.values()]
        parts = {table: expiry.Expiry(table.cluster, table.usage.earlier, self.seconds) for table in tables}

        def turns(suffix: str, build: str) -> Iterator[Variant]:
            for size, table in self.tables[build].items():
                yield self.variant(f"expiry{suffix}", size, partial(parts[table].turn, suffix))

        # A leader scans its range once in its term. That grows with the table, so it gets rows of its own.
        self.take_turns(partial(turns, ", first time"), rounds=1)
        self.take_turns(partial(turns, ""))
        for table in tables:
            table.warm_up()

    def measure_statements(self) -> None:
        size = self.sizes[0]
        try:
            part = statements.Statements(self.run, self.tables[CURRENT][size].system, Load(meter.CLIENTS), self.seconds)
        except Skipped as why:
            self.run.note(f"SKIPPED in {self.name}: {why}")
            return
        turns = [self.variant(name, size, partial(part.turn, name == statements.WITH)) for name in (statements.WITHOUT, statements.WITH)]
        self.take_turns(lambda build: turns if build == CURRENT else ())

    def measure(self) -> None:
        for size in self.sizes:
            self.fill(size)
        # The top rates come after the fixed ones, because they make the smallest table much larger.
        for variants in (self.at_a_fixed_rate, self.at_the_top_rate):
            self.take_turns(variants)
        for table in itertools.chain.from_iterable(tables.values() for tables in self.tables.values()):
            table.compare_with_scans()
        # These parts follow the comparison, because expiry and restarts drop the kept totals that it checks.
        later = {
            "failover": self.measure_failover,
            "backup": self.measure_backup,
            "expiry": self.measure_expiry,
            "statements": self.measure_statements,
        }
        for part, measure_part in later.items():
            if part in self.parts:
                with self.run.surviving(f"{self.name}, {part}"):
                    measure_part()


def measure(run: Run) -> None:
    run.keeps_going = True
    for name in run.choices("BENCH_LAYOUTS", LAYOUTS):
        layout = Layout(run, name)
        # The clusters of one layout end before the next begins, which halves the memory and the disk space.
        with run.surviving(name), run.stack:
            layout.measure()
    # Brings the sizes of each figure together.
    first = list(dict.fromkeys(series.variant.partition(":")[0] for series in run.series))
    run.series.sort(key=lambda series: first.index(series.variant.partition(":")[0]))
