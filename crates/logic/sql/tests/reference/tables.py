"""The values of the tables. They are the same in every run, so a seed alone repeats a query."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Literal

from terms import Kind

Cell = Decimal | str | bool | date | None

REGIONS = ["north", "North", "south", "east", "Zürich", "東京", "a b"]
SYLLABLES = ["a", "b", "ab", "Z", "é", "É", "e\u0301", "Σ", "ς", "İ", "я", "京", "\uff5a", "😀", *" -,%_'\"\\;\n", "--"]
# Text that resembles another type, and must stay text.
LOOKALIKES = ["007", "null", "true", "2024-02-29", "2023-02-29", " "]
EDGE_DAYS = ["2024-02-29", "2024-01-31", "2023-12-31", "2024-12-30", "2021-01-03", "1969-12-31", "1900-03-01"]
# Two changes of each zone's offset, in UTC. Lord Howe moves by half an hour, Santiago at midnight, and Apia lost a day.
CHANGES = {
    "Europe/Zurich": ["2024-03-31 01:00", "2024-10-27 01:00"],
    "America/New_York": ["2024-03-10 07:00", "2024-11-03 06:00"],
    "Australia/Lord_Howe": ["2024-04-06 15:00", "2024-10-05 15:30"],
    "America/Santiago": ["2024-04-07 03:00", "2024-09-08 04:00"],
    "Pacific/Apia": ["2011-12-30 10:00", "2012-03-31 14:00"],
}
ZONES = [*CHANGES, "Asia/Kathmandu", "UTC"]
FOLDERS = ["a", "ab", "b", "b_c", "é", "京"]


def number(random: Random, whole: int, scale: int) -> Decimal:
    bound = 10 ** (whole + scale) - 1
    return Decimal(random.randint(-bound // 2, bound)).scaleb(-scale)


def any_scale(random: Random) -> Decimal:
    if random.random() < 0.3:
        return Decimal(random.choice(["0", "0.00", "1", "1.0", "1.00", "0.5", "-0.5", "2.50", "-2.5", "1E+2", "100"]))
    return number(random, random.randint(0, 4), random.randint(0, 5))


def huge(random: Random) -> Decimal:
    """Around the limits of doubles and of 64 bits."""
    return Decimal(random.choice([1, -1]) * (2 ** random.choice([0, 31, 53, 59, 62, 63, 64]) + random.randint(-2, 2)))


def word(random: Random) -> str:
    if random.random() < 0.08:
        return random.choice(LOOKALIKES)
    return "".join(random.choices(SYLLABLES, k=random.choice([1, 2, 3, 5, 8, 20])))


def day(random: Random) -> date:
    if random.random() < 0.3:
        return date.fromisoformat(random.choice(EDGE_DAYS))
    return date(2023, 1, 1) + timedelta(random.randrange(800))


def instant(random: Random) -> datetime:
    seconds = random.randrange(86_400) * 10**6
    micros = random.choice([0, 86_400 * 10**6 - 1, seconds, seconds + 500_000, seconds + random.randrange(10**6)])
    return datetime.combine(day(random), datetime.min.time(), UTC) + timedelta(microseconds=micros)


def change(random: Random) -> datetime:
    return datetime.fromisoformat(random.choice(random.choice(list(CHANGES.values())))).replace(tzinfo=UTC)


def near_change(random: Random) -> datetime:
    minutes = random.choice([0, 30 * random.randint(-4, 4), random.randint(-150, 150), random.randint(-1800, 1800)])
    return change(random) + timedelta(minutes=minutes, microseconds=random.choice([0, 0, -1, 250_000]))


def untidy(random: Random) -> Cell:
    amount = number(random, 2, 2)
    return random.choice((amount, amount, str(amount), "007", "N/A", True))


@dataclass(frozen=True)
class Column:
    """Without a `kind`, its values have several types, and DuckDB has their text."""

    name: str
    kind: Kind | None
    make: Callable[[Random], Cell]
    whole: int = 0
    scale: int = 0


FLAT = [
    Column("qty", Kind.NUMBER, lambda random: number(random, 1, 0), 1),
    Column("price", Kind.NUMBER, lambda random: number(random, 3, 2), 3, 2),
    Column("amount", Kind.NUMBER, any_scale, 4, 5),
    # Each fits 64 bits, but their sums and products do not.
    Column("cents", Kind.NUMBER, lambda random: number(random, 18, 0), 18),
    Column("huge", Kind.NUMBER, huge, 20),
    Column("region", Kind.TEXT, lambda random: random.choice(REGIONS)),
    Column("note", Kind.TEXT, word),
    Column("due", Kind.DATE, day),
    Column("seen", Kind.TIMESTAMP, instant),
    Column("untidy", None, untidy),
]
RECORD = [
    *FLAT,
    Column("paid", Kind.BOOLEAN, lambda random: random.random() < 0.6),
    Column("größe in m", Kind.NUMBER, lambda random: number(random, 1, 1), 1, 1),
]
NESTED = [
    *RECORD,
    Column("ship.region", Kind.TEXT, lambda random: random.choice(REGIONS)),
    Column("ship.box.price", Kind.NUMBER, lambda random: number(random, 2, 3), 2, 3),
    Column("tags.0", Kind.TEXT, word),
    Column("tags.1", Kind.TEXT, lambda random: random.choice(REGIONS)),
]


class Table:
    """Rows in the folders `irregular` have nulls and unusual spellings. The others allow the fast paths and indexes."""

    def __init__(
        self, name: str, form: Literal["json", "hash", "plain"], columns: list[Column], size: int, irregular: list[str]
    ) -> None:
        self.name, self.form, self.columns, self.irregular = name, form, columns, irregular
        random = Random(name)
        self.keys = sorted(f"{name}/{random.choice(FOLDERS)}/{row}" for row in range(size))
        self.rows = {
            key: {
                column.name: None if self.is_irregular(key) and random.random() < 0.15 else column.make(random)
                for column in columns
            }
            for key in self.keys
        }

    def is_irregular(self, key: str) -> bool:
        return key.split("/")[-2] in self.irregular


ORDERS = Table("orders", "json", NESTED, 200, FOLDERS)
DENSE = Table("dense", "json", RECORD, 200, [])
# A batch has 4,096 rows: in one range the first is regular, and the second is not.
LARGE = Table("large", "json", RECORD, 5200, FOLDERS[-1:])
HASHES = Table("redis/0/cart", "hash", FLAT, 60, FOLDERS[-2:])
# A plain value cannot be null.
SCORES = Table("scores", "plain", [Column("_value", Kind.NUMBER, any_scale, 4, 5)], 200, [])
TABLES = [ORDERS, DENSE, LARGE, HASHES, SCORES]

# For joins. `qty` and `region` are the keys: each has duplicates, nulls, and values that other tables lack.
SHARED = [
    *(column for column in RECORD if column.name in ("qty", "price", "region", "due", "paid")),
    Column("seen", Kind.TIMESTAMP, near_change),
]
ZONE = Column("tz", Kind.TEXT, lambda random: random.choice(ZONES))
TITLE = Column("title", Kind.TEXT, lambda random: random.choice([" north", "east  ", " a b ", "south", "ééZé", "--n-"]))
TIER = Column("tier", Kind.NUMBER, lambda random: Decimal(random.choice(["0", "1", "1.0", "2.00", "2.5", "7"])), 1, 2)
USAGE = Table("usage", "json", SHARED, 1100, FOLDERS[-1:])
VISITS = Table("visits", "json", [*SHARED, TITLE], 90, FOLDERS[2:])
CUSTOMERS = Table("customers", "json", [*SHARED, ZONE, TITLE], 20, FOLDERS)
RATES = Table("rates", "json", [*SHARED, TIER], 9, FOLDERS)
# A part of a table that has no rows yet. The table exists, because the neighbours of these keys are stored.
VACANT = Table("vacant/2099", "json", SHARED, 0, [])
JOINED = [USAGE, VISITS, CUSTOMERS, RATES, VACANT]

# The table, the column with the number, and that of the group. `_key` stands for the folder in the key.
INDEXES = [
    (DENSE, "price", "region"),
    (DENSE, "amount", "_key"),
    (DENSE, "cents", "amount"),
    (DENSE, "huge", "paid"),
    (DENSE, "qty", "note"),
    (DENSE, "untidy", None),
    (LARGE, "price", "qty"),
    (LARGE, "amount", None),
    (ORDERS, "ship.box.price", "ship.region"),
    (HASHES, "price", "region"),
    (HASHES, "qty", "amount"),
    (SCORES, "_value", "_key"),
]
