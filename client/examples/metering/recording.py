"""Records events. An id counts at most once, so call again after any error of the cluster."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Literal

from isotherm_client import FORGOTTEN, Client, Committed, GuardFailedError, IsothermError, Operation, op

from layout import CLOSED, EXPIRED, Event
from plans import Limits, limits_of

Row = dict[str, Any]


@dataclass(frozen=True)
class Answer:
    """The first four states are stored with the event, and the others mean that nothing was written."""

    state: Literal["counted", "refused", "reserved", "released", "conflict", "late", "expired"]
    # Of a refusal: the month or the day whose limit was in the way, and the units that were left of it.
    period: str | None = None
    remaining: int | None = None


def record(db: Client, event: Event) -> Answer:
    return record_all(db, [event])[0]


def record_all(db: Client, events: Sequence[Event]) -> list[Answer]:
    """Takes up to 1,000 events, which fit into a request with any names. They compete for a limit in any order."""
    return admit(db, events, limits_of(db, events), "counted")


def reserve(db: Client, event: Event) -> Answer:
    """Takes the units from the limits, but bills nothing until the event is settled."""
    return admit(db, [event], limits_of(db, [event]), "reserved")[0]


def backfill(db: Client, events: Sequence[Event]) -> list[Answer]:
    """Counts usage that has already happened, whatever the limits are. An id that was refused stays refused."""
    return admit(db, events, [(None, None)] * len(events), "counted")


def taking(event: Event, limits: Limits) -> list[Operation]:
    return [op.add(key, event.units, max=limit) for key, limit in zip(event.counters, limits, strict=True)]


def storing(event: Event, row: Row) -> list[Operation]:
    return [op.check_absent(event.prefix + "status"), op.check_absent(event.key), op.put(event.key, row)]


def admit(db: Client, events: Sequence[Event], limits: Sequence[Limits], state: str) -> list[Answer]:
    rows = [{**event.content, "state": state, "taken": event.units} for event in events]
    outcomes = db.transact_many(taking(e, limits[at]) + storing(e, rows[at]) for at, e in enumerate(events))
    over = {at: o for at, o in enumerate(outcomes) if isinstance(o, GuardFailedError) and o.reason == "ABOVE_MAX"}
    for at, refusal in refusals(db, events, limits, over).items():
        rows[at] |= refusal
    # A duplicate can fail at a limit too. So a refusal holds only once it is stored under the id.
    for at, outcome in zip(over, db.transact_many(storing(events[at], rows[at]) for at in over), strict=True):
        outcomes[at] = outcome
    return answers(db, events, rows, outcomes)


def refusals(
    db: Client, events: Sequence[Event], limits: Sequence[Limits], over: dict[int, GuardFailedError]
) -> dict[int, Row]:
    """A guard usually says what it saw. The other counters are read together."""
    unseen = [events[at].counters[failed.position] for at, failed in over.items() if failed.seen is FORGOTTEN]
    read = (entry.value if entry else None for entry in db.get_many(unseen))
    rows = {}
    for at, failed in over.items():
        used = next(read) if failed.seen is FORGOTTEN else failed.seen
        period, limit = events[at].periods[failed.position], limits[at][failed.position] or 0
        rows[at] = {"state": "refused", "taken": 0, "period": period, "remaining": max(limit - int(used or 0), 0)}
    return rows


def answers(
    db: Client, events: Sequence[Event], rows: list[Row], outcomes: Sequence[Committed | IsothermError]
) -> list[Answer]:
    """Where a transaction has failed, the row that was stored first decides, or else the status of the month."""
    unseen = []
    for at, outcome in enumerate(outcomes):
        if isinstance(outcome, Committed):
            continue
        # An unknown outcome, or a counter that is no integer, must not pass for a refusal.
        if not isinstance(outcome, GuardFailedError) or outcome.reason != "EXISTS":
            raise outcome
        if isinstance(outcome.seen, bytes) and outcome.seen not in (CLOSED, EXPIRED):
            rows[at] = json.loads(outcome.seen)
        else:
            unseen.append(at)
    # Both are read at one timestamp, so "late" is never said of an event that was billed and then deleted.
    read = db.get_many(key for at in unseen for key in (events[at].key, events[at].prefix + "status"))
    for at, first, status in zip(unseen, read[::2], read[1::2], strict=True):
        state = "late" if status and status.value == CLOSED else "expired"
        rows[at] = first.json() if first else {**events[at].content, "state": state}
    return [
        Answer(row["state"], row.get("period"), row.get("remaining")) if event.matches(row) else Answer("conflict")
        for event, row in zip(events, rows, strict=True)
    ]
