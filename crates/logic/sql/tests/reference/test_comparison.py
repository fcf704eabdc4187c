"""The comparison accepts no more than it should."""

import unittest
from datetime import datetime
from decimal import Decimal

from comparison import difference, is_equal
from expressions import QUOTIENT_TOLERANCE
from terms import Kind, Term

EXACT, QUOTIENT = Term("x"), Term("x / y", tolerance=QUOTIENT_TOLERANCE)


class Comparison(unittest.TestCase):
    def test_every_digit_counts_but_not_the_scale(self) -> None:
        self.assertTrue(is_equal(Decimal("1.5"), Decimal("1.500"), EXACT))
        self.assertFalse(is_equal(Decimal(10**37 + 1), 10**37, EXACT))

    def test_only_an_expected_double_has_a_tolerance(self) -> None:
        third = Decimal("0.333333333333333333")
        self.assertTrue(is_equal(third, 1 / 3, QUOTIENT))
        self.assertFalse(is_equal(third, 0.333333333333, QUOTIENT))
        self.assertFalse(is_equal(third, Decimal("0.333333333333333334"), QUOTIENT))
        self.assertFalse(is_equal(Decimal("0.5"), 0.5, EXACT))

    def test_types_and_nulls_differ(self) -> None:
        for actual, expected in ((True, 1), (Decimal(1), True), ("1", 1), (None, ""), (None, 0.0), (Decimal(0), None)):
            self.assertFalse(is_equal(actual, expected, QUOTIENT), (actual, expected))

    def test_a_stored_field_may_differ_only_in_its_spelling(self) -> None:
        stored, noon = (Term("x", is_stored=True), datetime.fromisoformat("2024-02-29 12:00"))
        for right, wrong, expected in (
            ("8.50", "8.51", Decimal("8.5")),
            ("2024-02-29T13:00:00+01:00", "2024-02-29T12:00:00+01:00", noon),
            ("1234e8", "123400000000", "1234e8"),
            ("0.30000000000000004", "0.3", 0.1 + 0.2),
            ("f", "t", False),
            ("", None, ""),
        ):
            self.assertTrue(is_equal(right, expected, stored), right)
            self.assertFalse(is_equal(wrong, expected, stored), wrong)

    def test_only_midnight_is_a_date(self) -> None:
        midnight, date = datetime.fromisoformat("2024-02-29"), Term("x", Kind.DATE)
        self.assertTrue(is_equal("2024-02-29", midnight, date))
        self.assertFalse(is_equal("2024-02-29", midnight.replace(microsecond=1), date))
        self.assertFalse(is_equal("2024-02-29", midnight, Term("x", Kind.TIMESTAMP)))

    def test_only_a_local_time_has_no_z(self) -> None:
        noon = datetime.fromisoformat("2024-02-29 12:00")
        for is_local in (False, True):
            column = Term("x", Kind.TIMESTAMP, is_local=is_local)
            self.assertEqual(is_equal("2024-02-29T12:00:00", noon, column), is_local)
            self.assertEqual(is_equal("2024-02-29T12:00:00Z", noon, column), not is_local)

    def test_order_and_number_of_rows_and_columns_count(self) -> None:
        rows = [["a"], ["b"]]
        self.assertIsNone(difference(rows, rows, [EXACT]))
        for other in (rows[::-1], rows[:1], rows + rows[1:], [["a", "a"], ["b", "b"]]):
            self.assertIsNotNone(difference(other, rows, [EXACT]), other)
