"""Queries derived from TPC-H at scale factor 0.01, against DuckDB, and 1 and 6 also against exact arithmetic."""

import csv
import sys
import threading
import unittest
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from decimal import ROUND_HALF_UP, Decimal, localcontext
from pathlib import Path

from comparison import difference
from expressions import QUOTIENT_TOLERANCE
from harness.cluster import Cluster, kill
from harness.process import output, wait_until
from harness.stored import NO_KEPT_TOTALS
from local import Refused, Shell, Value, new_cluster, spread_leaders
from oracle import Oracle
from terms import Term

ALL_QUERIES = {f"q{n}": (Path(__file__).parents[1] / f"tpch/q{n}.sql").read_text() for n in range(1, 23)}
QUERIES = {name: ALL_QUERIES[name] for name in ("q1", "q6")}
# At this scale, the market share of Brazil is zero.
ALL_QUERIES["q8 for Peru"] = ALL_QUERIES["q8"].replace("BRAZIL", "PERU")
CORRELATED = ["q2", "q4", "q17", "q20", "q21", "q22"]
KEYS = {
    "lineitem": "{l_orderkey}/{l_linenumber}",
    "orders": "{o_orderkey}",
    "partsupp": "{ps_partkey}/{ps_suppkey}",
    "part": "{p_partkey}",
    "customer": "{c_custkey}",
    "supplier": "{s_suppkey}",
    "nation": "{n_nationkey}",
    "region": "{r_regionkey}",
}
NUMBERS = ["l_quantity", "l_extendedprice", "l_discount", "l_tax"]
ROWS = 60_175
Result = list[list[Value]]


def mean(total: Decimal, count: Decimal) -> Decimal:
    """With 18 places, and at least 18 significant digits."""
    with localcontext(prec=80):
        exact = total / count
        return exact.quantize(Decimal(1).scaleb(min(-18, exact.adjusted() - 17)), ROUND_HALF_UP)


def exact_results(file: Path) -> dict[str, Result]:
    groups, revenue = (defaultdict[tuple[str, str], list[list[Decimal]]](list), Decimal(0))
    with file.open(newline="") as lines:
        for row in csv.DictReader(lines):
            quantity, price, discount, tax = (Decimal(row[name]) for name in NUMBERS)
            if row["l_shipdate"] <= "1998-09-02":
                net = price * (1 - discount)
                groups[row["l_returnflag"], row["l_linestatus"]].append(
                    [quantity, price, net, net * (1 + tax), discount]
                )
            if row["l_shipdate"].startswith("1994") and 5 <= discount * 100 <= 7 and quantity < 24:
                revenue += price * discount
    report: Result = []
    for group, rows in sorted(groups.items()):
        quantity, price, net, charge, discount = (sum(column, Decimal(0)) for column in zip(*rows, strict=True))
        count = Decimal(len(rows))
        means = [mean(total, count) for total in (quantity, price, discount)]
        report.append([*group, quantity, price, net, charge, *means, count])
    return {"q1": report, "q6": [[revenue]]}


def generate(folder: Path) -> Oracle:
    """Writes a CSV file for each table, and loads it into DuckDB with decimals in the place of doubles."""
    output(Path(sys.executable).with_name("tpchgen-cli"), "csv", "--scale-factor", "0.01", "--output-dir", folder)
    oracle = Oracle()
    for table in KEYS:
        file = folder / f"{table}.csv"
        columns = oracle.ask(f"DESCRIBE FROM read_csv('{file}')")
        types = {name: "DECIMAL(19, 2)" if guessed == "DOUBLE" else guessed for name, guessed, *_ in columns}
        oracle.ask(f"CREATE TABLE {table} AS FROM read_csv('{file}', types = {types})")
    return oracle


def in_duckdb(oracle: Oracle, name: str) -> list[tuple[object, ...]]:
    """It refuses the precision of an interval."""
    return oracle.ask(ALL_QUERIES[name].replace("day (3)", "day"))


class Tpch(unittest.TestCase):
    def test_results_equal_those_of_duckdb_and_stay_exact_during_faults(self) -> None:
        """The parts share the cluster, which takes longer to fill than to query."""
        # The faults should meet scans, which a kept total would replace.
        with new_cluster(env=NO_KEPT_TOTALS) as cluster, closing(Shell(cluster)) as shell:
            oracle = generate(cluster.dir)
            expected = exact_results(cluster.dir / "lineitem.csv")
            self.duckdb_confirms(oracle, expected)
            for table, key in KEYS.items():
                file = cluster.dir / f"{table}.csv"
                cluster.run("import", file, "--record", "--prefix", f"{table}/", "--key-template", key)
            self.query_during_faults(cluster, expected)
            for name in ALL_QUERIES:
                with self.subTest(name):
                    self.equals_duckdb_or_is_correlated(shell, oracle, name)

    def equals_duckdb_or_is_correlated(self, shell: Shell, oracle: Oracle, name: str) -> None:
        if name in CORRELATED:
            self.assertRaisesRegex(Refused, "correlated subquery", shell.ask, ALL_QUERIES[name])
            return
        answer, expected = shell.ask(ALL_QUERIES[name]), in_duckdb(oracle, name)
        self.assertTrue(any(map(any, expected)), "the result has only nulls and zeros")
        # The tolerance only applies to DuckDB's doubles, which are its quotients and means.
        columns = [Term("", tolerance=QUOTIENT_TOLERANCE)] * len(expected[0])
        self.assertIsNone(difference(answer.rows, expected, columns))
        self.assertEqual(answer.warnings, [])

    def duckdb_confirms(self, oracle: Oracle, expected: dict[str, Result]) -> None:
        for name in QUERIES:
            # Its means, which follow the sums, are doubles.
            rows = in_duckdb(oracle, name)
            self.assertEqual([[*row[:6], row[-1]] for row in rows], [[*row[:6], row[-1]] for row in expected[name]])

    def query_during_faults(self, cluster: Cluster, expected: dict[str, Result]) -> None:
        """Both queries run without a pause, so the faults meet them in the middle. None may fail."""
        ranges: dict[str, list[int]] = {name: [] for name in QUERIES}
        done = threading.Event()

        def repeat(name: str) -> None:
            with closing(Shell(cluster)) as shell:
                while not done.is_set():
                    answer = shell.ask(QUERIES[name])
                    self.assertEqual((answer.rows, answer.warnings), (expected[name], []), name)
                    self.assertGreaterEqual(answer.rows_read, ROWS)
                    ranges[name].append(answer.ranges)

        def wait_for_answers(more: int) -> None:
            wanted = {name: len(seen) + more for name, seen in ranges.items()}

            def have_come() -> bool:
                for reader in readers:
                    if reader.done():
                        reader.result()
                return all(len(ranges[name]) >= count for name, count in wanted.items())

            wait_until("both queries are answered", have_come, 60)

        def split(*bounds: int) -> None:
            for bound in bounds:
                cluster.run("range", "split", f"lineitem/{bound}")
                wait_for_answers(1)

        with ThreadPoolExecutor() as pool:
            readers = [pool.submit(repeat, name) for name in QUERIES]
            try:
                wait_for_answers(1)
                split(4, 2, 5, 3)
                spread_leaders(cluster, ["lineitem/1", "lineitem/2", "lineitem/3"])
                wait_for_answers(1)
                kill(cluster.nodes()[0])
                wait_for_answers(2)
                split(15, 35, 55)
                wait_for_answers(1)
            finally:
                done.set()
            for reader in readers:
                reader.result()
        for name, seen in ranges.items():
            self.assertEqual((seen[0], seen[-1]), (1, 8), f"the ranges that answered {name}")
        print(f"\n{sum(map(len, ranges.values()))} exact answers", file=sys.stderr)
