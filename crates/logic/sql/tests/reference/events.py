"""Events as programs write them. Each cell has a typed value for DuckDB, and a spelling for Isotherm."""

import json
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from random import Random
from typing import NamedTuple
from uuid import UUID

TIMES = ["created", "logged", "settled"]
AMOUNTS = ["amount", "balance", "threshold", "discount", "units"]
FLAGS = ["paid", "active", "trial", "opted"]
TYPES = {
    **dict.fromkeys(TIMES, "TIMESTAMP"),
    **dict.fromkeys(AMOUNTS, "DECIMAL(19, 3)"),
    **dict.fromkeys(FLAGS, "BOOLEAN"),
    **dict.fromkeys(["secs", "millis"], "BIGINT"),
    **dict.fromkeys(["sha", "coupon", "tier"], "TEXT"),
    "ratio": "DOUBLE",
    "customer": "UUID",
    "ordered": "DATE",
    "tags": "TEXT[]",
}
US_DATE = "'%m/%d/%Y'"
START = datetime(2024, 2, 28, 21, tzinfo=UTC)
TRUE_WORDS = ["true", "1", "t", "TRUE", "yes", "Y"]
FALSE_WORDS = ["false", "0", "f", "False", "no", "N"]
# One of ten ids is among these, which resemble numbers.
ODD_IDS = ["1234e8", "12e345", "83e201", "0e1234", "0e4321", "1000e1", "100e02", "001234", "123456", "900001"]


class Cell(NamedTuple):
    value: object
    text: str
    is_quoted: bool = True


def iso(time: datetime, nanos: int = 0, offset_minutes: int = 0) -> Cell:
    """Without trailing zeros, as Go writes it. Both systems drop the nanoseconds."""
    text = time.astimezone(timezone(timedelta(minutes=offset_minutes))).isoformat(timespec="microseconds")
    fraction = f"{text[19:26]}{nanos:03}".rstrip("0").rstrip(".")
    return Cell(time, text[:19] + fraction + text[26:].replace("+00:00", "Z"))


def bare(value: object) -> Cell:
    return Cell(value, json.dumps(value), is_quoted=False)


def event(random: Random, second: datetime, customer: UUID, sha: str) -> dict[str, Cell]:
    step = random.choice([10**6, 10**5, 10**4, 1000, 1, 1])
    created = second + timedelta(microseconds=random.randrange(0, 10**6, step))
    # They follow from the microseconds, so that an instant has one spelling.
    nanos = created.microsecond * 7 % 1000
    logged = second + timedelta(milliseconds=random.choice([created.microsecond // 1000, random.randrange(1000)]))
    settled = random.choice([created, second.replace(minute=0, second=0) + timedelta(hours=random.randint(-3, 6))])
    amount = Decimal(random.randint(-500, 10 ** random.randint(2, 6))).scaleb(-2)
    balance, threshold = (Decimal(random.randint(-5, random.choice([25, 250]))) / 2 for _ in range(2))
    discount = Decimal(random.randrange(2000)).scaleb(-2)
    ordered = date(2017, 10, 1) + timedelta(random.randrange(500))
    active, trial, opted = (random.random() < 0.6 for _ in range(3))
    word = random.choice(TRUE_WORDS if opted else FALSE_WORDS)
    coupon, tier = (random.choice(["", "", "TEST", "SPRING", "vip"]), random.choice(["free", "pro", "team"]))
    ratio = random.choice([0.1 + 0.2, 1e-07, 2.5, random.random(), random.random() * 10.0 ** random.randint(-9, 18)])
    return {
        "created": iso(created, nanos),
        "logged": Cell(logged, logged.isoformat(timespec="milliseconds").replace("+00:00", "Z")),
        "settled": iso(settled, nanos if settled == created else 0, random.choice([0, 0, 60, 330, -480])),
        "secs": bare(int(second.timestamp())),
        "millis": bare(int(second.timestamp()) * 1000 + created.microsecond // 1000),
        "amount": Cell(amount, str(amount)),
        "balance": Cell(balance, random.choice([str(balance), f"{balance:.2f}"])),
        "threshold": Cell(threshold, str(threshold)),
        "discount": Cell(discount, str(discount)) if random.random() < 0.7 else Cell(None, ""),
        "units": bare(random.randrange(120)),
        "ratio": bare(ratio),
        "customer": Cell(customer, str(customer)),
        "sha": Cell(sha, sha),
        "paid": bare(random.random() < 0.7),
        "active": Cell(active, str(int(active)), is_quoted=False),
        "trial": Cell(trial, "t" if trial else "f"),
        "opted": Cell(opted, word, is_quoted=word not in ("true", "false", "1", "0")),
        "coupon": Cell(coupon, coupon),
        "tier": Cell(tier, tier),
        "ordered": Cell(ordered, f"{ordered.month}/{ordered.day}/{ordered.year}"),
        "tags": bare(random.sample(["new", "eu", "beta", "gift"], random.randrange(4))),
    }


class Events:
    """The last twentieth of the events lacks some fields, so that chunks with and without nulls exist."""

    def __init__(self, name: str, size: int, by_customer: bool = False, broken: int = 0) -> None:
        self.name, self.is_hash = name, name.startswith("redis/")
        random, second = Random(name), START
        customers = [UUID(int=random.getrandbits(128), version=4) for _ in range(300)]
        ids = ODD_IDS + [f"{random.getrandbits(24):06x}" for _ in range(90)]
        self.rows: dict[str, dict[str, Cell]] = {}
        for number in range(size):
            # Within a burst, only the fractions order the events. Some begin exactly with a bucket.
            second += timedelta(seconds=random.choice([0, 0, 0, 1, 60 - second.second, random.randrange(600)]))
            customer = random.choice(customers)
            row = event(random, second, customer, random.choice(ids))
            if number >= size * 0.95:
                row = {field: cell for field, cell in row.items() if random.random() < 0.85}
            self.rows[f"{name}/{customer}/{number}" if by_customer else f"{name}/{number:05}"] = row
        self.keys = sorted(self.rows)
        self.broken = random.sample(self.keys, broken)

    def record(self, key: str) -> str:
        cells = self.rows[key].items()
        text = ",".join(f'"{name}":"{c.text}"' if c.is_quoted else f'"{name}":{c.text}' for name, c in cells)
        ends = [',"score":NaN}', ',"note":"cut sho', ',"note":"a\tb"}']
        return "{" + text + (ends[self.broken.index(key) % len(ends)] if key in self.broken else "}")


# A range caches 1,024 rows or more, in chunks of up to 4,096.
EVENTS = Events("events", 4400)
DAMAGED = Events("damaged", 1100, by_customer=True, broken=6)
EVENT_HASHES = Events("redis/0/event", 1100)
EVENT_TABLES = [EVENTS, DAMAGED, EVENT_HASHES]
