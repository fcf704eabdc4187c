"""Earlier months for the table of `bench meter`, and their sums.

Its `--earlier-events` would not do: they all have the time of the command, and one month would grow with the table.
"""

import itertools
import random
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

from harness.cluster import Cluster
from harness.sql.dashboard import COUNTERS, EVENTS
from harness.sql.session import Session

# The declared tables.
EVENTS_TABLE, COUNTERS_TABLE = "meter_events", "meter_counters"
COLUMNS = ("customer:text", "feature:text", "units:bigint", "time:timestamptz", "counted:boolean")
HOUR_MS = 3_600_000
WEEK_MS, MONTH_MS = 7 * 24 * HOUR_MS, 30 * 24 * HOUR_MS
# These values must match crates/logic/sample-events/src/events.rs.
LIVE_MONTH, LIVE_START_MS, LIVE_MS = "2026-03", 1_772_323_200_000, 31 * 24 * HOUR_MS
FEATURES, UNITS_MAX, REFUSED_PERCENT = ("search", "export", "upload", "render", "translate"), 100, 2
PAYING, SKEW = [customer for customer in range(5000) if customer % 100], 0.99


class Event(NamedTuple):
    id: str
    ms: int
    feature: str
    units: int
    is_counted: bool


def now_ms() -> int:
    """The time that `bench meter` gives an event now."""
    return LIVE_START_MS + time.time_ns() // 1_000_000 % LIVE_MS


@cache
def hour_text(hour: int) -> str:
    return time.strftime("%Y-%m-%dT%H", time.gmtime(hour * 3600))


def iso(ms: int) -> str:
    return f"{hour_text(ms // HOUR_MS)}:{ms // 60_000 % 60:02}:{ms // 1000 % 60:02}.{ms % 1000:03}Z"


def name(customer: int) -> str:
    """The letter tells it from the number of a customer in a key."""
    return f"c{customer:06}"


def shares(events: int) -> dict[int, int]:
    """The events of each customer that has some in a month."""
    sums = list(itertools.accumulate(rank**-SKEW for rank in range(1, len(PAYING) + 1)))
    bounds = [0, *(round(events * part / sums[-1]) for part in sums)]
    return {customer: end - start for customer, (start, end) in zip(PAYING, itertools.pairwise(bounds), strict=True) if end > start}


def events_of(customer: int, count: int, start_ms: int) -> Iterator[Event]:
    """A customer's month, which is the same in every table."""
    choices = random.Random(f"{customer} {start_ms}")
    for _ in range(count):
        bits, digits = choices.getrandbits(96), f"{choices.getrandbits(128):032x}"
        yield Event(
            f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}",
            start_ms + (bits >> 48) % MONTH_MS,
            FEATURES[(bits >> 32 & 0xFFFF) % len(FEATURES)],
            1 + (bits >> 16 & 0xFFFF) % UNITS_MAX,
            (bits & 0xFFFF) % 100 >= REFUSED_PERCENT,
        )


def line(customer: int, event: Event, is_together: bool = False) -> str:
    sent = iso(event.ms)
    return (
        f"{EVENTS}{customer:06}/{sent[:7]}/{'event/' if is_together else ''}{event.id}\t"
        f'{{"customer":"{name(customer)}","feature":"{event.feature}","units":{event.units},"time":"{sent}",'
        f'"counted":{"true" if event.is_counted else "false"}}}\n'
    )


class History:
    """Months of 30 days with equally many events, up to `end_ms`. It writes them to `path`, and keeps the sums of the counted ones."""

    def __init__(self, path: Path, end_ms: int, months: int, events_each: int, *, is_together: bool = False) -> None:
        self.path, self.end_ms, self.is_together, self.shares = path, end_ms, is_together, shares(events_each)
        self.start_ms = end_ms - months * MONTH_MS
        # The units by customer and feature.
        self.units: dict[int, Counter[str]] = defaultdict(Counter)
        self.last_week: list[tuple[int, int]] = []
        with path.open("w") as file:
            for customer, count in self.shares.items():
                for age in range(months, 0, -1):
                    events = events_of(customer, count, end_ms - age * MONTH_MS)
                    file.writelines(sorted(self.enter(customer, event) for event in events))

    def enter(self, customer: int, event: Event) -> str:
        """Adds an event to the expected sums, and returns its line for `import`."""
        if event.is_counted:
            self.units[customer][event.feature] += event.units
            if event.ms >= self.end_ms - WEEK_MS:
                self.last_week.append((event.ms, event.units))
        return line(customer, event, self.is_together)

    def hours(self, since_ms: int) -> Counter[int]:
        """The units by the epoch of their hour, since a time in the last week."""
        found: Counter[int] = Counter()
        for ms, units in self.last_week:
            if ms >= since_ms:
                found[ms // HOUR_MS * 3600] += units
        return found

    def last_month(self, customer: int) -> Counter[str]:
        found: Counter[str] = Counter()
        for event in events_of(customer, self.shares[customer], self.end_ms - MONTH_MS):
            if event.is_counted:
                found[event.feature] += event.units
        return found

    def add_to(self, cluster: Cluster, ttl: str | None = None) -> int:
        """Imports the events after a first `bench meter`, declares their tables, and returns the units of that one.

        That command checks all events of a customer against one counter, so this gets the units of all months.
        """
        table, suffix = (EVENTS, f"/{LIVE_MONTH}/used") if self.is_together else (COUNTERS, f"/{LIVE_MONTH}")
        rows = cluster.run("sql", f"select _key, _value from \"{table}\" where _key like '%{suffix}'", "--no-index")["rows"]
        live = Counter({key: int(value) for key, value in rows})
        earlier = Counter({f"{table}{customer:06}{suffix}": units.total() for customer, units in self.units.items()})
        counters = cluster.dir / "counters.tsv"
        counters.write_text("".join(f"{key}\t{units}\n" for key, units in (live + earlier).items()))
        cluster.run("import", self.path, *(["--ttl", ttl] if ttl else []), "--timeout", "300s")
        cluster.run("import", counters, "--timeout", "300s")
        cluster.declare(EVENTS_TABLE, f"{EVENTS}{{owner}}/{{month}}/{'event/' if self.is_together else ''}{{id}}", *COLUMNS)
        cluster.declare(COUNTERS_TABLE, f"{table}{{owner}}{suffix.replace(LIVE_MONTH, '{month}')}", "_value:bigint")
        return live.total()

    def copy_to(self, duck: Session) -> None:
        """Makes a table of the same name with typed columns. `owner` is the number of the customer."""
        types = '{"customer": "text", "feature": "text", "units": "integer", "time": "timestamp", "counted": "boolean"}'
        lines = f"read_csv('{self.path}', delim = '\\t', quote = '', header = false, columns = {{'key': 'text', 'value': 'text'}})"
        columns = f"split_part(key, '/', 3)::integer as owner, unnest(json_transform(value, '{types}'))"
        duck.ask(f"create table {EVENTS_TABLE} as select {columns} from {lines}")
        duck.ask("checkpoint")
