"""The checks and the figures of the benchmarks of SQL."""

import unittest
from decimal import Decimal

from harness import pages
from harness.benchmarks import events
from harness.process import Failed
from harness.results import CURRENT, Result, Series
from harness.sql import updates
from harness.sql.queries import Query, of_lineitem, table


class SqlTest(unittest.TestCase):
    def test_only_an_average_has_a_tolerance(self) -> None:
        query = of_lineitem("query 1", 0.1, [["A", Decimal("2.50"), 1 / 3]])
        third = "0." + "3" * 18
        query.check(table(f"A|2.5|{third}"))
        for bad in (f"A|2.500000000000000001|{third}", "A|2.5|0.333333333", f"B|2.5|{third}", "A|2.5", ""):
            self.assertRaisesRegex(Failed, "wrong answer", query.check, table(bad))

    def test_a_sum_of_doubles_may_be_rounded_but_not_miss_an_event(self) -> None:
        query = Query("doubles", "", [[357_000_000.0001]], tolerance=events.TOLERANCE)
        query.check(table("357000000"))
        self.assertRaisesRegex(Failed, "wrong answer", query.check, table("356999999.99"))

    def test_at_scale_one_even_duckdb_must_have_the_published_answer(self) -> None:
        of_lineitem("query 6", 1, table("123141078.2283"))
        self.assertRaisesRegex(Failed, "published", of_lineitem, "query 6", 1, table("123141078.2249"))

    def test_late_updates_count_for_the_latency_but_not_for_the_rate(self) -> None:
        times = [(-9.0, -1.0), *[(0.25, 0.5)] * 98, *[(0.5, 2.5)] * 2]
        self.assertEqual(updates.figures(times, 0, 1), {updates.P99: 2000, updates.RATE: 98})

    def test_a_single_round_is_compared_with_the_median_of_its_base(self) -> None:
        base = Series("query 1: DuckDB", rounds=[{"time, ms": ms} for ms in (1, 9, 4)])
        first = Series("query 1: first after a restart with patches", CURRENT, base.variant, [{"time, ms": 12}])
        builds = {CURRENT: {"commit": "abc", "built": "dist"}}
        machine = {"cpu": "a CPU", "cores": "2", "memory_gib": "8"}
        result = Result("tpch", "", "", {"BENCH_SCALE": "1"}, builds, machine, [], [first, base])
        self.assertIn("**0.33×** after updates and a restart (12 ms, one round)", pages.headlines({"tpch": result}))
