"""The last job of scripts/demo.sh: sends events twice while their leader is killed, and checks the invoice.

The arguments are the binary and the cluster.json of `isotherm up`.
"""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

from billing import close
from isotherm_client import Client, Credentials, OutcomeUnknownError, UnavailableError
from plans import allow, set_price
from recording import Event, record, record_all

EVENTS, UNITS, QUOTA, BATCH = 2000, 5, 9000, 50
# 1,000 units at 5 cents, and the other 8,000 of the quota at 2 cents.
TOTAL = Decimal("210.00")
TABLES = Path(__file__).parents[1] / "client/examples/metering/tables.sql"


def require(condition: bool, otherwise: str) -> None:
    if not condition:
        sys.exit(f"demo: {otherwise}")


def event(number: int) -> Event:
    return Event("acme", f"e{number}", "search", UNITS, datetime(2026, 3, 1 + number % 31, tzinfo=UTC))


def deliver(db: Client, first: int) -> list[str]:
    """As a queue does, it delivers a batch again after an error."""
    for _ in range(5):
        try:
            return [answer.state for answer in record_all(db, [event(first + n) for n in range(BATCH)])]
        except (OutcomeUnknownError, UnavailableError) as error:
            print(f"a batch has failed: {error}")
    sys.exit("demo: the cluster takes no events")


def main(binary: str, cluster: str) -> None:
    nodes, certs = json.loads(Path(cluster).read_text())["nodes"], os.environ.get("ISOTHERM_CERTS")
    credentials = Credentials.from_dir(certs) if certs else None
    with Client([node["address"] for node in nodes], credentials=credentials) as db, ThreadPoolExecutor(4) as pool:
        db.execute(TABLES.read_text())
        allow(db, "acme", "search", per_month=QUOTA)
        set_price(db, "acme", "search", date(2026, 1, 1), [(0, Decimal("0.05")), (1000, Decimal("0.02"))])
        print(f"acme may use {QUOTA} units: the first 1000 cost 0.05 each, and the others 0.02")
        shown = subprocess.check_output([binary, "range", "show", "usage/acme/events/2026-03/e0", "-o", "json"], timeout=60)
        [leader] = [node for node in nodes if node["id"] == json.loads(shown)["leader"]]

        print(f"4 senders deliver {EVENTS} events of {UNITS} units, each of them twice")
        deliveries = [pool.submit(deliver, db, first) for first in range(0, EVENTS, BATCH) for _ in range(2)]
        deliveries[len(deliveries) // 3].result()
        os.kill(leader["pid"], signal.SIGKILL)
        done = sum(delivery.done() for delivery in deliveries)
        print(f"killed node {leader['id']}, which led acme's range, after {done} of {len(deliveries)} batches")
        answers = [delivery.result() for delivery in deliveries]
        require(answers[::2] == answers[1::2], "a duplicate got another answer than its event")
        states = [state for batch in answers[::2] for state in batch]
        print(f"{states.count('counted')} events were counted, and {states.count('refused')} refused")
        require(states.count("counted") * UNITS == QUOTA, "the counted events do not add up to the quota")

        invoice = close(db, "acme", "2026-03")
        print(f"the invoice has {invoice['lines'][0]['units']} units for {invoice['total']} (expected: {TOTAL})")
        require(invoice["total"] == TOTAL, "the invoice is wrong")
        late = record(db, event(EVENTS)).state
        require(late == "late" and close(db, "acme", "2026-03") == invoice, "the closed month has taken an event")
        print("another event is late, and the invoice stays as it is")


main(*sys.argv[1:])
