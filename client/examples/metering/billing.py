"""Closes a customer's month, and later deletes its events. Any number of callers may run or repeat each function."""

import json
import re
from collections import Counter
from datetime import UTC, datetime
from decimal import ROUND_HALF_UP, Decimal
from typing import Any

from isotherm_client import Client

from changes import release_abandoned
from plans import cost
from recording import Row, insert, insert_billed

CENT = Decimal("0.01")
MONTH = "customer = $1 AND month = $2"
CLOSE = """
    INSERT INTO months (customer, month, writes_max) VALUES ($1, $2, 0)
    ON CONFLICT (customer, month) DO UPDATE SET writes_max = 0"""


class BillingError(Exception):
    """The month cannot be billed or deleted yet."""


def usage_lines(db: Client, customer: str, month: str) -> list[Row]:
    """A line for each feature and price. Tiers go on through the month, also if the price changes."""
    prices = db.query("SELECT feature, since, tiers FROM prices WHERE customer = $1", customer).rows
    days = db.query(f"SELECT feature, day, billed FROM daily WHERE {MONTH} AND billed > 0 ORDER BY day", customer, month)
    so_far: Counter[str] = Counter()
    lines: dict[tuple[str, str], Row] = {}
    for feature, day, billed in days.rows:
        earlier = [(str(since), tiers) for name, since, tiers in prices if name == feature and since <= day]
        if not earlier:
            raise BillingError(f"{customer!r} has no price for {feature!r} on {day}")
        since, tiers = max(earlier)
        line = lines.setdefault((feature, since), {"feature": feature, "since": since, "units": 0, "amount": 0})
        line["units"] += int(billed)
        line["amount"] += cost(tiers, so_far[feature] + int(billed)) - cost(tiers, so_far[feature])
        so_far[feature] += int(billed)
    return [{**line, "amount": line["amount"].quantize(CENT, ROUND_HALF_UP)} for _, line in sorted(lines.items())]


def invoice(db: Client, customer: str, month: str) -> Any:
    """None until the month is billed."""
    for total, lines in db.query(f"SELECT total, lines FROM invoices WHERE {MONTH}", customer, month).rows:
        return {"total": total.quantize(CENT), "lines": json.loads(lines, parse_float=Decimal)}
    return None


def close(db: Client, customer: str, month: str) -> Any:
    """Returns the invoice, which is the same for every call."""
    now = datetime.now(UTC)
    if checked(month) >= f"{now:%Y-%m}":
        raise ValueError(f"{month} has not ended")
    if stored := invoice(db, customer, month):
        return stored
    # Every write to the bill is counted against this bound, so it is either visible below or never happens.
    db.execute(CLOSE, customer, month)
    release_abandoned(db, customer, month, now)
    adjustments = db.query(f"SELECT id AS adjustment, amount FROM adjustments WHERE {MONTH} ORDER BY id", customer, month)
    lines = usage_lines(db, customer, month) + adjustments.records()
    total = sum(line["amount"] for line in lines)
    [outcome] = insert(db, "invoices", [{"customer": customer, "month": month, "total": total, "lines": lines}])
    if outcome.status == "invalid":
        raise BillingError(outcome.message)
    return invoice(db, customer, month)


def adjust(db: Client, customer: str, month: str, adjustment_id: str, amount: Decimal) -> bool:
    """Adds a charge or a credit to an open month, which makes up for a closed one. False if `month` is closed too."""
    row = {"customer": customer, "month": checked(month), "id": adjustment_id, "amount": amount}
    [outcome] = insert_billed(db, "adjustments", [row])
    if outcome.status == "invalid":
        raise ValueError(outcome.message)
    first = db.query(f"SELECT amount FROM adjustments WHERE {MONTH} AND id = $3", customer, month, adjustment_id).rows
    if first not in ([], [(amount,)]):
        raise ValueError(f"the id {adjustment_id!r} belongs to another adjustment")
    return bool(first)


def expire_events(db: Client, customer: str, month: str) -> None:
    """The counters go with the events. The invoice stays, and the month stays closed."""
    if invoice(db, customer, month) is None:
        raise BillingError(f"{customer!r} has no invoice for {month}")
    # This comes first, so that a replay never takes a deleted event for one that was not billed.
    db.execute(f"UPDATE months SET is_expired = true WHERE {MONTH}", customer, month)
    db.execute(f"DELETE FROM events WHERE {MONTH}", customer, month, in_parts=True)


def checked(month: str) -> str:
    if not re.fullmatch(r"[0-9]{4}-(0[1-9]|1[0-2])", month):
        raise ValueError(f"a month is written as 2026-03, not as {month!r}")
    return month
