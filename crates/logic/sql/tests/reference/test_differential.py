"""Random queries give the rows that DuckDB gives, however the tables are laid out."""

import hashlib
import os
import shlex
import sys
import unittest
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

import layouts
from comparison import difference
from event_fields import Fields
from event_queries import event_query
from events import DAMAGED, EVENT_TABLES, EVENTS, TYPES, US_DATE, Events
from local import Answer, DataError, Refused, Shell, new_cluster
from oracle import Oracle, Unanswered
from queries import Query, query
from staged_queries import staged_query
from tables import DENSE, JOINED, TABLES
from terms import Term, for_duckdb, for_isotherm

FIRST = int(os.environ.get("ISOTHERM_SQL_FROM", "1"))
COUNT = int(os.environ.get("ISOTHERM_SQL_QUERIES", "100"))
FAILURES_SHOWN = 20
# A run is worth little unless these shares of its queries do what their names say. Fewer queries vary too much.
LEAST_SHARES = {
    "return a value": 0.7,
    "return different rows": 0.45,
    "have stages and return rows": 0.3,
    "read several ranges": 0.6,
    "use an index": 0.0075,
    "are about events and agree": 0.1,
}
LEAST_QUERIES = 100
# Of all queries, and of the rows that queries read from the large tables.
MOST_REFUSED, LEAST_CACHED = 0.2, 0.6


def generator(seed: int) -> Callable[[int], Query]:
    return query if seed % 4 == 1 else event_query if seed % 4 == 0 else staged_query


def digest(answer: Answer) -> bytes:
    return hashlib.sha256(repr((answer.columns, answer.rows, answer.warnings)).encode()).digest()


def plain_total(table: Events) -> Query:
    """The query of the negative controls."""
    fields = Fields(table, "")
    text = f"SELECT sum({fields.value('amount')}) FROM {table.name}"
    return Query(0, for_isotherm(text), for_duckdb(text), [Term("sum")], table, True, frozenset(fields.fitting))


class Run:
    """The first answer to a query has to be that of DuckDB, or an error that fits. Later ones have to repeat it, without any tolerance."""

    def __init__(self, oracle: Oracle) -> None:
        self.oracle = oracle
        self.first: dict[int, bytes | str] = {}
        self.rows_read: dict[int, int] = {}
        self.failures: dict[int, str] = {}
        self.refused: dict[int, DataError] = {}
        self.facts = set[tuple[int, str]]()

    def check_all(self, shell: Shell, queries: list[Query], layout: str) -> float:
        """Returns the share of the rows that came from cached columns."""
        names = ["isotherm_column_rows_total", "isotherm_scanned_rows_total"]
        before = {name: shell.cluster.metric(name) for name in names}
        for one in queries:
            self.check(shell, one, layout)
        cached, read = (shell.cluster.metric(name) - before[name] for name in names)
        return cached / max(read, 1)

    def check(self, shell: Shell, query: Query, layout: str) -> None:
        if query.seed in self.failures:
            return
        try:
            answer = shell.ask(query.isotherm)
            problem = self.problem(query, answer)
            if not problem:
                self.observe(query, answer)
        except Refused as error:
            problem = self.unfitting(query, error)
        except Unanswered as error:
            problem = f"DuckDB fails with {error}"
        if problem:
            lines = [f"seed {query.seed}, {layout}: {problem}", f"query: {query.isotherm}"]
            lines += [f"in DuckDB: {query.duckdb}"] if query.duckdb != query.isotherm else []
            lines = [line if COUNT == 1 or len(line) < 1000 else f"{line[:700]} … {line[-300:]}" for line in lines]
            binary = shlex.quote(str(shell.cluster.binary))
            lines.append(f"repeat: make test-sql TEST=random FROM={query.seed} QUERIES=1 BIN={binary}")
            self.failures.setdefault(query.seed, "\n  ".join(lines))

    def unfitting(self, query: Query, error: Refused) -> str | None:
        if not error.kind or error.kind not in query.fitting:
            return f"neither the query nor its fields give a reason for {error}"
        self.refused[query.seed] = error.kind
        if self.first.setdefault(query.seed, str(error)) != str(error):
            return f"the rows of one range give {self.first[query.seed]!r}, and these {error}"
        return None

    def problem(self, query: Query, answer: Answer) -> str | None:
        if query.seed not in self.first:
            self.first[query.seed] = digest(answer)
            return self.against_duckdb(query, answer)
        if digest(answer) != self.first[query.seed]:
            return self.against_duckdb(query, answer) or "the rows of one range give other spellings, warnings or errors"
        return None

    def against_duckdb(self, query: Query, answer: Answer) -> str | None:
        return difference(answer.rows, self.oracle.ask(query.duckdb), query.columns)

    def observe(self, query: Query, answer: Answer) -> None:
        facts = {
            "have the same text in DuckDB": query.isotherm == query.duckdb,
            "return a value": any(map(any, answer.rows)),
            "return different rows": any(row != answer.rows[0] for row in answer.rows),
            "are about events and agree": query.table in EVENT_TABLES,
            "have stages and return rows": generator(query.seed) is staged_query and bool(answer.rows),
            "read several ranges": answer.ranges > 1,
            "use an index": query.reads_all
            and answer.rows_read < self.rows_read.setdefault(query.seed, answer.rows_read),
        }
        self.facts |= {(query.seed, fact) for fact, holds in facts.items() if holds}


class Differential(unittest.TestCase):
    def test_random_queries_agree_with_duckdb_in_every_layout(self) -> None:
        self.assertGreater(COUNT, 0, "QUERIES is a number from 1 on")
        queries = [generator(seed)(seed) for seed in range(FIRST, FIRST + COUNT)]
        run = Run(Oracle([*TABLES, *JOINED, *EVENT_TABLES]))
        self.spellings_mean_the_typed_values(run.oracle)
        with new_cluster() as cluster, closing(Shell(cluster)) as shell, closing(Shell(cluster, "--no-index")) as scans:
            layouts.in_one_range(cluster)
            self.assertEqual(run.check_all(scans, queries, "from rows"), 0, "--no-index has read columns")
            layouts.with_columns(cluster)
            cached = run.check_all(shell, [one for one in queries if one.table in layouts.CACHED], "from columns")
            layouts.in_many_ranges(cluster)
            run.check_all(shell, queries, "in many ranges")
            layouts.with_indexes(cluster)
            whole = [one for one in queries if one.reads_all or generator(one.seed) is staged_query]
            run.check_all(shell, [one for one in whole if one.table in TABLES], "with indexes")
            counts = Counter(fact for _, fact in run.facts)
            refused, kinds = len(run.refused) / COUNT, Counter(kind.name for kind in run.refused.values())
            report = [
                f"\nof {COUNT} queries, " + ", ".join(f"{n} {fact}" for fact, n in counts.most_common()),
                f"{refused:.1%} end with a fitting error (at most {MOST_REFUSED:.0%}): {dict(kinds)}",
                f"{cached:.1%} of the rows of cached tables came from columns (at least {LEAST_CACHED:.0%})",
            ]
            print(*report, sep="\n", file=sys.stderr)
            if run.failures:
                shown = list(run.failures.values())[:FAILURES_SHOWN]
                self.fail(
                    "\n\n".join([f"{len(run.failures)} queries fail, with the seeds {list(run.failures)}", *shown])
                )
            if COUNT >= LEAST_QUERIES:
                for fact, share in LEAST_SHARES.items():
                    self.assertGreaterEqual(counts[fact], share * COUNT, f"too few queries {fact}")
                self.assertLessEqual(refused, MOST_REFUSED, "too many queries are refused")
                self.assertGreaterEqual(cached, LEAST_CACHED, "too few rows came from columns")
            # The negative controls share the cluster, which takes longer to fill than to query.
            self.notices_wrong_errors(Run(run.oracle), shell)
            self.notices_wrong_cents(Run(run.oracle), shell)

    def spellings_mean_the_typed_values(self, oracle: Oracle) -> None:
        """DuckDB's parsers check the generator of events."""
        for name, typed in TYPES.items():
            text = f"nullif({name}_text, '')"
            special = {"TIMESTAMP": f"{text}::TIMESTAMPTZ", "DATE": f"strptime({text}, {US_DATE})"}
            parsed = f"{name}_text" if typed == "TEXT" else f"{special.get(typed, text)}::{typed}"
            self.assertEqual(oracle.ask(f"SELECT {text} FROM events WHERE {parsed} IS DISTINCT FROM {name}"), [], name)

    def notices_wrong_errors(self, run: Run, shell: Shell) -> None:
        one = plain_total(DAMAGED)
        with self.assertRaises(Refused) as caught:
            shell.ask(one.isotherm)
        self.assertIsNone(run.unfitting(one, caught.exception))
        self.assertIsNotNone(run.unfitting(replace(one, fitting=frozenset([DataError.ORDER])), caught.exception))
        self.assertIsNotNone(run.unfitting(one, Refused(f"another row {DataError.BROKEN.value}")))

    def notices_wrong_cents(self, run: Run, shell: Shell) -> None:
        for table, field in ((DENSE, "price"), (EVENTS, "amount")):
            run.oracle.ask(f"UPDATE {table.name} SET {field} = {field} + 0.01 WHERE _key = '{table.keys[100]}'")
        prices = (one for one in map(query, range(1, 600)) if "price" in one.isotherm.rpartition(" FROM dense")[0])
        for queries in (prices, [plain_total(EVENTS)]):
            self.assertTrue(any(self.differs(run, shell, one) for one in queries), "the comparison cannot fail")

    def differs(self, run: Run, shell: Shell, one: Query) -> bool:
        try:
            return bool(run.against_duckdb(one, shell.ask(one.isotherm)))
        except Refused:
            return False
