"""A generated year goes through the example for metering, with concurrent callers, lost outcomes and killed nodes.

The seed chooses the plans and the events. Which of them a limit or a close turns away is left to the races, so `Books`
prices what the callers were told. It uses neither the example nor the cluster.
"""

import calendar
import itertools
import math
import os
import random
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from functools import partial
from threading import Event as Flag

from isotherm_client import Client, OutcomeUnknownError, RowOutcome, UnavailableError

from billing import adjust, close, expire_events
from changes import correct, release, settle
from harness.cluster import kill
from harness.temporary import temporary_cluster
from metering_tables import declare_tables
from plans import allow, set_price
from recording import Event, backfill, record, record_all, reserve
from reports import chart, invoices

SEED = int(os.environ.get("ISOTHERM_YEAR_SEED", "1"))
YEAR, PATIENT_S, KILL_MONTHS = 2024, 120, (2, 6, 10)
# Each is a prefix, a pattern, an escape or another spelling of a neighbour.
CUSTOMERS = ["a", "a/2024-03", "a%2F2024-03", "a_%", "a'\"\\é😀", "/" * 256]
FEATURES = ["1e3", "1000", "2024-03/x%"]
IDS = ["1", "01", "1.0", "../status", "%2F", "/", " ", "null", "\u00e9", "e\u0301", "%" * 256]
# These only record, so their counters never fall, and it is known afterwards whether a refusal was right.
PLAIN = CUSTOMERS[::3]
DIFFERENCES = """
    SELECT feature FROM (
        SELECT feature, taken FROM monthly WHERE customer = $1 AND month = $2
        UNION ALL SELECT feature, -taken FROM events WHERE customer = $1 AND month = $2)
    GROUP BY feature HAVING sum(taken) <> 0"""


def day_of(event):
    return event.sent.astimezone(UTC).date()


class Books:
    def __init__(self):
        self.plans = defaultdict(dict)
        self.answers, self.billed, self.adjustments = {}, {}, {}

    def told(self, event, answer):
        """Every delivery of an event must get the same answer."""
        assert self.answers.setdefault(event, answer) == answer, event
        if answer.state == "counted":
            self.billed.setdefault(event, event.units)

    def terms(self, customer, day, feature):
        while day not in self.plans[customer]:
            day -= timedelta(days=1)
        return day, self.plans[customer][day][feature]

    def usage(self, customer, month, feature):
        """The day of each unit, in order."""
        own = [e for e in self.billed if (e.customer, e.feature) == (customer, feature) and day_of(e).month == month]
        return sorted(day for event in own for day in [day_of(event)] * self.billed[event])

    def invoice(self, customer, month):
        """Prices one unit after the other. Returns the lines, with their amounts in cents."""
        prices = defaultdict(list)
        for feature in FEATURES:
            for earlier, day in enumerate(self.usage(customer, month, feature)):
                since, terms = self.terms(customer, day, feature)
                price = [price for above, price in terms["tiers"] if above <= earlier][-1]
                prices[feature, str(since)].append(Fraction(price))
        lines = {key: (len(each), math.floor(sum(each) * 100 + Fraction(1, 2))) for key, each in prices.items()}
        return lines | {name: cents for (*of, name), cents in self.adjustments.items() if of == [customer, month]}

    def check_limits(self, customer, month):
        used = {feature: self.usage(customer, month, feature) for feature in FEATURES}
        for event, answer in self.answers.items():
            if (event.customer, day_of(event).month) == (customer, month):
                day, days = day_of(event), used[event.feature]
                terms = self.terms(customer, day, event.feature)[1]
                left = {"monthly": terms["per_month"] - len(days), "daily": terms["per_day"] - days.count(day)}
                assert min(left.values()) >= 0, event
                if answer.state == "refused":
                    assert left[answer.why] < event.units, event
                    assert answer.remaining is None or left[answer.why] <= answer.remaining < event.units, event


class Forgetful:
    """A client that now and then fails before a call, or loses the outcome of one that it has made."""

    def __init__(self, client, rng):
        self.client, self.rng = client, rng

    def __getattr__(self, method):
        def call(*arguments, **options):
            luck = self.rng.random()
            if luck < 0.01:
                raise UnavailableError("the test has dropped the call")
            result = getattr(self.client, method)(*arguments, **options)
            if luck < 0.06 and method == "insert":
                lost = RowOutcome("unknown", error=OutcomeUnknownError("lost"))
                return [lost if self.rng.random() < 0.5 else one for one in result]
            if luck < 0.04:
                raise OutcomeUnknownError("the test has lost the outcome")
            return result

        return call


class Year:
    def __init__(self, db, pool):
        self.rng, self.books, self.pool = random.Random(SEED), Books(), pool
        self.db, self.closed = Forgetful(db, random.Random(SEED)), {}

    def call(self, function, *arguments):
        """Repeats after an error, as the example tells its callers to."""
        deadline = time.monotonic() + PATIENT_S
        while True:
            try:
                return function(self.db, *arguments)
            except (OutcomeUnknownError, UnavailableError):
                if time.monotonic() > deadline:
                    raise

    def at_once(self, jobs):
        return [future.result() for future in [self.pool.submit(job) for job in jobs]]

    def new_plan(self, customer, since):
        rng, plan = self.rng, {}
        for feature in FEATURES:
            starts = [0, *sorted(rng.sample(range(1, 150), rng.randrange(3)))]
            tiers = [(above, Decimal(rng.randrange(400) * 5).scaleb(-3)) for above in starts]
            limits = (120, 50) if customer in PLAIN else (rng.randrange(150, 400), rng.randrange(40, 150))
            plan[feature] = {"tiers": tiers, "per_month": limits[0], "per_day": limits[1]}
            self.call(allow, customer, feature, *limits)
            self.call(set_price, customer, feature, since, tiers)
        self.books.plans[customer][since] = plan

    def new_event(self, customer, month, event_id):
        """Many are at the edges of the month, which lie in another month by the sender's clock."""
        rng, start = self.rng, datetime(YEAR, month, 1, tzinfo=UTC)
        length = timedelta(days=calendar.monthrange(YEAR, month)[1]) - timedelta(microseconds=1)
        sent = start + length * rng.choice([0, 1, rng.random(), rng.random()])
        zone = timezone(timedelta(hours=rng.randrange(-12, 15)))
        return Event(customer, event_id, rng.choice(FEATURES), rng.randrange(40), sent.astimezone(zone))

    def deliver(self, function, events):
        for event, answer in zip(events, self.call(function, events), strict=True):
            self.books.told(event, answer)

    def single(self, event):
        self.books.told(event, self.call(record, event))

    def reservation(self, event, units, endings):
        """Its endings race, and without any it is left to the close."""
        if self.call(reserve, event).state == "reserved":
            return [partial(self.end, event, ending, units) for ending in endings]
        return []

    def end(self, event, ending, units):
        if ending is settle and self.call(settle, event, units):
            assert self.books.answers.setdefault(event, "settled") == "settled"
            self.books.billed[event] = units
        elif ending is release and self.call(release, event):
            assert self.books.answers.setdefault(event, "released") == "released"

    def corrections(self, event, first, second):
        """The first arrives again after the second."""
        for number, units, is_repeat in [(1, first, False), (2, second, False), (1, first, True)]:
            if self.call(correct, event, number, units) and not is_repeat:
                self.books.billed[event] = units

    def adjustment(self, customer, month, name, cents):
        if self.call(adjust, customer, f"{YEAR}-{month:02}", name, Decimal(cents).scaleb(-2)):
            self.books.adjustments[customer, month, name] = cents

    def until_late(self, template, has_begun, is_over):
        """Keeps writing, so that the close of this month always meets a writer."""
        try:
            for number in itertools.count():
                was_over, event = is_over.is_set(), replace(template, id=f"{template.id}-{number}", units=1)
                self.deliver(backfill, [event])
                has_begun.set()
                if self.books.answers[event].state == "late":
                    return
                assert not was_over, "a closed month takes events"
        finally:
            has_begun.set()

    def closing(self, customer, month, after=None):
        assert after is None or after.wait(PATIENT_S)
        invoice = self.call(close, customer, f"{YEAR}-{month:02}")
        assert self.closed.setdefault((customer, month), invoice) == invoice, "a closed invoice has changed"

    def reconcile(self, customer, month):
        assert self.call(lambda db: db.query(DIFFERENCES, customer, f"{YEAR}-{month:02}")).rows == []

    def run_month(self, month, fault):
        rng, jobs, events, reservations = self.rng, [], [], []
        for customer in CUSTOMERS:
            if rng.random() < 0.4:
                self.new_plan(customer, date(YEAR, month, rng.randrange(1, 29)))
            # Every month and every customer uses the same ids.
            events += [self.new_event(customer, month, name) for name in [*IDS, *map(str, range(2, 12))]]
            jobs.append(partial(self.reconcile, customer, month))
            if customer not in PLAIN:
                history = [self.new_event(customer, month, f"old/{n}") for n in range(3)]
                jobs += [partial(self.deliver, backfill, history)] * 2
                for n in range(2):
                    endings = rng.choice([[], [settle], [release], [settle, release], [settle, settle]])
                    job = self.new_event(customer, month, f"job/{n}")
                    reservations.append(partial(self.reservation, job, rng.randrange(50), endings))
        deliveries = events + rng.sample(events, len(events) // 2)
        rng.shuffle(deliveries)
        jobs += [partial(self.single, event) for event in deliveries[:12]]
        jobs += [partial(self.deliver, record_all, deliveries[at : at + 25]) for at in range(12, len(deliveries), 25)]
        jobs += reservations
        rng.shuffle(jobs)
        jobs.insert(len(jobs) // 2, fault)
        jobs = [ending for endings in self.at_once(jobs) for ending in endings or []]

        impostors = [replace(event, units=event.units + 1) for event in rng.sample(events, 5)]
        assert {answer.state for answer in self.call(record_all, impostors)} == {"conflict"}

        # All these race with the close of their month.
        for event in rng.sample([event for event in events if event.customer not in PLAIN], 5):
            jobs.append(partial(self.corrections, event, rng.randrange(40), rng.randrange(40)))
        jobs += [partial(self.adjustment, rng.choice(CUSTOMERS), month, "a/1", rng.randrange(-500, 500))] * 2
        busy, has_begun, is_over = rng.choice([name for name in CUSTOMERS if name not in PLAIN]), Flag(), Flag()
        jobs += [partial(self.closing, customer, month, has_begun) for customer in [*CUSTOMERS, busy]]
        rng.shuffle(jobs)
        stream = self.pool.submit(self.until_late, self.new_event(busy, month, "stream"), has_begun, is_over)
        try:
            self.at_once(jobs)
        finally:
            is_over.set()
        stream.result()
        return events

    def check_month(self, customer, month):
        invoice, expected = self.closed[customer, month], self.books.invoice(customer, month)
        lines = {}
        for line in invoice["lines"]:
            if "adjustment" in line:
                lines[line["adjustment"]] = line["amount"] * 100
            else:
                lines[line["feature"], line["since"]] = line["units"], line["amount"] * 100
        assert lines == expected and len(lines) == len(invoice["lines"]), (customer, month)
        assert invoice["total"] * 100 == sum(line if isinstance(line, int) else line[1] for line in expected.values())
        if customer in PLAIN:
            self.books.check_limits(customer, month)
        feature = FEATURES[month % len(FEATURES)]
        drawn = self.call(chart, customer, f"{YEAR}-{month:02}", feature)
        assert [day for day, units, _ in drawn for _ in range(int(units))] == self.books.usage(customer, month, feature)

    def disturb(self, month, events):
        """Tries what could change a billed month: a replay, before and after the end of its events."""
        self.deliver(record_all, events)
        self.at_once(partial(self.call, expire_events, customer, f"{YEAR}-{month:02}") for customer in CUSTOMERS)
        assert {answer.state for answer in self.call(backfill, events)} == {"expired"}


def test_generated_year_is_billed_exactly_and_no_closed_invoice_changes():
    with temporary_cluster("--ranges", 1) as cluster, ThreadPoolExecutor(8) as pool:
        cluster.schedule(False)
        declare_tables(cluster)
        # These put counters, events and the bounds of some months into different ranges.
        for key in ["usage/a/events/2024-03", "usage/a%2F2024-03/events/2024-06/~", "usage/a_%25/events/2024-10/5"]:
            cluster.run("range", "split", key)

        def leader():
            """Any node will do during an election."""
            found = cluster.run("range", "show", "usage/a/")["leader"]
            return next((node for node in cluster.nodes() if node["id"] == found), cluster.nodes()[0])

        with Client([node["address"] for node in cluster.nodes()]) as db:
            year, events = Year(db, pool), {}
            for customer in CUSTOMERS:
                year.new_plan(customer, date(YEAR - 1, 12, 15))
            for month in range(1, 13):
                events[month] = year.run_month(month, partial(kill, leader()) if month in KILL_MONTHS else lambda: None)
                if month in KILL_MONTHS:
                    cluster.up()
                for customer in CUSTOMERS:
                    year.check_month(customer, month)
                if month > 2:
                    year.disturb(month - 2, events[month - 2])

            for customer in CUSTOMERS:
                # This would reprice every month that was computed again.
                year.new_plan(customer, date(YEAR, 1, 1))
                year.at_once(partial(year.closing, customer, month) for month in range(1, 13))
                totals = [(f"{YEAR}-{month:02}", year.closed[customer, month]["total"]) for month in range(1, 13)]
                assert year.call(invoices, customer) == totals

    states = {getattr(answer, "state", answer) for answer in year.books.answers.values()}
    assert states >= {"counted", "refused", "late"}
