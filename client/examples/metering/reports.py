"""Statements that read only the keys of one customer, so a user with a grant on `customer_prefix` can run them.

They select by `starts_with`, because `customer = $1` reads beyond those keys if the name has a percent sign.
"""

from datetime import date
from typing import Any

from isotherm_client import Client

from layout import customer_prefix, month_prefix

CHART = """
    WITH busy AS (
        SELECT period AS day, _value AS units FROM counters WHERE starts_with(_key, $1) AND feature = $2)
    SELECT strftime(start, '%Y-%m-%d'), coalesce(units, 0), sum(coalesce(units, 0)) OVER (ORDER BY start)
    FROM generate_series($3, $3 + INTERVAL '1 month' - INTERVAL '1 day', INTERVAL '1 day') AS days(start)
    LEFT JOIN busy ON day = strftime(start, '%Y-%m-%d')
    ORDER BY start"""
INVOICES = "SELECT month, total FROM invoices WHERE starts_with(_key, $1) ORDER BY month"
DIFFERENCES = """
    SELECT period, feature, sum(counter), sum(taken) FROM (
        SELECT period, feature, _value AS counter, 0 AS taken FROM counters WHERE starts_with(_key, $1)
        UNION ALL SELECT month, feature, 0, taken FROM events WHERE starts_with(_key, $1)
        UNION ALL SELECT strftime(sent, '%Y-%m-%d'), feature, 0, taken FROM events WHERE starts_with(_key, $1))
    WHERE NOT EXISTS (SELECT 1 FROM months WHERE _key = $1 || 'status' AND _value = 'expired')
    GROUP BY period, feature HAVING sum(counter) <> sum(taken)"""


def chart(db: Client, customer: str, month: str, feature: str) -> list[tuple[Any, ...]]:
    """Each day of the month with its units and the running total. Open reservations are included."""
    prefix = month_prefix(customer, month) + "used/"
    return db.query(CHART, prefix, feature, date.fromisoformat(f"{month}-01")).rows


def invoices(db: Client, customer: str) -> list[tuple[Any, ...]]:
    return db.query(INVOICES, customer_prefix(customer)).rows


def differences(db: Client, customer: str, month: str) -> list[tuple[Any, ...]]:
    """The counters that differ from their events. One statement reads one instant, so writers cause no false alarm."""
    return db.query(DIFFERENCES, month_prefix(customer, month)).rows
