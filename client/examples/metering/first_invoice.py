"""Declares the tables, and takes one customer from a plan to an invoice. The arguments are addresses of nodes."""

import sys
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

from isotherm_client import Client

from billing import close
from changes import correct, settle
from plans import allow, set_price
from recording import Event, record, reserve


def search(event_id: str, units: int, day: int) -> Event:
    return Event("acme", event_id, "search", units, datetime(2026, 3, day, 9, tzinfo=UTC))


with Client(sys.argv[1:] or ["127.0.0.1:7410"]) as db:
    db.execute(Path(__file__).with_name("tables.sql").read_text())
    allow(db, "acme", "search", per_month=1000, per_day=100)
    set_price(db, "acme", "search", date(2026, 1, 1), [(0, Decimal("0.05")), (100, Decimal("0.02"))])

    for event in [search("e1", 60, day=10), search("e1", 60, day=10), search("e2", 50, day=10)]:
        print(event.id, record(db, event))
    correct(db, search("e1", 60, day=10), 1, 70)

    job = search("e3", 100, day=11)
    if reserve(db, job).state == "reserved":
        settle(db, job, 80)

    invoice = close(db, "acme", "2026-03")
    for line in invoice["lines"]:
        print(line["units"], "units of", line["feature"], f"cost {line['amount']:.2f}")
    print("e4 is", record(db, search("e4", 5, day=31)).state, "and the total stays", invoice["total"])
