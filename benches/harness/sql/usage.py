"""The panels of `old-table` and `soak`, the questions of the former, and the checks of their answers."""

import itertools
import random
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TypeVar

from harness.process import require
from harness.sql import history, sockets
from harness.sql.history import EVENTS_TABLE, HOUR_MS, MONTH_MS, WEEK_MS, History, iso
from harness.sql.queries import Cell, Table
from harness.sql.session import Answer, Client

PANELS = BY_FEATURE, BY_HOUR, TOP_TEN, ONE_CUSTOMER = "features", "hours of a week", "top ten", "one customer"
COUNTED = f"from {EVENTS_TABLE} where counted"
# The events of `bench meter` have their customer only in the key.
OWNER = "split_part(_key, '/', 3)"
Label = str | int
Some = TypeVar("Some", bound=Label)


def label(cell: Cell) -> Label:
    """A feature, or the number of a customer, or the epoch of an hour, however a client spells them."""
    value = sockets.cell(cell.encode(), False) if isinstance(cell, str) else cell
    return value if isinstance(value, str) and not value.isdecimal() else int(value)


def totals(rows: Table) -> dict[Label, int]:
    found = {label(group): int(units) for group, units in rows}
    require(len(found) == len(rows), f"wrong answer: a group comes twice in {rows}")
    return found


def added(what: str, rows: Table, earlier: Mapping[Some, int]) -> dict[Label, int]:
    """The groups that have more than their earlier units, and by how much."""
    found = Counter(totals(rows))
    found.subtract(earlier)
    for group, units in found.items():
        require(units >= 0, f"wrong total of {what}: {group} lacks {-units} earlier units")
    return +found


def require_equal(what: str, rows: Table, expected: Mapping[Some, int]) -> None:
    require(not added(what, rows, expected), f"wrong total of {what}: {rows} instead of {dict(expected)}")


@dataclass
class Refresh:
    since_ms: int
    customer: int
    statements: dict[str, str]
    answers: dict[str, Answer]

    @property
    def ms(self) -> float:
        return sum(answer.ms for answer in self.answers.values())


class Usage:
    """Asks about one table. Every table gets the same customers in the same order."""

    def __init__(self, earlier: History, owner: str = OWNER) -> None:
        self.earlier, self.owner = earlier, owner
        customers = random.Random(1).sample(list(earlier.units), len(earlier.units))
        self.of_panels, self.of_questions = itertools.cycle(customers), itertools.cycle(customers[::-1])
        self.absent_units = itertools.count(1_000_000)
        self.by_feature = sum(earlier.units.values(), Counter[str]())
        self.by_customer: dict[Label, int] = {customer: units.total() for customer, units in earlier.units.items()}

    def counted_anew(self) -> str:
        """Selects the counted rows by a condition that no kept total has. A new bound would not do, because a total follows its bounds."""
        return f"{COUNTED} and units <> {next(self.absent_units)}"

    def refresh(self, client: Client, is_first: bool = False) -> Refresh:
        now, customer = history.now_ms(), next(self.of_panels)
        counted = self.counted_anew() if is_first else COUNTED
        require(now >= self.earlier.end_ms, "the times of `bench meter` have begun their month again: repeat the run")
        statements = {
            BY_FEATURE: f"select feature, sum(units) {counted} group by feature",
            BY_HOUR: f"""select date_trunc('hour', "time"), sum(units) {counted}"""
            f""" and "time" >= '{iso(now - WEEK_MS)}' group by 1 order by 1""",
            TOP_TEN: f"select {self.owner}, sum(units) {counted} group by 1 order by 2 desc, 1 limit 10",
            ONE_CUSTOMER: f"select feature, sum(units) {counted} and customer = '{history.name(customer)}' group by 1",
        }
        return Refresh(now - WEEK_MS, customer, statements, {name: client.ask(text) for name, text in statements.items()})

    def check(self, client: Client, refresh: Refresh, least: int, most: int) -> int:
        """The events after the history have had from `least` to `most` units. Returns the least for the next refresh."""
        rows = {name: client.rows(answer) for name, answer in refresh.answers.items()}
        features = added(BY_FEATURE, rows[BY_FEATURE], self.by_feature)
        hours = added(BY_HOUR, rows[BY_HOUR], self.earlier.hours(refresh.since_ms))
        past = [hour for hour in hours if int(hour) < self.earlier.end_ms // HOUR_MS * 3600]
        require(not past, f"wrong total of {BY_HOUR}: the past hours {past} have grown")
        live = [least, sum(features.values()), sum(hours.values()), most]
        require(live == sorted(live), f"wrong total: the new units before, by feature, by hour and afterwards are {live}")
        self.check_top_ten(rows[TOP_TEN], most)
        require_equal(f"customer {refresh.customer}", rows[ONE_CUSTOMER], self.earlier.units[refresh.customer])
        return live[2]

    def check_top_ten(self, rows: Table, most: int) -> None:
        found = totals(rows)
        gains = added(TOP_TEN, rows, {customer: self.by_customer.get(customer, 0) for customer in found})
        others = max(units for customer, units in self.by_customer.items() if customer not in found)
        order = [*found.values(), others]
        is_right = len(found) == 10 and order == sorted(order, reverse=True) and sum(gains.values()) <= most
        require(is_right, f"wrong total of {TOP_TEN}: {found}, after at most {most} new units, and another has {others}")

    def first_question(self, client: Client) -> float:
        """Asks for the last month of a new customer, checks the answer, and returns its duration."""
        customer, end = next(self.of_questions), self.earlier.end_ms
        answer = client.ask(
            f"select feature, sum(units) {self.counted_anew()} and customer = '{history.name(customer)}'"
            f""" and "time" >= '{iso(end - MONTH_MS)}' and "time" < '{iso(end)}' group by 1"""
        )
        require_equal(f"the month of customer {customer}", client.rows(answer), self.earlier.last_month(customer))
        return answer.ms
