"""Settles and releases reservations, and corrects events. The store keeps the counters.

A change returns True if it is applied, now or by an earlier call. It returns False if the month is closed, or if the
event is in another state. Units beyond those of the event are billed, but take nothing from the limits.
"""

from datetime import datetime

from isotherm_client import Client, NotAppliedError, Parameter

from recording import Event, Row

EVENT = "customer = $1 AND month = $2 AND id = $3"
# A closed month refuses a further write. A release changes no bill, so it does not count as one.
BILL = "billed = $4, taken = least(taken, $4), writes = writes + 1"
RELEASE = "UPDATE events SET state = 'released', taken = 0 WHERE state = 'reserved'"


def settle(db: Client, event: Event, units: int) -> bool:
    """Bills the units that the work really took."""
    row = change(db, event, f"UPDATE events SET state = 'counted', {BILL} WHERE state = 'reserved'", units)
    return row.get("state") == "counted" and (row["billed"] == units or row["correction"] > 0)


def release(db: Client, event: Event) -> bool:
    return change(db, event, RELEASE).get("state") == "released"


def correct(db: Client, event: Event, number: int, units: int) -> bool:
    """Replaces the units of a counted event. Corrections are numbered from 1, so a repeated one undoes no later one."""
    sql = f"UPDATE events SET correction = $5, {BILL} WHERE state = 'counted' AND correction < $5"
    row = change(db, event, sql, units, number)
    return bool(row) and (row["correction"] > number or (row["correction"], row["billed"]) == (number, units))


def release_abandoned(db: Client, customer: str, month: str, older_than: datetime) -> None:
    """Run this regularly, for reservations whose work has died."""
    db.execute(f"{RELEASE} AND customer = $1 AND month = $2 AND sent < $3", customer, month, older_than, in_parts=True)


def change(db: Client, event: Event, update: str, *parameters: Parameter) -> Row:
    """Tries the update, and returns the row as it is then, or no columns if there is none."""
    key = (event.customer, event.month, event.id)
    try:
        db.execute(f"{update} AND {EVENT}", *key, *parameters)
    except NotAppliedError as error:
        is_closed = error.sqlstate == "23514" and str(error).startswith('counter "event_writes"')
        if not is_closed:
            raise
    return next(iter(db.query(f"SELECT * FROM events WHERE {EVENT}", *key).records()), {})
