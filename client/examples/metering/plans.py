"""The limits and the dated prices of a customer."""

import json
from collections.abc import Sequence
from datetime import date
from decimal import Decimal

from isotherm_client import Client

Tiers = Sequence[tuple[int, Decimal]]
"""Each has the units above which it begins, and the price of a unit."""

SET_LIMITS = """
    INSERT INTO limits VALUES ($1, $2, $3, $4)
    ON CONFLICT (customer, feature) DO UPDATE SET per_month = excluded.per_month, per_day = excluded.per_day"""
SET_PRICE = """
    INSERT INTO prices VALUES ($1, $2, $3, $4)
    ON CONFLICT (customer, feature, since) DO UPDATE SET tiers = excluded.tiers"""


def allow(db: Client, customer: str, feature: str, per_month: int | None = None, per_day: int | None = None) -> None:
    """Lets a customer use a feature. The limits hold from the next event on."""
    db.execute(SET_LIMITS, customer, feature, per_month, per_day)


def set_price(db: Client, customer: str, feature: str, since: date, tiers: Tiers) -> None:
    """Applies from a day until the next price begins. A stored invoice stays as it is."""
    starts = [above for above, _ in tiers]
    if starts[:1] != [0] or starts != sorted(set(starts)):
        raise ValueError("tiers must begin at 0 and ascend, so that every unit has one price")
    if not all(isinstance(price, Decimal) and price.is_finite() and price >= 0 for _, price in tiers):
        raise ValueError("a price must be a Decimal that is not negative")
    db.execute(SET_PRICE, customer, feature, since, json.dumps(tiers, default=str))


def cost(stored_tiers: str, units: int) -> Decimal:
    """The graduated price of the first `units` of a month."""
    total = Decimal(0)
    for above, price in reversed(json.loads(stored_tiers)):
        total += max(units - above, 0) * Decimal(price)
        units = min(units, above)
    return total
