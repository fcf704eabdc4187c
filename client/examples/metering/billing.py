"""Closes a customer's month, and later deletes its events. Any number of callers may run or repeat each function."""

from collections import Counter
from datetime import UTC, datetime
from decimal import ROUND_HALF_UP, Decimal
from typing import Any

from isotherm_client import Client, Transaction, op

from changes import release_abandoned
from layout import CLOSED, EXPIRED, escape, month_prefix
from plans import cost, plans_key, terms_on
from reports import differences

CENT = Decimal("0.01")
# A sum skips nulls, so the rows without units are counted too.
DAYS = """
    SELECT strftime(sent, '%Y-%m-%d') AS day, feature, sum(taken), count(*) - count(taken)
    FROM events WHERE starts_with(_key, $1) AND state IS DISTINCT FROM 'reserved'
    GROUP BY day, feature ORDER BY day, feature"""


class BillingError(Exception):
    """The month needs a repair before it can be billed."""


def usage_lines(db: Client, customer: str, month: str) -> list[dict[str, Any]]:
    """A line for each feature and plan. Tiers go on through the month, also if the plan changes."""
    plans = db.get_json(plans_key(customer)) or {}
    so_far: Counter[str] = Counter()
    lines: dict[tuple[str, str], dict[str, Any]] = {}
    for day, feature, taken, broken in db.query(DAYS, month_prefix(customer, month)).rows:
        if broken or day is None:
            raise BillingError(f"{customer!r} has events without units or a time in {month}")
        if not taken:
            continue
        since, terms = terms_on(plans, day, feature)
        if terms is None:
            raise BillingError(f"{customer!r} has no price for {feature!r} on {day}")
        line = lines.setdefault((feature, since), {"feature": feature, "plan": since, "units": 0, "amount": 0})
        line["units"] += int(taken)
        line["amount"] += cost(terms, so_far[feature] + int(taken)) - cost(terms, so_far[feature])
        so_far[feature] += int(taken)
    return [{**line, "amount": line["amount"].quantize(CENT, ROUND_HALF_UP)} for _, line in sorted(lines.items())]


def close(db: Client, customer: str, month: str) -> Any:
    """Returns the invoice, which is the same for every call."""
    prefix, now = month_prefix(customer, month), datetime.now(UTC)
    if month >= f"{now:%Y-%m}":
        raise ValueError(f"{month} has not ended")
    if invoice := db.get_json(prefix + "invoice"):
        return invoice
    # Every write to the bill checks this key, so it is either visible below or never happens.
    db.compare_and_set(prefix + "status", None, CLOSED)
    release_abandoned(db, customer, month, now)
    if wrong := differences(db, customer, month):
        raise BillingError(f"the counters of {customer!r} differ from the events: {wrong}")
    lines = usage_lines(db, customer, month) + [entry.json() for entry in db.scan(prefix + "adjustment/")]
    total = sum((line["amount"] for line in lines), Decimal("0.00"))
    db.compare_and_set(prefix + "invoice", None, {"lines": lines, "total": total})
    return db.get_json(prefix + "invoice")


def adjust(db: Client, customer: str, month: str, adjustment_id: str, amount: Decimal) -> bool:
    """Adds a charge or a credit to an open month, which makes up for a closed one. False if `month` is closed too."""
    if not isinstance(amount, Decimal) or not amount.is_finite() or amount % CENT:
        raise ValueError("an amount must be a Decimal of whole cents")
    prefix, line = month_prefix(customer, month), {"adjustment": adjustment_id, "amount": amount.quantize(CENT)}
    key = f"{prefix}adjustment/{escape(adjustment_id)}"

    def add(txn: Transaction) -> bool:
        first = txn.get_json(key)
        if first not in (None, line):
            raise ValueError(f"the id {adjustment_id!r} belongs to another adjustment")
        if first is None and txn.get(prefix + "status"):
            return False
        txn.put(key, line)
        return True

    return db.transaction(add)


def expire_events(db: Client, customer: str, month: str) -> None:
    """Keeps the invoice and the counters. A TTL would also delete the events of a month that was never billed."""
    prefix = month_prefix(customer, month)
    if db.get(prefix + "invoice") is None:
        raise BillingError(f"{customer!r} has no invoice for {month}")
    # This comes first, so that a replay never takes a deleted event for one that was not billed.
    db.put(prefix + "status", EXPIRED)
    start = None
    while keys := [entry.key for entry in db.scan(prefix + "event/", start=start, limit=1000, keys_only=True)]:
        db.batch(map(op.delete, keys))
        start = keys[-1]
