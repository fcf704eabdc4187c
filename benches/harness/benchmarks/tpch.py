"""SQL over TPC-H's `lineitem`, against DuckDB and PostgreSQL.

A default cluster has the rows as JSON records, without an index. The peers have one copy of them and no writers, and
DuckDB has no network. Ratios are of times: lower is faster. The first queries after the import have one round, and run in
the order of the table. They use the columns that the import has cached, so only the first queries after a restart scan
the rows. A restart leaves the files in the page cache; the peers are not restarted. The same rounds of DuckDB are the base
of the first and of the repeated queries. The [method](README.md#sql) has the details. These figures are derived from
TPC-H, and are not comparable to published TPC-H results.
"""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial

from harness import pages, peers
from harness.cluster import Cluster
from harness.process import require
from harness.results import BASELINE, CURRENT, Series
from harness.run import Run, Variant
from harness.sql import duck, isotherm, lineitem, postgres, queries
from harness.sql.updates import COST, P99, RATE, Updates

PARTS = ("import", "repeated", "updates", "restart")
QUIET_TURN_S = 0.5
ALONE = "updates: alone"


class Comparison:
    """The loaded systems, and the parts that measure them."""

    def __init__(self, run: Run) -> None:
        self.run, self.parts = run, run.choices("BENCH_PARTS", PARTS)
        self.rounds = run.count("BENCH_ROUNDS", 3 if run.text("QUICK", "") else 5)
        self.restarts = run.count("BENCH_RESTARTS", min(self.rounds, 3))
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
        self.cluster = run.cluster(run.binaries[CURRENT], "--redis", ranges=None)
        self.data.import_into(self.cluster)
        self.ask = partial(isotherm.measure, self.cluster, self.data.count)

    def after_import(self) -> None:
        """Does not wait for compactions, as a user would not. Even if not asked for, it warms up the other parts."""
        for query in self.queries:
            name = f"{query.name}: first after the import"
            with self.run.surviving(name):
                figures = self.ask(query, 0)
                print(f"{name}: {figures['time, ms']:,.1f}", file=sys.stderr)
                if "import" in self.parts:
                    self.run.series.append(Series(name, CURRENT, f"{query.name}: DuckDB", [figures]))

    def quiet_variants(self) -> Iterator[Variant]:
        for query in self.queries:
            base = f"{query.name}: DuckDB"
            if "repeated" in self.parts:
                yield Variant(f"{query.name}: repeated", partial(self.ask, query, QUIET_TURN_S), base)
            if {"import", "repeated", "restart"} & set(self.parts):
                yield Variant(base, partial(self.duck.measure, query, QUIET_TURN_S))
            for name, session in self.postgres.items():
                if "repeated" in self.parts or (name == postgres.JSONB and query.name in queries.OFFICIAL):
                    yield Variant(f"{query.name}: {name}", partial(session.measure, query, QUIET_TURN_S), base)

    def baseline_variants(self, cluster: Cluster) -> Iterator[Variant]:
        self.data.import_into(cluster)
        for query in self.queries:
            turn = partial(isotherm.measure, cluster, self.data.count, query, QUIET_TURN_S)
            turn()
            yield Variant(f"{query.name}: repeated", turn, f"{query.name}: DuckDB")

    def quiet(self) -> None:
        """The cluster of a baseline runs only in this step, so it takes no CPU time from the others."""
        with ExitStack() as stack:
            variants = {CURRENT: self.quiet_variants()}
            if BASELINE in self.run.binaries and "repeated" in self.parts:
                older = stack.enter_context(self.run.new_cluster(self.run.binaries[BASELINE], "--redis", ranges=None))
                variants[BASELINE] = self.baseline_variants(older)
            self.run.take_turns(variants, self.rounds)

    def beside_updates(self) -> None:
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

    def after_restarts(self) -> None:
        turn = partial(isotherm.after_restart, self.run, self.cluster, self.data.count)
        variants = [
            Variant(f"{query.name}: first after a restart", partial(turn, query), f"{query.name}: DuckDB")
            for query in self.queries
            if query.name in queries.OFFICIAL
        ]
        self.run.note(f"Rounds of the first queries after a restart: {self.restarts}.")
        self.run.take_turns({CURRENT: variants}, self.restarts)


def measure(run: Run) -> None:
    require(isotherm.has_sql(run.binaries[CURRENT]), "BIN has no SQL: `make dist` builds a newer one")
    run.keeps_going = True
    comparison = Comparison(run)
    comparison.after_import()
    steps = {"quiet": comparison.quiet, "updates": comparison.beside_updates, "restart": comparison.after_restarts}
    for name, step in steps.items():
        if name in ("quiet", *comparison.parts):
            started = time.monotonic()
            with run.surviving(name):
                step()
            run.series.sort(key=lambda series: [*queries.NAMES, "updates"].index(series.variant.split(":")[0]))
            print(f"{name} took {time.monotonic() - started:.0f} s\n{pages.so_far(run.series)}", file=sys.stderr)
    with run.surviving("the list of ranges"):
        run.note(f"Rows: {comparison.data.count:,}. Ranges at the end: {len(comparison.cluster.run('range', 'list'))}.")
