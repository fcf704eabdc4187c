"""Settles and releases reservations, and corrects events.

A change returns True if it is applied, now or by an earlier call. It returns False if it never will be, because the
month is closed or the event has ended otherwise.
"""

from datetime import datetime

from isotherm_client import Client, Transaction

from layout import Event, check_units, escape, month_prefix

RESERVED = """
    SELECT id, feature, units, sent FROM events
    WHERE starts_with(_key, $1) AND state = 'reserved' AND sent < $2"""


def settle(db: Client, event: Event, units: int) -> bool:
    """Bills the units that the work really took, even if they exceed the reservation or a limit."""
    return change(db, event, "settle", units, before="reserved", after="counted")


def release(db: Client, event: Event) -> bool:
    return change(db, event, "release", 0, before="reserved", after="released")


def correct(db: Client, event: Event, correction_id: str, units: int) -> bool:
    """Replaces the units of a counted event. The id keeps a repeated correction from undoing a later one."""
    return change(db, event, f"correct/{escape(correction_id)}", units, before="counted", after="counted")


def release_abandoned(db: Client, customer: str, month: str, older_than: datetime) -> None:
    """Run this regularly. A TTL cannot do it, because a row that expires gives no units back."""
    for event_id, feature, units, sent in db.query(RESERVED, month_prefix(customer, month), older_than).rows:
        release(db, Event(customer, event_id, feature, int(units), sent))


def change(db: Client, event: Event, name: str, units: int, *, before: str, after: str) -> bool:
    check_units(units)

    def apply(txn: Transaction) -> bool:
        row = txn.get_json(event.key)
        if row is None or not event.matches(row):
            raise ValueError(f"{event} is not stored")
        changes = row.get("changes", {})
        if name in changes:
            if changes[name] != units:
                raise ValueError(f"{name} of {event} was applied with {changes[name]} units")
            return True
        if (row["state"], before) == ("reserved", "counted"):
            raise ValueError(f"{event} has to be settled first")
        # A release changes no bill, so a closed month still allows it.
        if row["state"] != before or (after == "counted" and txn.get(event.prefix + "status")):
            return False
        # Without a bound, because units must come back even if the counter is above a lowered limit.
        for counter in event.counters:
            txn.add(counter, units - row["taken"])
        txn.put(event.key, {**row, "state": after, "taken": units, "changes": {**changes, name: units}})
        return True

    return db.transaction(apply)
