"""Statements that read only the keys of one customer, so a user with a grant on that prefix can run them."""

from datetime import date
from typing import Any

from isotherm_client import Client

CHART = """
    WITH busy AS (SELECT day, billed FROM daily WHERE customer = $1 AND month = $2 AND feature = $3)
    SELECT start::date, coalesce(billed, 0), sum(coalesce(billed, 0)) OVER (ORDER BY start)
    FROM generate_series($4, $4 + INTERVAL '1 month' - INTERVAL '1 day', INTERVAL '1 day') AS days(start)
    LEFT JOIN busy ON day = start::date
    ORDER BY start"""


def chart(db: Client, customer: str, month: str, feature: str) -> list[tuple[Any, ...]]:
    """Each day of the month with its billed units and the running total."""
    return db.query(CHART, customer, month, feature, date.fromisoformat(f"{month}-01")).rows


def invoices(db: Client, customer: str) -> list[tuple[Any, ...]]:
    return db.query("SELECT month, total FROM invoices WHERE customer = $1 ORDER BY month", customer).rows
