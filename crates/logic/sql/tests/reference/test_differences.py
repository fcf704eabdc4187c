"""Intended differences from DuckDB. The manual lists each of them, and none may be silent."""

import json
import math
import unittest
from collections.abc import Sequence
from contextlib import closing, suppress
from decimal import Decimal, InvalidOperation
from typing import NamedTuple

from comparison import instant
from local import Refused, Shell, new_cluster
from oracle import Oracle, Unanswered

# The type in DuckDB, and the stored values of the two rows. Our arrays are JSON, and our times are instants.
FIELDS: dict[str, tuple[str, object, object]] = {
    "n": ("INTEGER", 1, 2),
    "word": ("TEXT", "", "x"),
    "zip": ("TEXT", "007", "N/A"),
    "street": ("TEXT", "ß", "ᾳ"),
    "tags": ("JSON", [10, 20], [30, 40]),
    "due": ("DATE", "2024-01-31", None),
    "seen": ("TIMESTAMPTZ", "2024-01-01T12:00:00+05:00", "2024-01-01T08:00:00Z"),
    "us": ("DATE", "11/8/2018", "9/1/2018"),
    "balance": ("DECIMAL(9, 1)", "8.5", "100.5"),
    "fee": ("DECIMAL(9, 2)", "8.5", "8.50"),
    "flag": ("BOOLEAN", 1, "t"),
    "paid": ("BOOLEAN", "true", "true"),
}
PARSED = {"us": "strptime(us, '%m/%d/%Y')"}
BROKEN = {"b/1": '{"n":1}', "b/2": '{"n":2,"ratio":NaN}'}
REFUSED = "refused"


class Case(NamedTuple):
    """What follows SELECT, the values in Isotherm and in DuckDB, and the code of Isotherm's warning."""

    text: str
    ours: str
    theirs: str
    warning: str = ""
    # DuckDB cuts the exact result to the places of a decimal type.
    is_cut: bool = False


CASES = [
    # Numbers are exact, and have no fixed width or scale.
    Case("2 / 3", "0.666666666666666667", "0.6666666666666666"),
    Case("stddev(n) FROM t", "0.707106781186547524", "0.7071067811865476"),
    Case("1 / 3 * 3 = 1", "False", "True", "rounded_quotient"),
    Case("1e-1 + 2e-1", "0.3", "0.30000000000000004"),
    Case("median(n * 0.01) FROM t", "0.015", "0.01", is_cut=True),
    Case("median(n * 100000000000000001.0) FROM t", "150000000000000001.5", "150000000000000001.0"),
    Case("max(n * 2147483647) FROM t", "4294967294", REFUSED),
    Case("CAST(1.23456 AS DECIMAL)", "1.23456", "1.235", is_cut=True),
    Case("CAST(1.50 * 2 AS TEXT)", "3", "3.00"),
    Case("0.1::DOUBLE + 0.2::DOUBLE", "0.3", "0.30000000000000004"),
    # A division by zero is an error.
    Case("n / (n - 1) FROM t", REFUSED, "inf, 2.0"),
    Case("1 / 0", REFUSED, "inf"),
    # Types belong to values.
    Case("n <> 'N/A' FROM t", "True, True", REFUSED),
    Case("n FROM t WHERE n", REFUSED, "1, 2"),
    Case("'on'::BOOLEAN", "True", REFUSED),
    Case("median(due) FROM t", REFUSED, "2024-01-31 00:00:00"),
    Case("sum(n) FROM b", REFUSED, "3"),
    # Both count characters, but DuckDB has loaded the arrays without their spaces.
    Case("length(tags) FROM t", "8, 8", "7, 7", "array_length"),
    # A field keeps its spelling.
    Case("min(seen)::TEXT FROM t", "2024-01-01T12:00:00+05:00", "2024-01-01 07:00:00+00"),
    Case("n FROM t ORDER BY us", REFUSED, "2, 1"),
    Case("count(DISTINCT fee) FROM t", REFUSED, "1"),
    Case("n FROM t WHERE fee = '8.50'", REFUSED, "1, 2"),
    Case("count(DISTINCT flag) FROM t", REFUSED, "1"),
    Case("n FROM t WHERE flag = 1", REFUSED, "1, 2"),
    Case("n FROM t WHERE paid = 't'", REFUSED, "1, 2"),
    # Dates stay dates, and times are ISO 8601 in UTC.
    Case("date_trunc('month', DATE '2024-01-31')", "2024-01-01", "2024-01-01 00:00:00"),
    Case("count(*) FROM t WHERE zip > '2023-02-29'", REFUSED, "1"),
    Case("DATE '2024-01-31' + INTERVAL '1' month", "2024-02-29", "2024-02-29 00:00:00"),
    Case("count(DISTINCT coalesce(due::DATE, TIMESTAMP '2024-01-31')) FROM t", REFUSED, "1"),
    Case("DATE '2024-01-31' - INTERVAL '1' day (3)", "2024-01-30", REFUSED),
    Case("TIMESTAMPTZ '2024-01-01 12:00:00+05:00'::TEXT", "2024-01-01T07:00:00Z", "2024-01-01 07:00:00+00"),
    Case("n FROM t WHERE due > '2024-1-5'", REFUSED, "1"),
    Case("max(seen::TIMESTAMP) - min(seen::TIMESTAMP) FROM t", REFUSED, "1:00:00"),
    # A letter whose capital is several letters stays.
    Case("upper(street) FROM t", "ß, ᾳ", "ẞ, ᾼ", "unchanged_letter"),
    # The escape character is a constant, and has no case.
    Case("'a_' ILIKE 'AX_' ESCAPE 'x'", REFUSED, "True"),
    Case("'a' LIKE 'a' ESCAPE NULL", REFUSED, "None"),
    Case(r"'a_' LIKE 'a\_'", REFUSED, "False"),
    # PostgreSQL cuts a text to the length of its type.
    Case("CAST('abcdef' AS VARCHAR(3))", REFUSED, "abcdef"),
    # Names.
    Case('"N" FROM t', REFUSED, "1, 2"),
    Case("n * 0 AS n FROM t GROUP BY n", REFUSED, "0, 0"),
]

# What follows SELECT, and the values in both systems.
ALIKE = [
    # Texts that all spell numbers or times are ordered as such, and flags convert.
    ("n FROM t ORDER BY seen", "1, 2"),
    ("min(balance), max(balance) FROM t", "8.5, 100.5"),
    ("n FROM t WHERE flag", "1, 2"),
    ("TRUE = 1, TRY_CAST('yes' AS BOOLEAN)", "True, True"),
    ("TRY_CAST(' 5' AS INTEGER), TRY_CAST('2024-1-5' AS DATE)", "5, 2024-01-05"),
    # Positions in JSON count from 0.
    ("tags[0], tags[1], json_array_length(tags) FROM t", "10, 20, 2, 30, 40, 2"),
    # An alias is known in WHERE and in later columns.
    ("n + 1 AS m FROM t WHERE m = 2", "2"),
    ("n + 1 AS m, m * 2 FROM t", "2, 4, 3, 6"),
    # A field is read as a time beside a time, or beside text that spells one.
    ("n FROM t WHERE seen < '2024-01-01 09:00:00'", "1, 2"),
    ("n FROM t WHERE coalesce(seen, seen) < '2024-01-01 09:00:00'", "1, 2"),
    ("count(DISTINCT coalesce(due, DATE '2024-01-31')) FROM t", "1"),
    ("min(coalesce(due, DATE '2099-01-01')) FROM t", "2024-01-31"),
    ("min(CASE WHEN n = 1 THEN due ELSE DATE '2099-01-01' END) FROM t", "2024-01-31"),
    # A value that cannot be computed is an error.
    ("n % (n - 1) FROM t", REFUSED),
    ("CAST(zip AS INTEGER) FROM t", REFUSED),
    ("CASE WHEN zip::INTEGER > 5 THEN 1 ELSE 0 END FROM t", REFUSED),
    ("coalesce(zip::INTEGER, 0) FROM t", REFUSED),
    ("sum(zip) FROM t", REFUSED),
    # Empty text is a value.
    ("count(word) FROM t", "2"),
    ("n FROM t WHERE word = ''", "1"),
    # Only ESCAPE makes an escape character.
    (r"'a_' LIKE 'a\_' ESCAPE '\', 'a\b' LIKE 'a\_' ESCAPE ''", "True, True"),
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


def is_same_value(ours: str, theirs: str, is_cut: bool) -> bool:
    """Another spelling of a number or an instant, or more digits of a number."""
    with suppress(InvalidOperation):
        exact, rounded = Decimal(ours), Decimal(theirs)
        if is_cut:
            return rounded in (exact.quantize(rounded, way) for way in ("ROUND_DOWN", "ROUND_HALF_UP"))
        return math.isclose(exact, rounded, rel_tol=1e-15)
    with suppress(ValueError):
        return instant(ours) == instant(theirs)
    return ours == theirs


def is_silent(case: Case) -> bool:
    if case.warning or REFUSED in (case.ours, case.theirs):
        return False
    ours, theirs = case.ours.split(", "), case.theirs.split(", ")
    return len(ours) != len(theirs) or not all(
        is_same_value(*two, case.is_cut) for two in zip(ours, theirs, strict=True)
    )


def printed(rows: Sequence[Sequence[object]]) -> str:
    return ", ".join(str(value) for row in rows for value in row)


def in_duckdb(oracle: Oracle, text: str) -> str:
    try:
        return printed(oracle.ask(f"SELECT {text}"))
    except Unanswered:
        return REFUSED


def in_isotherm(shell: Shell, text: str) -> tuple[str, str]:
    """The values, and the codes of the warnings."""
    try:
        answer = shell.ask(f"SELECT {text}")
    except Refused:
        return REFUSED, ""
    return printed(answer.rows), ", ".join(sorted(answer.codes))


class Differences(unittest.TestCase):
    def test_no_intended_difference_is_silent(self) -> None:
        if silent := [f"{case.text}: {case.ours} for {case.theirs}" for case in CASES if is_silent(case)]:
            self.fail("\n  ".join(["these need a warning, a refusal or DuckDB's value:", *silent]))

    def test_another_value_without_a_warning_is_silent(self) -> None:
        pairs = [("1.4", "1"), ("None", "5"), ("1", "1, 1"), ("1, 2", "2, 1"), ("2024-01-01T00:00+01:00", "2024-01-01")]
        for ours, theirs in pairs:
            self.assertTrue(is_silent(Case("", ours, theirs)), ours)
        self.assertTrue(is_silent(Case("", "0.025", "0.01", is_cut=True)))

    def test_results_differ_only_as_intended(self) -> None:
        oracle, rows = (Oracle(), {f"t/{row}": [field[row] for field in FIELDS.values()] for row in (1, 2)})
        oracle.load("texts", ", ".join(f"cells[{at}] AS {name}" for at, name in enumerate(FIELDS, 1)), rows)
        typed = ", ".join(f"{PARSED.get(name, name)}::{field[0]} AS {name}" for name, field in FIELDS.items())
        oracle.ask(f"CREATE TABLE t AS SELECT {typed} FROM texts; CREATE TABLE b AS SELECT n FROM t")
        records = {key: json.dumps(dict(zip(FIELDS, row, strict=True))) for key, row in rows.items()}
        with new_cluster(nodes=1) as cluster, closing(Shell(cluster)) as shell:
            for key, value in (records | BROKEN).items():
                cluster.run("put", key, value)
            for case in CASES:
                with self.subTest(case.text):
                    self.assertEqual(in_duckdb(oracle, case.text), case.theirs, "in DuckDB")
                    self.assertEqual(in_isotherm(shell, case.text), (case.ours, case.warning), "in Isotherm")
            for text, both in ALIKE:
                with self.subTest(text):
                    self.assertEqual(in_duckdb(oracle, text), both, "in DuckDB")
                    self.assertEqual(in_isotherm(shell, text)[0], both, "in Isotherm")
