"""Records events. An id counts at most once, so call again after any error of the cluster."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Literal

from isotherm_client import Client, RowOutcome

Row = dict[str, Any]
# This number of the longest ids fits into the parameters of a statement.
IDS_AT_ONCE = 50
EXPIRED = "SELECT 1 FROM months WHERE customer = $1 AND month = $2 AND is_expired"


@dataclass(frozen=True)
class Event:
    """The sender chooses the id and the time, and repeats both. An id belongs to its customer and month."""

    customer: str
    id: str
    feature: str
    units: int
    sent: datetime

    @property
    def month(self) -> str:
        return f"{self.sent.astimezone(UTC):%Y-%m}"

    def row(self, state: str, taken: int, billed: int) -> Row:
        day = self.sent.astimezone(UTC).date()
        return {**vars(self), "month": self.month, "day": day, "state": state, "taken": taken, "billed": billed}


@dataclass(frozen=True)
class Answer:
    """The first four states are stored with the event, and the others mean that nothing was written."""

    state: Literal["counted", "refused", "reserved", "released", "invalid", "conflict", "late", "expired"]
    # The counter that has refused the event, or what is wrong with an invalid one.
    why: str | None = None
    remaining: int | None = None


def record(db: Client, event: Event) -> Answer:
    return record_all(db, [event])[0]


def record_all(db: Client, events: Sequence[Event]) -> list[Answer]:
    """Takes up to 1,000 events, which fit into a request with any names."""
    return admit(db, events, [event.row("counted", event.units, event.units) for event in events])


def reserve(db: Client, event: Event) -> Answer:
    """Takes the units from the limits, but bills nothing until the event is settled."""
    return admit(db, [event], [event.row("reserved", event.units, 0)])[0]


def backfill(db: Client, events: Sequence[Event]) -> list[Answer]:
    """Bills usage that has already happened, and takes nothing from the limits."""
    return admit(db, events, [event.row("counted", 0, event.units) for event in events])


def admit(db: Client, events: Sequence[Event], rows: list[Row]) -> list[Answer]:
    outcomes = insert_billed(db, "events", rows)
    # A refusal is stored under the id too, so that a later delivery is not billed after all.
    refusals = [
        {**event.row("refused", 0, 0), "refused_by": outcome.counter, "remaining": outcome.remaining}
        for event, outcome in zip(events, outcomes, strict=True)
        if outcome.counter in ("monthly", "daily")
    ]
    insert_billed(db, "events", refusals)
    answers = {
        at: Answer(rows[at]["state"]) if outcome.status == "stored" else Answer("invalid", outcome.message)
        for at, outcome in enumerate(outcomes)
        if outcome.status in ("stored", "invalid")
    }
    earlier = stored_answers(db, [event for at, event in enumerate(events) if at not in answers])
    return [answers.get(at) or earlier[event] for at, event in enumerate(events)]


def insert_billed(db: Client, table: str, rows: list[Row]) -> list[RowOutcome]:
    """The first row of a month is refused until that month exists. A closed month refuses all rows."""
    outcomes = insert(db, table, rows)
    if any(outcome.counter in ("event_writes", "adjustment_writes") for outcome in outcomes):
        months = {(row["customer"], row["month"]) for row in rows}
        insert(db, "months", [{"customer": customer, "month": month} for customer, month in months])
        outcomes = insert(db, table, rows)
    return outcomes


def insert(db: Client, table: str, rows: list[Row]) -> list[RowOutcome]:
    """Raises the error of a row that has no outcome, which must not pass for a refusal."""
    outcomes = db.insert(table, rows)
    if errors := [outcome.error for outcome in outcomes if outcome.error]:
        raise errors[0]
    return outcomes


def stored_answers(db: Client, events: Sequence[Event]) -> dict[Event, Answer]:
    """The row that was stored first decides. Without a row, the month is closed."""
    answers = {}
    for month in {(event.customer, event.month) for event in events}:
        own, rows = [event for event in events if (event.customer, event.month) == month], dict[str, Row]()
        for at in range(0, len(own), IDS_AT_ONCE):
            ids = [event.id for event in own[at : at + IDS_AT_ONCE]]
            listed = ", ".join(f"${number + 3}" for number in range(len(ids)))
            sql = f"SELECT * FROM events WHERE customer = $1 AND month = $2 AND id IN ({listed})"
            rows |= {row["id"]: row for row in db.query(sql, *month, *ids).records(floats=True)}
        # This is read after the rows, so "late" is never said of an event that was billed and then deleted.
        is_expired = any(event.id not in rows for event in own) and db.query(EXPIRED, *month).rows
        for event in own:
            if (row := rows.get(event.id)) is None:
                answers[event] = Answer("expired" if is_expired else "late")
            elif (row["feature"], row["units"], row["sent"]) == (event.feature, event.units, event.sent):
                answers[event] = Answer(row["state"], row["refused_by"], row["remaining"])
            else:
                answers[event] = Answer("conflict")
    return answers
