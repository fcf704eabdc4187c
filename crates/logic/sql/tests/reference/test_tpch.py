"""TPC-H queries 1 and 6 at scale factor 0.01, against the definition of their results in exact arithmetic."""

import csv
import sys
import threading
import unittest
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from decimal import ROUND_HALF_UP, Decimal, localcontext
from pathlib import Path

from harness.cluster import Cluster, kill
from harness.process import output, wait_until
from local import Shell, Value, new_cluster, spread_leaders
from oracle import Oracle

QUERIES = {name: (Path(__file__).parents[1] / f"tpch/{name}.sql").read_text() for name in ("q1", "q6")}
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


class Tpch(unittest.TestCase):
    def test_results_stay_exact_while_ranges_split_and_a_node_is_killed(self) -> None:
        with new_cluster() as cluster:
            generator, file = (Path(sys.executable).with_name("tpchgen-cli"), cluster.dir / "lineitem.csv")
            output(generator, "csv", "--scale-factor", "0.01", "--tables", "lineitem", "--output-dir", cluster.dir)
            expected = exact_results(file)
            self.duckdb_confirms(file, expected)
            cluster.run(
                "import", file, "--record", "--prefix", "lineitem/", "--key-template", "{l_orderkey}/{l_linenumber}"
            )
            self.query_during_faults(cluster, expected)

    def duckdb_confirms(self, file: Path, expected: dict[str, Result]) -> None:
        oracle, types = Oracle(), dict.fromkeys(NUMBERS, "DECIMAL(19, 2)")
        oracle.ask(f"CREATE TABLE lineitem AS FROM read_csv('{file}', types = {types})")
        for name, text in QUERIES.items():
            # DuckDB refuses the precision of an interval. Its means, which follow the sums, are doubles.
            rows = oracle.ask(text.replace("day (3)", "day"))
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
