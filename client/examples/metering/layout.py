"""The keys, and the events that they store. Days and months are those of UTC.

usage/{customer}/plans                              the plans, by their first days
usage/{customer}/{month}/event/{id}                 an event, with its state and the units that it has taken
usage/{customer}/{month}/used/{period}/{feature}    the units taken in the month, or on one of its days
usage/{customer}/{month}/adjustment/{id}            a charge or a credit
usage/{customer}/{month}/status                     absent while the month is open, then CLOSED, then EXPIRED
usage/{customer}/{month}/invoice                    the bill, which is written once
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

CLOSED, EXPIRED = b"closed", b"expired"
# These keep every key below 4 KiB, and a counter far from its 64 bits.
NAME_BYTES_MAX, UNITS_MAX = 256, 10**12


def escape(name: str) -> str:
    """Keeps a name with a slash from reaching the keys of another. Declared tables undo it."""
    if not isinstance(name, str) or not 0 < len(name.encode()) <= NAME_BYTES_MAX:
        raise ValueError(f"each name and id must be text of 1 to {NAME_BYTES_MAX} bytes")
    return name.replace("%", "%25").replace("/", "%2F")


def customer_prefix(customer: str) -> str:
    return f"usage/{escape(customer)}/"


def month_prefix(customer: str, month: str) -> str:
    if not re.fullmatch(r"[0-9]{4}-(0[1-9]|1[0-2])", month):
        raise ValueError(f"a month is written as 2026-03, not as {month!r}")
    return f"{customer_prefix(customer)}{month}/"


def check_units(units: int) -> None:
    if type(units) is not int or not 0 <= units <= UNITS_MAX:
        raise ValueError(f"units must be an int from 0 to {UNITS_MAX}, not {units!r}")


@dataclass(frozen=True)
class Event:
    """The sender chooses the id and the time, and repeats both. An id belongs to its customer and month."""

    customer: str
    id: str
    feature: str
    units: int
    sent: datetime

    def __post_init__(self) -> None:
        # A malformed event fails here, and not the whole batch that it would join.
        for name in (self.customer, self.id, self.feature):
            escape(name)
        check_units(self.units)
        if not isinstance(self.sent, datetime) or self.sent.utcoffset() is None:
            raise ValueError("an event needs a time with a zone")

    @property
    def time(self) -> str:
        """As JavaScript writes it, so that programs in both languages recognize each other's events."""
        return self.sent.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")

    @property
    def periods(self) -> tuple[str, str]:
        """The month and the day."""
        return self.time[:7], self.time[:10]

    @property
    def prefix(self) -> str:
        return month_prefix(self.customer, self.periods[0])

    @property
    def key(self) -> str:
        return f"{self.prefix}event/{escape(self.id)}"

    @property
    def counters(self) -> list[str]:
        return [f"{self.prefix}used/{period}/{escape(self.feature)}" for period in self.periods]

    @property
    def content(self) -> dict[str, Any]:
        return {"feature": self.feature, "units": self.units, "sent": self.time}

    def matches(self, row: dict[str, Any]) -> bool:
        return all(row.get(field) == value for field, value in self.content.items())
