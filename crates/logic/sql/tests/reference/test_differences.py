"""Intended differences from DuckDB, which the random queries avoid or translate. The manual lists each of them."""

import unittest
from collections.abc import Callable, Sequence
from contextlib import closing

from local import Refused, Shell, new_cluster
from oracle import Oracle, Unanswered

STORED = {
    "t/1": '{"n":1,"word":"","zip":"007","tags":["a","b"],"due":"2024-01-31","seen":"2024-01-01T12:00:00+05:00"}',
    "t/2": '{"n":2,"word":"x","zip":"N/A","tags":["c","d"],"seen":"2024-01-01T08:00:00Z"}',
}
TYPED = """CREATE TABLE t AS FROM (VALUES
    (1, '', '007', ['a', 'b'], DATE '2024-01-31', TIMESTAMP '2024-01-01 07:00:00'),
    (2, 'x', 'N/A', ['c', 'd'], NULL, TIMESTAMP '2024-01-01 08:00:00')) v(n, word, zip, tags, due, seen)"""
REFUSED = "refused"

# What follows SELECT, the values in Isotherm, and those in DuckDB.
CASES = [
    # Numbers are exact, and have no fixed width or scale.
    ("2 / 3", "0.666666666666666667", "0.6666666666666666"),
    ("stddev(n) FROM t", "0.707106781186547524", "0.7071067811865476"),
    ("1 / 3 * 3 = 1", "False", "True"),
    ("1e-1 + 2e-1", "0.3", "0.30000000000000004"),
    ("median(n * 0.01) FROM t", "0.015", "0.01"),
    ("median(n * 100000000000000001.0) FROM t", "150000000000000001.5", "150000000000000001.0"),
    ("max(n * 2147483647) FROM t", "4294967294", REFUSED),
    ("CAST(1.23456 AS DECIMAL)", "1.23456", "1.235"),
    ("CAST(1.50 * 2 AS TEXT)", "3", "3.00"),
    ("CAST(1 AS DOUBLE)", REFUSED, "1.0"),
    # An operation that fails is null in a row, and an error in a constant.
    ("n / (n - 1) FROM t", "None, 2", "inf, 2.0"),
    ("n % (n - 1) FROM t", "None, 0", REFUSED),
    ("CAST(zip AS INTEGER) FROM t", "7, None", REFUSED),
    ("CASE WHEN zip::INTEGER > 5 THEN 1 ELSE 0 END FROM t", "1, None", REFUSED),
    ("coalesce(zip::INTEGER, 0) FROM t", "7, 0", REFUSED),
    ("1 / 0", REFUSED, "inf"),
    # Types belong to values.
    ("count(word) FROM t", "1", "2"),
    ("n FROM t WHERE word = ''", REFUSED, "1"),
    ("sum(zip) FROM t", "7", REFUSED),
    ("n <> 'N/A' FROM t", "True, True", REFUSED),
    ("n FROM t WHERE n", "", "1, 2"),
    ("TRUE = 1", "False", "True"),
    ("TRY_CAST('yes' AS BOOLEAN)", "None", "True"),
    ("TRY_CAST(' 5' AS INTEGER)", "None", "5"),
    ("median(due) FROM t", "None", "2024-01-31 00:00:00"),
    # A stored date or time is text until something converts it.
    ("n FROM t ORDER BY seen", "2, 1", "1, 2"),
    # Dates stay dates, and times are ISO 8601 in UTC.
    ("date_trunc('month', DATE '2024-01-31')", "2024-01-01", "2024-01-01 00:00:00"),
    ("count(*) FROM t WHERE zip > '2023-02-29'", REFUSED, "1"),
    ("DATE '2024-01-31' + INTERVAL '1' month", "2024-02-29", "2024-02-29 00:00:00"),
    ("count(DISTINCT coalesce(due::DATE, TIMESTAMP '2024-01-31')) FROM t", "2", "1"),
    ("DATE '2024-01-31' - INTERVAL '1' day (3)", "2024-01-30", REFUSED),
    ("TIMESTAMP '2024-01-01 12:00:00+05:00'::TEXT", "2024-01-01T07:00:00Z", "2024-01-01 12:00:00"),
    ("TRY_CAST('2024-1-5' AS DATE)", "None", "2024-01-05"),
    ("n FROM t WHERE due > '2024-1-5'", REFUSED, "1"),
    ("max(seen::TIMESTAMP) - min(seen::TIMESTAMP) FROM t", "None", "1:00:00"),
    # A letter whose capital is several letters stays.
    ("upper('ßᾳ')", "ßᾳ", "ẞᾼ"),
    # The escape character is a constant, and has no case.
    ("'a_' ILIKE 'AX_' ESCAPE 'x'", REFUSED, "True"),
    ("'a' LIKE 'a' ESCAPE NULL", REFUSED, "None"),
    # Names and paths.
    ("tags[1] FROM t", "b, d", "a, c"),
    ('"N" FROM t', REFUSED, "1, 2"),
    ("n * 0 AS n FROM t GROUP BY n", "0", "0, 0"),
]

# What follows SELECT, and the values in both systems.
ALIKE = [
    # A field is read as a time beside a time, or beside text that spells one.
    ("n FROM t WHERE seen < '2024-01-01 09:00:00'", "1, 2"),
    ("n FROM t WHERE coalesce(seen, seen) < '2024-01-01 09:00:00'", "1, 2"),
    ("count(DISTINCT coalesce(due, DATE '2024-01-31')) FROM t", "1"),
    ("min(coalesce(due, DATE '2099-01-01')) FROM t", "2024-01-31"),
    ("min(CASE WHEN n = 1 THEN due ELSE DATE '2099-01-01' END) FROM t", "2024-01-31"),
    # Only ESCAPE makes an escape character.
    (r"'a_' LIKE 'a\_', 'a_' LIKE 'a\_' ESCAPE '\', 'a\b' LIKE 'a\_' ESCAPE ''", "False, True, True"),
    ("'a%' LIKE 'a%%' ESCAPE '%', 'ab' LIKE 'a%%' ESCAPE '%', 'ab' LIKE 'a!b' ESCAPE '!'", "True, False, True"),
    ("'ab' LIKE 'a!' ESCAPE '!'", REFUSED),
    # The default precedence of sqlparser would read these otherwise. Random queries have parentheses here.
    ("n || 9 + 1 FROM t", "110, 210"),
    ("n + 1 || 'a' FROM t", "2a, 3a"),
    ("'Q' || n * 2 FROM t", "Q2, Q4"),
    ("zip LIKE '0%' = TRUE FROM t", "True, False"),
    ("TRUE = n IN (1) FROM t", "True, False"),
    ("TRUE = n BETWEEN 0 AND 1 FROM t", "True, False"),
]


def outcome(ask: Callable[[str], Sequence[Sequence[object]]], statement: str) -> str:
    try:
        return ", ".join(str(value) for row in ask(statement) for value in row)
    except (Refused, Unanswered):
        return REFUSED


class Differences(unittest.TestCase):
    def test_results_differ_only_as_intended(self) -> None:
        oracle = Oracle()
        oracle.ask(TYPED)
        with new_cluster(nodes=1) as cluster, closing(Shell(cluster)) as shell:
            for key, value in STORED.items():
                cluster.run("put", key, value)
            for text, ours, theirs in CASES + [(text, both, both) for text, both in ALIKE]:
                with self.subTest(statement := f"SELECT {text}"):
                    self.assertEqual(outcome(oracle.ask, statement), theirs, "in DuckDB")
                    self.assertEqual(outcome(lambda asked: shell.ask(asked).rows, statement), ours, "in Isotherm")
