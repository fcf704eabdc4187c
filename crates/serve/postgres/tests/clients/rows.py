"""The metering rows that both servers get. Their times include the changes of summer time of 2026 in Berlin and New York."""

import math
import random
import uuid
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

Row = dict[str, object]
FIRST, DAYS = datetime(2026, 3, 1, tzinfo=UTC), 42
CHANGES = [datetime(2026, *when, tzinfo=UTC) for when in [(3, 8, 7), (3, 29, 1), (10, 25, 1), (11, 1, 6)]]
NAMES = ["Acme", "Borealis", "Café Zürich", "Dune & Co", "O'Neill", "acme_eu", "acme-eu", "東京電機"]
NOTES = [
    None,
    "",
    "retry",
    "Retry",
    "a_b",
    "a-b",
    "100%",
    " padded ",
    'a, "b"',
    "tab\tand\nline",
    "back\\slash",
    "naïve 🌡",
]


@dataclass(frozen=True)
class Table:
    """`columns` are in PostgreSQL's spelling, and begin with `id`. The key of a row is the name of its table, a slash and its `id`."""

    name: str
    columns: str
    rows: list[Row]


def spelled(value: float) -> float:
    """For JSON without a trailing zero, which PostgreSQL would keep."""
    return int(value) if value == int(value) else value


def customers() -> list[Row]:
    return [
        {
            "id": f"c{n}",
            "name": name,
            "plan": ["pro", "free", "team"][n % 3],
            "since": f"202{n % 6}-0{n + 1}-28",
            "active": n != 4,
            "Credit Limit": None if n == 2 else spelled(250.25 * n),
        }
        for n, name in enumerate([*NAMES, "Without events"])
    ]


def events() -> list[Row]:
    rng = random.Random(1)
    times = [FIRST + timedelta(minutes=30 * n, seconds=rng.randrange(1800)) for n in range(48 * DAYS)]
    times = [ts + timedelta(microseconds=rng.choice([0, 0, 250_000, 123_456])) for ts in times]
    # The last two are in another order as texts than as times.
    times += [change + timedelta(seconds=s) for change in CHANGES for s in (-3600, -1800, -1, 0, 1800, 3600, 3600.5)]
    rows: list[Row] = []
    for n, ts in enumerate(times):
        customer, day = n % len(NAMES), (ts - FIRST).days
        usual = 900 / (1 + customer) ** 0.8 * (1 + 0.2 * math.sin(day / 5 + customer))
        rows.append(
            {
                "id": str(uuid.UUID(int=rng.getrandbits(128), version=4)),
                "customer": f"c{customer}",
                "meter": rng.choice(["tokens", "requests", "storage"]),
                "ts": ts.isoformat().replace("+00:00", "Z"),
                "day": ts.date().isoformat(),
                "units": round(usual * rng.uniform(0.8, 1.2)),
                "price": spelled(rng.randrange(-5_000, 900_000) / 10_000),
                "discount": rng.choice([None, None, 0, 0.05, 0.125]),
                "paid": rng.choice([True, True, False, None]),
                "note": rng.choice(NOTES),
                "tags": rng.choice([None, {"region": "eu", "tries": 2}, {"region": "us"}, ["a", 1]]),
            }
        )
    return rows


EVENTS = Table(
    "events",
    "id text, customer text, meter text, ts timestamptz, day date, units bigint, price numeric, discount numeric,"
    " paid boolean, note text, tags json",
    events(),
)
CUSTOMERS = Table(
    "customers", 'id text, name text, plan text, since date, active boolean, "Credit Limit" numeric', customers()
)
TABLES = [CUSTOMERS, EVENTS]
