"""SQL over TPC-H's `lineitem`, against DuckDB and PostgreSQL.

A default cluster has the rows as JSON records, without an index. The peers have one copy of them and no writers, and
DuckDB has no network. Ratios are of times: lower is faster. The first queries after the import have one round, and run in
the order of the table. They use the columns that the import has cached. All later queries wait until every replica has
stored its columns, if the binary does that. First queries after a fault find no columns in memory, and exclude the election.
Files are in the page cache unless a row says otherwise; the peers are not restarted. The same rounds of DuckDB are the base
of the first and of the repeated queries. The [method](README.md#sql) has the details. These figures are derived from
TPC-H, and are not comparable to published TPC-H results.
"""

import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial

from harness import pages, peers, stages, stored
from harness.cluster import REPLICAS, Cluster
from harness.process import require
from harness.results import BASELINE, CURRENT, Figures, Series
from harness.run import Run, Variant
from harness.sql import cold, duck, isotherm, lineitem, postgres, queries
from harness.sql.updates import COST, P99, RATE, Updates

PARTS = ("import", "repeated", *cold.FAULTS, "budget", "uncached", "updates", "patched")
QUIET_TURN_S = 0.5
ALONE, OLDER = "updates: alone", " of the baseline"
UPDATED_PART = 16
# About a tenth of the memory that the columns of `lineitem` need.
BUDGET_BYTES_PER_ROW = 2


class Comparison:
    """The loaded systems, and the parts that measure them."""

    def __init__(self, run: Run) -> None:
        self.run, self.parts = run, run.choices("BENCH_PARTS", PARTS)
        self.rounds = run.count("BENCH_ROUNDS", 3 if run.text("QUICK", "") else 5)
        self.restarts = run.count("BENCH_RESTARTS", self.rounds)
        self.seconds, self.rate = run.seconds(2), run.count("BENCH_RATE", 1000)
        self.data = lineitem.generate(run, run.amount("BENCH_SCALE", 1))
        self.duck = duck.start(run, self.data)
        self.queries = [self.duck.query(name, self.data.scale) for name in queries.NAMES]
        self.postgres: dict[str, postgres.Psql] = {}
        is_wanted = "postgres" in run.text("PEERS", "postgres") and {"repeated", "restart"} & set(self.parts)
        if is_wanted and peers.available(run, "postgres"):
            with run.surviving("PostgreSQL"):
                self.postgres = postgres.start(run, self.data)
        # The writeback of those files would stall the logs of the nodes.
        os.sync()
        self.cluster = run.cluster(run.binaries[CURRENT], "--redis", ranges=None, env=stored.NO_KEPT_TOTALS)
        self.data.import_into(self.cluster)
        self.ask = partial(isotherm.measure, self.cluster, self.data.count)
        self.cold = cold.Cold(run, self.cluster, self.data.count)
        self.official = [query for query in self.queries if query.name in queries.OFFICIAL]
        self.faults = [fault for fault in cold.FAULTS if fault in self.parts]
        self.older: Cluster | None = None
        self.older_stack = run.stack.enter_context(ExitStack())
        self.leaders: dict[int, int] = {}

    def after_import(self) -> None:
        """Does not wait for compactions, as a user would not. Even if not asked for, it warms up the other parts."""
        counts, begun, cpu = stored.Counts(self.cluster), time.monotonic(), self.cluster.cpu_seconds()
        for query in self.queries:
            name = f"{query.name}: first after the import"
            with self.run.surviving(name):
                figures = self.ask(query, 0)
                print(f"{name}: {figures['time, ms']:,.1f}", file=sys.stderr)
                if "import" in self.parts:
                    self.run.series.append(Series(name, CURRENT, f"{query.name}: DuckDB", [figures]))
        if stored.is_on(self.cluster):
            figures = {"until all replicas have stored, s": stored.wait(self.run, self.cluster, stored.FLUSH_S) - begun}
            counts.sample()
            figures["CPU of the builds, s"] = counts.increase(stored.BUILD_SECONDS)
            figures["of the nodes, s"] = self.cluster.cpu_seconds() - cpu
            self.run.series.append(Series("columns: after the import", rounds=[self.disk() | figures | counts.work()]))

    def disk(self) -> Figures:
        return {"disk, bytes per row and replica": self.cluster.metric(stored.DISK_BYTES) / self.data.count / REPLICAS}

    def quiet_variants(self) -> Iterator[Variant]:
        for query in self.queries:
            base = f"{query.name}: DuckDB"
            if "repeated" in self.parts:
                yield Variant(f"{query.name}: repeated", partial(self.ask, query, QUIET_TURN_S), base)
            if set(self.parts) - {"updates", "budget"}:
                yield Variant(base, partial(self.duck.measure, query, QUIET_TURN_S))
            for name, session in self.postgres.items():
                if "repeated" in self.parts or (name == postgres.JSONB and query.name in queries.OFFICIAL):
                    yield Variant(f"{query.name}: {name}", partial(session.measure, query, QUIET_TURN_S), base)

    def load_baseline(self) -> None:
        started = self.run.new_cluster(self.run.binaries[BASELINE], "--redis", ranges=None, env=stored.NO_KEPT_TOTALS)
        older = self.older_stack.enter_context(started)
        self.data.import_into(older)
        for query in self.queries:
            isotherm.measure(older, self.data.count, query, 0)
        stored.wait(self.run, older, stored.FLUSH_S)
        self.older = older

    def baseline_variants(self) -> Iterator[Variant]:
        if self.older and "repeated" in self.parts:
            for query in self.queries:
                turn = partial(isotherm.measure, self.older, self.data.count, query, QUIET_TURN_S)
                yield Variant(f"{query.name}: repeated", turn, f"{query.name}: DuckDB")

    def quiet(self) -> None:
        self.run.take_turns({CURRENT: self.quiet_variants(), BASELINE: self.baseline_variants()}, self.rounds)

    def stop_scheduler(self) -> None:
        self.cluster.schedule(False)
        self.leaders = self.leaders or cold.leaders(self.cluster)

    def resume_scheduler(self) -> None:
        """Restores the leaders and their cached columns, if an earlier part has changed them."""
        if self.leaders:
            cold.lead(self.cluster, self.leaders)
            for query in self.queries:
                self.ask(query, QUIET_TURN_S)
            self.cluster.schedule(True)

    def beside_updates(self) -> None:
        self.resume_scheduler()
        updates = Updates(self.cluster, self.data, self.rate)
        variants = [Variant(ALONE, lambda: updates.beside(partial(time.sleep, self.seconds))[1])]
        for query in self.queries:
            base, turn = f"{query.name}: DuckDB again", partial(self.ask, query, self.seconds, updates)
            variants.append(Variant(f"{query.name}: beside updates", turn, base))
            variants.append(Variant(base, partial(self.duck.measure, query, QUIET_TURN_S)))
        self.run.take_turns({CURRENT: variants}, self.rounds)
        # A row has one ratio, so the writers of these turns get rows of their own.
        for series in [series for series in self.run.series if series.variant.endswith(": beside updates")]:
            rounds = [{name: figures.pop(name) for name in (P99, RATE, COST)} for figures in series.rounds]
            self.run.series.append(Series(f"updates: beside {series.variant.split(':')[0]}", CURRENT, ALONE, rounds))

    def base(self, row: str) -> str:
        """The reference of a first query."""
        return row.split(":")[0] + (f": first after a restart{OLDER}" if self.older and self.faults else ": DuckDB")

    def fault_variants(self, of: cold.Cold, faults: Sequence[str], suffix: str = "") -> list[Variant]:
        return [stages.variant(query.name, partial(of.after_faults, query, faults, suffix)) for query in self.official]

    def after_faults(self) -> None:
        self.stop_scheduler()
        variants = {CURRENT: self.fault_variants(self.cold, self.faults)}
        if self.older:
            self.older.schedule(False)
            variants[BASELINE] = self.fault_variants(cold.Cold(self.run, self.older, self.data.count), ["restart"], OLDER)
        stages.take_turns(self.run, variants, self.restarts, self.base)

    def beyond_budget(self) -> None:
        self.stop_scheduler()
        self.cluster.env[stored.MEMORY_BUDGET] = str(self.data.count * BUDGET_BYTES_PER_ROW)
        try:
            self.cold.restart()
            variants = []
            for query in self.official:
                base, turn = f"{query.name}: scan", partial(self.ask, query, QUIET_TURN_S)
                turn()
                variants.append(Variant(f"{query.name}: ten times the budget", turn, base))
                variants.append(Variant(base, partial(turn, flags=["--no-index"])))
            self.run.take_turns({CURRENT: variants}, self.rounds)
        finally:
            del self.cluster.env[stored.MEMORY_BUDGET]
            self.cold.restart()

    def patched(self) -> None:
        self.stop_scheduler()
        counts = stored.Counts(self.cluster)
        self.data.update(self.cluster, self.data.count // UPDATED_PART)
        if stored.is_on(self.cluster):
            # Merges would also begin in this time, so their count shows whether the updates stay patches.
            time.sleep(stored.FLUSH_S)
            counts.sample()
            self.run.series.append(Series("columns: with patches", rounds=[self.disk() | counts.work()]))
        variants = self.fault_variants(self.cold, self.faults or cold.FAULTS, " with patches")
        stages.take_turns(self.run, {CURRENT: variants}, self.restarts, self.base)

    def uncached(self) -> None:
        self.stop_scheduler()
        variants = [
            Variant(f"{query.name}: first without the page cache", partial(self.cold.uncached, query), self.base(query.name))
            for query in self.official
        ]
        self.run.take_turns({CURRENT: variants}, self.restarts)
        cold.fill_page_cache(self.cluster)

    def steps(self) -> Iterator[Callable[[], None]]:
        if BASELINE in self.run.binaries and (self.faults or "repeated" in self.parts):
            yield self.load_baseline
        yield self.quiet
        if self.faults:
            yield self.after_faults
        # The baseline's cluster would take CPU time from the other parts.
        self.older_stack.close()
        # The parts that leave patches run last.
        rest = {"budget": self.beyond_budget, "uncached": self.uncached, "updates": self.beside_updates, "patched": self.patched}
        yield from (step for part, step in rest.items() if part in self.parts)


def measure(run: Run) -> None:
    require(isotherm.has_sql(run.binaries[CURRENT]), "BIN has no SQL: `make dist` builds a newer one")
    run.keeps_going = True
    comparison = Comparison(run)
    comparison.after_import()
    for step in comparison.steps():
        started = time.monotonic()
        with run.surviving(step.__name__):
            step()
        run.series.sort(key=lambda series: [*queries.NAMES, "updates", "columns"].index(series.variant.split(":")[0]))
        print(f"{step.__name__} took {time.monotonic() - started:.0f} s\n{pages.so_far(run.series)}", file=sys.stderr)
    with run.surviving("the list of ranges"):
        run.note(f"Rows: {comparison.data.count:,}. Ranges at the end: {len(comparison.cluster.run('range', 'list'))}.")
