"""The generator of statements in stages covers what it should, and asks only what has one answer."""

import re
import unittest

from oracle import Oracle
from sources import TABLE_WEIGHTS
from staged_queries import staged_query

FUNCTIONS = """arg_max arg_min greatest least time_bucket date_bin percentile_cont percentile_disc quantile_cont
    quantile_disc date_diff strftime to_char trim timezone row_number rank dense_rank ntile lag lead first_value
    last_value nth_value"""
ALIAS, LEFT, LARGE = r" (AS )?t\d+", "LEFT (OUTER )?JOIN", "(usage|large)"
CONSTRUCTS = {
    **{name: rf"\b{name}\(" for name in FUNCTIONS.split()},
    **{f"{name} of distinct values": rf"{name}\(DISTINCT" for name in ("sum", "avg", "min", "count")},
    **{f"a frame of {unit}": rf"{unit} BETWEEN \d" for unit in ("ROWS", "RANGE", "GROUPS")},
    **{word: word for word in ("DISTINCT ON", "VALUES", "CROSS JOIN", "USING", "EXISTS", "QUALIFY", "WINDOW")},
    "another name of a type": r"AS INT\d",
    "the seconds between times": r"epoch FROM \S*seen - ",
    "a comparison with an interval": r"[<>=] INTERVAL",
    "a constant zone": "AT TIME ZONE '",
    "a joined zone": r"AT TIME ZONE t\d+\.tz",
    "a query of WITH that is read twice": rf"\b(q\d+){ALIAS}.* \1{ALIAS}",
    "WITH in a subquery": r"\(WITH",
    "a union under an aggregate": rf"FROM \(SELECT.* UNION ALL .*\){ALIAS} GROUP BY",
    "a union without duplicates": "UNION SELECT",
    "a scalar subquery": r"[<>=] \(SELECT",
    "IN": r"(?<!NOT) IN \(SELECT",
    "NOT IN over a field with nulls": r"NOT IN \(SELECT (t\d+\.)?(qty|region) ",
    "a series of numbers": r"generate_series\(\d",
    "a series of times": r"generate_series\(TIMESTAMP",
    "a large table before LEFT JOIN": f"{LARGE}{ALIAS} {LEFT}",
    "a large table after LEFT JOIN": f"{LEFT} {LARGE}",
    "an empty table before a join": f'vacant/2099"{ALIAS} [A-Z ]*JOIN',
    "an empty table after LEFT JOIN": f'{LEFT} "vacant',
    "a join with groups": rf"GROUP BY [^()]*\){ALIAS} ON",
    "a chain of joins": "JOIN [^()]* JOIN [^()]* JOIN",
    "a join by a comma": rf"{ALIAS}, \w+{ALIAS} WHERE",
    "a join without an equality": r" ON \S+ [<>] ",
    "a frame of time": "RANGE BETWEEN INTERVAL",
    "a running total": r"sum\([^()]*\) OVER \([^()]*ORDER BY",
    "a window over groups": r"\((sum|count)\([^()]*\)\) OVER",
}


class StagedQueries(unittest.TestCase):
    def test_every_construct_occurs(self) -> None:
        texts = [staged_query(seed).isotherm for seed in range(600)]
        missing = [name for name, pattern in CONSTRUCTS.items() if not any(re.search(pattern, text) for text in texts)]
        self.assertEqual(missing, [])

    def test_most_results_have_rows_and_none_depends_on_the_stored_order(self) -> None:
        oracle, queries = (Oracle(list(TABLE_WEIGHTS)), [staged_query(seed) for seed in range(50)])
        exact = [one.duckdb for one in queries if not any(column.tolerance for column in one.columns)]
        results = {text: oracle.ask(text) for text in exact}
        self.assertGreater(sum(map(bool, results.values())), 0.6 * len(results))
        for table in TABLE_WEIGHTS:
            oracle.ask(f'CREATE OR REPLACE TABLE "{table.name}" AS FROM "{table.name}" ORDER BY _key DESC')
        for text, rows in results.items():
            self.assertEqual(oracle.ask(text), rows, text)
