"""Random queries give the rows that DuckDB gives, however the tables are laid out."""

import hashlib
import os
import shlex
import sys
import unittest
from collections import Counter
from contextlib import closing

import layouts
from comparison import difference
from local import Answer, Refused, Shell, new_cluster
from oracle import Oracle, Unanswered
from queries import Query, query
from tables import DENSE, TABLES

FIRST = int(os.environ.get("ISOTHERM_SQL_FROM", "1"))
COUNT = int(os.environ.get("ISOTHERM_SQL_QUERIES", "200"))
FAILURES_SHOWN = 20
# A run is worth little unless these shares of its queries do what their names say. Fewer queries vary too much.
LEAST_SHARES = {
    "return a value": 0.7,
    "return different rows": 0.45,
    "report invalid values": 0.01,
    "read several ranges": 0.6,
    "use an index": 0.03,
}
LEAST_QUERIES = 200


def digest(answer: Answer) -> bytes:
    return hashlib.sha256(repr((answer.columns, answer.rows)).encode()).digest()


class Run:
    """The first answer to a query has to be that of DuckDB. Later ones have to repeat it, without any tolerance."""

    def __init__(self, shell: Shell, oracle: Oracle) -> None:
        self.shell, self.oracle = shell, oracle
        self.first: dict[int, tuple[bytes, int]] = {}
        self.rows_read: dict[int, int] = {}
        self.failures: dict[int, str] = {}
        self.facts = set[tuple[int, str]]()

    def check(self, query: Query, layout: str) -> None:
        try:
            answer = self.shell.ask(query.isotherm)
            self.observe(query, answer)
            problem = self.problem(query, answer)
        except Refused as error:
            problem = f"Isotherm fails with {error}"
        except Unanswered as error:
            problem = f"DuckDB fails with {error}"
        if problem:
            lines = [f"seed {query.seed}, {layout}: {problem}", f"query: {query.isotherm}"]
            lines += [f"in DuckDB: {query.duckdb}"] if query.duckdb != query.isotherm else []
            binary = shlex.quote(str(self.shell.cluster.binary))
            lines.append(f"repeat: make test-sql TEST=random FROM={query.seed} QUERIES=1 BIN={binary}")
            self.failures.setdefault(query.seed, "\n  ".join(lines))

    def problem(self, query: Query, answer: Answer) -> str | None:
        is_first, rows = query.seed not in self.first, digest(answer)
        first_rows, first_invalid = self.first.setdefault(query.seed, (rows, answer.invalid_values))
        if is_first or rows != first_rows:
            found = difference(answer.rows, self.oracle.ask(query.duckdb), query.columns)
            return found or (None if is_first else "names or digits differ from those in one range")
        if answer.invalid_values != first_invalid:
            return f"{answer.invalid_values} invalid values are reported, but {first_invalid} in one range"
        return None

    def observe(self, query: Query, answer: Answer) -> None:
        facts = {
            "have the same text in DuckDB": query.isotherm == query.duckdb,
            "return a value": any(map(any, answer.rows)),
            "return different rows": any(row != answer.rows[0] for row in answer.rows),
            "report invalid values": answer.invalid_values > 0,
            "read several ranges": answer.ranges > 1,
            "use an index": query.reads_all
            and answer.rows_read < self.rows_read.setdefault(query.seed, answer.rows_read),
        }
        self.facts |= {(query.seed, fact) for fact, holds in facts.items() if holds}


class Differential(unittest.TestCase):
    def test_random_queries_agree_with_duckdb_in_every_layout(self) -> None:
        self.assertGreater(COUNT, 0, "QUERIES is a number from 1 on")
        queries = [query(seed) for seed in range(FIRST, FIRST + COUNT)]
        with new_cluster() as cluster, closing(Shell(cluster)) as shell:
            run = Run(shell, Oracle(TABLES))
            for lay_out in (layouts.in_one_range, layouts.in_many_ranges, layouts.with_indexes):
                lay_out(cluster)
                for one in queries:
                    run.check(one, lay_out.__name__.replace("_", " "))
            counts = Counter(fact for _, fact in run.facts)
            print(
                f"\nof {COUNT} queries,", ", ".join(f"{n} {fact}" for fact, n in counts.most_common()), file=sys.stderr
            )
            if run.failures:
                shown = list(run.failures.values())[:FAILURES_SHOWN]
                self.fail(
                    "\n\n".join([f"{len(run.failures)} queries fail, with the seeds {list(run.failures)}", *shown])
                )
            if COUNT >= LEAST_QUERIES:
                for fact, share in LEAST_SHARES.items():
                    self.assertGreaterEqual(counts[fact], share * COUNT, f"too few queries {fact}")
            self.notices_one_wrong_cent(Run(shell, run.oracle))

    def notices_one_wrong_cent(self, run: Run) -> None:
        """The negative control. It shares the cluster, which takes longer to fill than to query."""
        run.oracle.ask(f"UPDATE dense SET price = price + 0.01 WHERE _key = '{DENSE.keys[100]}'")
        for one in map(query, range(1, 600)):
            if "price" in one.isotherm.rpartition(" FROM dense")[0]:
                run.check(one, "with a wrong cent")
        noticed = sum("Isotherm has" in failure for failure in run.failures.values())
        print(f"{noticed} queries notice a wrong cent in one row", file=sys.stderr)
        self.assertGreater(noticed, 0, "the comparison cannot fail")
