"""The example for metering, one rule at a time, and what the manual quotes of it."""

import json
import os
import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest
from isotherm_client import FORGOTTEN, AccessDeniedError, Client, Credentials, GuardFailedError, op

from billing import BillingError, adjust, close, expire_events, usage_lines
from changes import correct, release, release_abandoned, settle
from harness.process import ROOT, wait_until
from harness.temporary import temporary_cluster
from installed import EXAMPLE, EXCERPT, NODE_PROJECT, declare_tables, output, python
from layout import Event, customer_prefix
from plans import subscribe
from recording import Answer, backfill, record, record_all, reserve
from reports import chart, differences, invoices

PAGE = (ROOT / "docs/book/programming/recipes.md").read_text()
MAY = "2026-05"
TIERS = [(0, Decimal("0.05")), (100, Decimal("0.02"))]
COUNTED = Answer("counted")
# Each is a prefix, a pattern, an escape or another spelling of a neighbour.
NAMES = ["a", "a_b", "a-b", "a%", "a/b", "a%2Fb", "a/2026-05", "a\\_b", "a'\"\0é", "1e3", "1000", "/" * 256]


@pytest.fixture(scope="module")
def cluster():
    """Of its own, because the declared tables would change what other tests see."""
    with temporary_cluster("--nodes", 1, "--ranges", 1) as cluster:
        declare_tables(cluster)
        yield cluster


@pytest.fixture
def addresses(cluster):
    return [node["address"] for node in cluster.nodes()]


@pytest.fixture
def db(addresses):
    with Client(addresses) as client:
        client.batch([op.delete(entry.key_bytes) for entry in client.scan("", keys_only=True)])
        plan = {"search": {"tiers": TIERS, "per_month": 150, "per_day": 100}, "export": {"tiers": TIERS}}
        subscribe(client, "dock", date(2026, 1, 1), plan)
        yield client


def event(event_id, units, day=10, feature="search", customer="dock"):
    return Event(customer, event_id, feature, units, datetime(2026, 5, day, 9, tzinfo=UTC))


def before_next(db, monkeypatch, method, interruption, skipped=0):
    """Runs `interruption` just before a call of the client, as another process could."""
    original, calls = getattr(db, method), iter(range(skipped))

    def interrupted(*arguments, **options):
        if next(calls, None) is None:
            monkeypatch.setattr(db, method, original)
            interruption()
        return original(*arguments, **options)

    monkeypatch.setattr(db, method, interrupted)


def test_excerpts_of_the_manual_are_in_the_example():
    section = PAGE[: PAGE.index("\n## A wallet\n")]
    blocks = re.findall(r"^```python\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)
    assert blocks
    for block in blocks:
        named = EXCERPT.match(block)
        assert named and "\n" + block[named.end() :] in (EXAMPLE / named[1]).read_text(), block


@pytest.mark.parametrize("libraries", ["newest", "oldest"])
def test_first_invoice_prints_what_the_manual_shows_each_time(db, addresses, libraries):
    shown = re.search(r"first_invoice\.py.*?```text\n(.*?)```", PAGE, re.DOTALL)[1]
    interpreter, env = python(libraries)
    assert [output(interpreter, EXAMPLE / "first_invoice.py", *addresses, env=env) for _ in range(2)] == [shown] * 2


@pytest.mark.parametrize("forgets", [False, True])
def test_id_has_one_answer_and_a_refusal_says_what_remains(db, monkeypatch, forgets):
    transact_many = db.transact_many

    def without_values(transactions):
        outcomes = transact_many(transactions)
        for outcome in outcomes:
            if isinstance(outcome, GuardFailedError):
                outcome.seen = FORGOTTEN
        return outcomes

    if forgets:
        monkeypatch.setattr(db, "transact_many", without_values)
    steps = [
        (event("huge", 101), Answer("refused", "2026-05-10", 100)),
        (event("e1", 60), COUNTED),
        (event("e2", 50), Answer("refused", "2026-05-10", 40)),
        (event("e3", 95, day=11), Answer("refused", MAY, 90)),
        (event("e4", 90, day=11), COUNTED),
        (event("e5", 1, feature="unsold"), Answer("refused", MAY, 0)),
        (event("e1", 1), Answer("conflict")),
        (event("e1", 60, day=12), Answer("conflict")),
        (event("e1", 60, feature="export"), Answer("conflict")),
        (event("e2", 0), Answer("conflict")),
    ]
    for one, expected in steps * 2:
        assert record(db, one) == expected, one
    assert close(db, "dock", MAY)["total"] == 6


def test_overlapping_batches_give_each_event_one_answer(db, lossy):
    events = [event(f"e{n // 2}", 10) for n in range(30)]
    with Client([lossy]) as through_proxy, ThreadPoolExecutor(4) as pool:
        first, *others = pool.map(record_all, [through_proxy] * 4, [events] * 4)
    assert first[::2] == first[1::2] and first[::2].count(COUNTED) == 10 and others == [first] * 3
    assert db.get("usage/dock/2026-05/used/2026-05/search") == b"100"


def test_event_is_not_refused_if_its_duplicate_overtakes_it(db, monkeypatch):
    assert reserve(db, event("job", 100)).state == "reserved"

    def overtake():
        assert release(db, event("job", 100)) and record(db, event("e1", 60)) == COUNTED

    before_next(db, monkeypatch, "transact_many", overtake, skipped=1)
    assert record(db, event("e1", 60)) == COUNTED


@pytest.mark.parametrize(
    "wrong",
    [
        *({field: name} for field in ("customer", "id", "feature") for name in ("", None, "é" * 129, "\ud800")),
        *({"units": units} for units in (None, -1, 0.5, True, "1", 2**63)),
        {"sent": datetime.fromisoformat("2026-05-10T09:00")},
    ],
)
def test_malformed_event_cannot_be_made(wrong):
    with pytest.raises(ValueError):
        replace(event("e1", 1), **wrong)


@pytest.mark.parametrize("tiers", [[], TIERS[1:], TIERS[::-1], [*TIERS, TIERS[1]], [(0, 0.05)], [(0, Decimal("inf"))]])
def test_plan_must_give_every_unit_one_exact_price(db, tiers):
    with pytest.raises(ValueError, match="price"):
        subscribe(db, "dock", date(2026, 1, 1), {"search": {"tiers": tiers}})


def test_counter_that_is_no_integer_refuses_nothing(db):
    record(db, event("e1", 30))
    db.put("usage/dock/2026-05/used/2026-05/search", "30.0")
    with pytest.raises(GuardFailedError, match="not an integer"):
        record(db, event("e2", 10))
    db.put("usage/dock/2026-05/used/2026-05/search", 30)
    assert record(db, event("e2", 10)) == COUNTED


def test_backfill_passes_the_limits_but_not_a_refusal(db):
    refusal = record(db, event("e1", 120))
    assert backfill(db, [event("e1", 120), event("e2", 200), event("e2", 200)]) == [refusal, COUNTED, COUNTED]
    assert record(db, event("e3", 1, day=11)) == Answer("refused", MAY, 0)
    assert correct(db, event("e2", 200), "c1", 180)
    assert close(db, "dock", MAY)["total"] == Decimal("6.60")


def test_reservation_ends_once(db):
    old, settled, forgotten = event("old", 90), event("settled", 30, day=12), event("forgotten", 30, day=12)
    assert {reserve(db, one).state for one in (old, settled, forgotten)} == {"reserved"}
    assert record(db, event("e1", 1, day=13)).state == "refused" and usage_lines(db, "dock", MAY) == []
    with pytest.raises(ValueError, match="settled first"):
        correct(db, settled, "c1", 1)
    release_abandoned(db, "dock", MAY, datetime(2026, 5, 11, tzinfo=UTC))
    assert not settle(db, old, 1) and release(db, old) and reserve(db, old).state == "released"
    assert settle(db, settled, 40) and settle(db, settled, 40) and not release(db, settled)
    with pytest.raises(ValueError, match="applied with 40"):
        settle(db, settled, 41)
    assert record(db, event("e2", 80, day=13)) == COUNTED
    assert close(db, "dock", MAY)["total"] == Decimal("5.40")
    assert not settle(db, forgotten, 30) and chart(db, "dock", MAY, "search")[-1] == ("2026-05-31", 0, 120)


def test_repeated_correction_does_not_undo_a_later_one(db):
    one = event("e1", 60)
    record(db, one)
    assert correct(db, one, "c1", 10) and correct(db, one, "c2", 20) and correct(db, one, "c1", 10)
    assert record(db, one) == COUNTED and close(db, "dock", MAY)["total"] == 1
    assert correct(db, one, "c2", 20) and not correct(db, one, "c3", 30)
    for other in (event("e1", 61), event("e2", 60)):
        with pytest.raises(ValueError, match="not stored"):
            correct(db, other, "c1", 10)


def test_write_that_began_before_the_close_does_not_change_the_month(db, monkeypatch):
    record(db, event("e1", 60))
    before_next(db, monkeypatch, "transact_many", lambda: close(db, "dock", MAY))
    assert record(db, event("e2", 10)) == Answer("late")
    assert not adjust(db, "dock", MAY, "a1", Decimal(1))
    assert usage_lines(db, "dock", MAY) == close(db, "dock", MAY)["lines"]


def test_slow_close_does_not_replace_the_invoice(db, monkeypatch):
    record(db, event("e1", 60))
    before_next(db, monkeypatch, "query", lambda: (close(db, "dock", MAY), expire_events(db, "dock", MAY)))
    assert close(db, "dock", MAY)["total"] == 3 and invoices(db, "dock") == [(MAY, 3)]


def test_replay_after_the_events_have_expired_counts_nothing(db):
    events = [event(f"e{n}", 1, feature="export") for n in range(1001)]
    record_all(db, events)
    with pytest.raises(BillingError, match="no invoice"):
        expire_events(db, "dock", MAY)
    invoice = close(db, "dock", MAY)
    expire_events(db, "dock", MAY)
    assert set(record_all(db, events[:3]) + backfill(db, events[-3:])) == {Answer("expired")}
    assert list(db.scan("usage/dock/2026-05/event/")) == [] == differences(db, "dock", MAY)
    assert close(db, "dock", MAY) == invoice and chart(db, "dock", MAY, "export")[9] == ("2026-05-10", 1001, 1001)


def test_feature_without_a_price_stops_the_invoice_until_it_has_one(db):
    backfill(db, [event("e1", 60, feature="unsold")])
    with pytest.raises(BillingError, match="no price for 'unsold' on 2026-05-10"):
        close(db, "dock", MAY)
    subscribe(db, "dock", date(2026, 5, 10), {"unsold": {"tiers": TIERS}})
    assert close(db, "dock", MAY)["total"] == 3


def test_rows_of_another_program_stop_the_invoice(db):
    record(db, event("e1", 60))
    row, key = {"feature": "search", "sent": "2026-05-11T00:00:00Z", "state": "counted"}, "usage/dock/2026-05/event/e2"
    db.put(key, row)
    with pytest.raises(BillingError, match="without units"):
        close(db, "dock", MAY)
    db.put(key, {**row, "taken": 5})
    assert differences(db, "dock", MAY) == [(MAY, "search", 60, 65), ("2026-05-11", "search", 0, 5)]
    with pytest.raises(BillingError, match="differ"):
        close(db, "dock", MAY)


def test_only_a_month_that_has_ended_can_be_closed(db):
    for month, why in [("2999-01", "not ended"), ("2026-5", "written as"), ("2026-05/event", "written as")]:
        with pytest.raises(ValueError, match=why):
            close(db, "dock", month)


def test_adjustment_has_whole_cents_and_one_amount(db):
    assert adjust(db, "dock", MAY, "a1", Decimal("-1.5")) and adjust(db, "dock", MAY, "a1", Decimal("-1.50"))
    for amount, why in [(Decimal(2), "another adjustment"), (Decimal("0.001"), "cents"), (1.5, "Decimal")]:
        with pytest.raises(ValueError, match=why):
            adjust(db, "dock", MAY, "a1", amount)
    assert str(close(db, "dock", MAY)["total"]) == "-1.50"


def test_tenant_sees_its_own_dashboard_and_no_other():
    with temporary_cluster("--secure", "--nodes", 1, "--ranges", 1) as cluster:
        declare_tables(cluster)
        address, tenant, others = [cluster.nodes()[0]["address"]], "a/%", ["a", "a/%b"]
        with Client(address, credentials=Credentials.from_dir(cluster.env["ISOTHERM_CERTS"])) as db:
            for units, name in enumerate([tenant, *others], 1):
                subscribe(db, name, date(2026, 1, 1), {"search": {"tiers": TIERS}})
                record(db, event("e1", 20 * units, day=2, customer=name))
                close(db, name, MAY)
        token = cluster.dir / "token"
        cluster.run("user", "create", "tenant")
        cluster.run("grant", "tenant", "read", "--prefix", customer_prefix(tenant))
        assert cluster.succeeds("token", "create", "tenant", "--out", token)
        read = ["get", customer_prefix(tenant) + "plans", "--certs", token]
        wait_until("the node knows the token", lambda: cluster.succeeds(*read), 60)
        with Client(address, credentials=Credentials.from_dir(token)) as db:
            assert [row[1:] for row in chart(db, tenant, MAY, "search")] == [(0, 0), (20, 20)] + [(0, 20)] * 29
            assert invoices(db, tenant) == [(MAY, 1)] and differences(db, tenant, MAY) == []
            for call in (
                *(lambda name=name: invoices(db, name) for name in others),
                lambda: db.query("SELECT count(*) FROM events"),
                lambda: record(db, event("e2", 1, customer=tenant)),
            ):
                with pytest.raises(AccessDeniedError):
                    call()


@pytest.fixture
def in_node(lossy):
    """Makes calls, which are events or the arguments of `bill`. Returns their results, or their errors."""

    def run(*calls):
        listed = [[c.customer, c.id, c.feature, c.units, c.time] if isinstance(c, Event) else c for c in calls]
        ending = f"""const outcomes = [];
            for (const args of {json.dumps(listed)}) {{
              const call = args.length === 2 ? bill(...args) : record(...args.slice(0, 4), new Date(args[4]));
              outcomes.push(await call.catch((error) => error.message));
            }}
            console.log(JSON.stringify(outcomes));"""
        source = (NODE_PROJECT / "recipes-in-node-js.js").read_text()
        program = NODE_PROJECT / f"metering-{os.getpid()}.js"
        program.write_text(source.replace("db.close();", ending))
        return json.loads(output("node", program, lossy, cwd=NODE_PROJECT).splitlines()[-1])

    return run


def test_node_js_and_python_share_their_events(db, in_node):
    e1, e2, e3, e4 = event("e1", 60), event("e2", 50), event("e3", 30), event("e4", 1)
    record(db, e1)
    others = [event("e1", 1), event("e1", 60, day=11), event("e1", 60, feature="export")]
    assert in_node(e1, e2, e3, e2, *others) == ["counted", "refused", "counted", "refused", *["conflict"] * 3]
    assert record_all(db, [e2, e3]) == [Answer("refused", MAY, 40), COUNTED]
    assert close(db, "dock", MAY)["total"] == Decimal("4.50")
    assert in_node(e3, e4, ["dock", MAY]) == ["counted", "late", [["search", "1.35"]]]
    expire_events(db, "dock", MAY)
    assert in_node(e3) == ["expired"]


def test_node_js_bills_only_the_events_of_a_customer(db, in_node):
    events = [event("e/1", 100, feature=name, customer=name) for name in NAMES]
    outcomes = in_node(*events, *([name, MAY] for name in [*NAMES, "%"]))
    assert outcomes == ["counted"] * len(NAMES) + [[[name, "1.5"]] for name in NAMES] + [[]]
    assert record_all(db, events) == [COUNTED] * len(NAMES)


def test_node_js_stores_nothing_of_a_malformed_event_or_beside_a_broken_counter(db, in_node):
    db.put("usage/dock/2026-05/used/2026-05/search", "30.0")
    steps = [("e1", -1, "units"), ("e1", 0.5, "units"), ("", 1, "text"), (None, 1, "text"), ("\ud800", 1, "Unicode")]
    steps.append(("e1", 1, "not an integer"))
    outcomes = in_node(*(["dock", event_id, "search", units, "2026-05-10"] for event_id, units, _ in steps))
    assert all(why in outcome for (*_, why), outcome in zip(steps, outcomes, strict=True)), outcomes
    assert list(db.scan("usage/dock/2026-05/event/")) == []
