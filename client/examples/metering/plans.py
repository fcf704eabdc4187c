"""Dated plans. A customer has a copy of each, so a new price list changes nothing by itself."""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal
from typing import NotRequired, TypedDict

from isotherm_client import Client, Transaction

from layout import Event, check_units, customer_prefix


class Terms(TypedDict):
    """What a plan says about one feature. A tier has the units above which it begins, and the price of a unit."""

    tiers: Sequence[tuple[int, Decimal]]
    per_month: NotRequired[int]
    per_day: NotRequired[int]


Plan = dict[str, Terms]
Limits = tuple[int | None, int | None]
"""The limits of the month and of the day, in the order of `Event.counters`."""


def plans_key(customer: str) -> str:
    return customer_prefix(customer) + "plans"


def subscribe(db: Client, customer: str, since: date, plan: Plan) -> None:
    """Applies a plan from a day until the next plan begins. A stored invoice stays as it is."""
    for terms in plan.values():
        starts = [above for above, _ in terms["tiers"]]
        for units in (*starts, terms.get("per_month", 0), terms.get("per_day", 0)):
            check_units(units)
        if starts[:1] != [0] or starts != sorted(set(starts)):
            raise ValueError("tiers must begin at 0 and ascend, so that every unit has one price")
        if not all(isinstance(price, Decimal) and price.is_finite() and price >= 0 for _, price in terms["tiers"]):
            raise ValueError("a price must be a Decimal that is not negative")

    def add(txn: Transaction) -> None:
        plans = txn.get_json(plans_key(customer)) or {}
        txn.put(plans_key(customer), {**plans, f"{since:%Y-%m-%d}": plan})

    db.transaction(add)


def terms_on(plans: dict[str, Plan], day: str, feature: str) -> tuple[str, Terms | None]:
    """The first day of the plan that applies, and its terms for the feature."""
    since = max((since for since in plans if since <= day), default="")
    return since, plans.get(since, {}).get(feature)


def limits_of(db: Client, events: Sequence[Event]) -> list[Limits]:
    """Takes one request. A feature that the plan lacks has the limit 0, because it could not be billed."""
    customers = list({event.customer for event in events})
    entries = db.get_many(map(plans_key, customers))
    plans = {name: entry.json() for name, entry in zip(customers, entries, strict=True) if entry}
    found = [terms_on(plans.get(event.customer, {}), event.periods[1], event.feature)[1] for event in events]
    return [(terms.get("per_month"), terms.get("per_day")) if terms else (0, None) for terms in found]


def cost(terms: Terms, units: int) -> Decimal:
    """The graduated price of the first `units` of a month."""
    total = Decimal(0)
    for above, price in reversed(terms["tiers"]):
        total += max(units - above, 0) * price
        units = min(units, above)
    return total
