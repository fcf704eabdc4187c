"""The example for metering, one rule at a time, and what the manual quotes of it."""

import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest
from isotherm_client import AccessDeniedError, Client, Credentials, NotAppliedError, OutcomeUnknownError, RowOutcome

from billing import BillingError, adjust, close, expire_events, usage_lines
from changes import correct, release, release_abandoned, settle
from harness.process import ROOT, wait_until
from harness.temporary import temporary_cluster
from installed import EXAMPLE, EXCERPT, output, python
from metering_tables import declare_tables
from plans import allow, set_price
from recording import Answer, Event, backfill, record, record_all, reserve
from reports import chart, invoices

PAGE = (ROOT / "docs/book/programming/recipes.md").read_text()
MAY = "2026-05"
TIERS = [(0, Decimal("0.05")), (100, Decimal("0.02"))]
COUNTED = Answer("counted")
# Each is a prefix, a pattern, an escape or another spelling of a neighbour.
NAMES = ["a", "a_b", "a-b", "a%", "a/b", "a%2Fb", "a/2026-05", "a\\_b", "a'\"é", "1e3", "1000", "/" * 256]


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
        for table in ("events", "adjustments", "invoices", "months", "limits", "prices"):
            client.execute(f"DELETE FROM {table}")
        subscribe(client, "dock", "search", 150, 100)
        subscribe(client, "dock", "export")
        yield client


def subscribe(db, customer, feature, *limits):
    allow(db, customer, feature, *limits)
    set_price(db, customer, feature, date(2026, 1, 1), TIERS)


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
    blocks = re.findall(r"^```(?:python|sql)\n((?:#|--) .*?)^```$", section, re.MULTILINE | re.DOTALL)
    assert blocks
    for block in blocks:
        named = EXCERPT.match(block)
        assert named and "\n" + block[named.end() :] in (EXAMPLE / named[1]).read_text(), block


@pytest.mark.parametrize("libraries", ["newest", "oldest"])
def test_first_invoice_prints_what_the_manual_shows_each_time(db, addresses, libraries):
    shown = re.search(r"first_invoice\.py.*?```text\n(.*?)```", PAGE, re.DOTALL)[1]
    interpreter, env = python(libraries)
    assert [output(interpreter, EXAMPLE / "first_invoice.py", *addresses, env=env) for _ in range(2)] == [shown] * 2


def test_id_has_one_answer_and_a_refusal_says_what_remains(db):
    steps = [
        (event("huge", 101), Answer("refused", "daily", 100)),
        (event("e1", 60), COUNTED),
        (event("e2", 50), Answer("refused", "daily", 40)),
        (event("e3", 95, day=11), Answer("refused", "monthly", 90)),
        (event("e4", 90, day=11), COUNTED),
        (event("e5", 1, feature="unsold"), Answer("refused", "daily")),
        (event("e1", 1), Answer("conflict")),
        (event("e1", 60, day=12), Answer("conflict")),
        (event("e1", 60, feature="export"), Answer("conflict")),
        (event("e2", 0), Answer("conflict")),
    ]
    for one, expected in steps:
        assert record(db, one) == expected, one
    allow(db, "dock", "search")
    assert record_all(db, [one for one, _ in steps]) == [expected for _, expected in steps]
    assert close(db, "dock", MAY)["total"] == 6


def test_similar_names_stay_apart(db):
    events = [event(name, 10 + at, feature=name, customer=name) for at, name in enumerate(NAMES)]
    for name in NAMES:
        subscribe(db, name, name, 25)
    assert record_all(db, events) == record_all(db, events) == [COUNTED] * len(NAMES)
    assert [close(db, name, MAY)["lines"][0]["units"] for name in NAMES] == [one.units for one in events]


def test_overlapping_batches_give_each_event_one_answer(db, lossy):
    events = [event(f"e{n // 2}", 10) for n in range(30)]
    with Client([lossy]) as through_proxy, ThreadPoolExecutor(4) as pool:
        first, *others = pool.map(record_all, [through_proxy] * 4, [events] * 4)
    assert first[::2] == first[1::2] and first[::2].count(COUNTED) == 10 and others == [first] * 3
    assert db.query("SELECT taken FROM monthly").rows == [(100,)]


def test_event_is_not_refused_if_its_duplicate_overtakes_it(db, monkeypatch):
    assert reserve(db, event("job", 100)).state == "reserved"

    def overtake():
        assert release(db, event("job", 100)) and record(db, event("e1", 60)) == COUNTED

    before_next(db, monkeypatch, "insert", overtake, skipped=1)
    assert record(db, event("e1", 60)) == COUNTED


def test_malformed_event_is_invalid_and_its_batch_goes_on(db):
    wrong = [{field: name} for field in ("customer", "id") for name in ("", None, "é" * 257)]
    wrong += [{"feature": None}, *({"units": units} for units in (None, -1, 0.5, True, 2**63))]
    *answers, last = record_all(db, [*(replace(event("e1", 1), **one) for one in wrong), event("e1", 7)])
    for one, answer in zip(wrong, answers, strict=True):
        assert answer.state == "invalid" and answer.why, one
    assert last == COUNTED and db.query("SELECT units FROM events").rows == [(7,)]
    with pytest.raises(ValueError, match="time zone"):
        record(db, replace(event("e2", 1), sent=datetime.fromisoformat("2026-05-10T09:00")))


@pytest.mark.parametrize("tiers", [[], TIERS[1:], TIERS[::-1], [*TIERS, TIERS[1]], [(0, 0.05)], [(0, Decimal("inf"))]])
def test_plan_must_give_every_unit_one_exact_price(db, tiers):
    with pytest.raises(ValueError, match="price"):
        set_price(db, "dock", "search", date(2026, 1, 1), tiers)


def test_unknown_outcome_does_not_pass_for_a_refusal(db, monkeypatch):
    monkeypatch.setattr(db, "insert", lambda *_: [RowOutcome("unknown", error=OutcomeUnknownError("lost"))])
    with pytest.raises(OutcomeUnknownError):
        record(db, event("e1", 10))


def test_backfill_passes_the_limits_but_not_a_refusal(db):
    refusal = record(db, event("e1", 120))
    assert backfill(db, [event("e1", 120), event("e2", 200), event("e2", 200)]) == [refusal, COUNTED, COUNTED]
    assert correct(db, event("e2", 200), 1, 180) and db.query("SELECT taken FROM monthly").rows == [(0,)]
    assert close(db, "dock", MAY)["total"] == Decimal("6.60")


def test_reservation_ends_once(db):
    old, settled, forgotten = event("old", 90), event("settled", 30, day=12), event("forgotten", 30, day=12)
    assert {reserve(db, one).state for one in (old, settled, forgotten)} == {"reserved"}
    assert record(db, event("e1", 1, day=13)).state == "refused" and usage_lines(db, "dock", MAY) == []
    assert not correct(db, settled, 1, 1)
    release_abandoned(db, "dock", MAY, datetime(2026, 5, 11, tzinfo=UTC))
    assert not settle(db, old, 1) and release(db, old) and reserve(db, old).state == "released"
    assert settle(db, settled, 40) and settle(db, settled, 40) and not release(db, settled)
    assert not settle(db, settled, 41)
    assert record(db, event("e2", 80, day=13)) == COUNTED
    assert close(db, "dock", MAY)["total"] == Decimal("5.40")
    assert not settle(db, forgotten, 30) and chart(db, "dock", MAY, "search")[-1] == (date(2026, 5, 31), 0, 120)


def test_repeated_correction_does_not_undo_a_later_one(db):
    one = event("e1", 60)
    record(db, one)
    assert correct(db, one, 1, 10) and correct(db, one, 2, 20) and correct(db, one, 1, 10)
    assert record(db, one) == COUNTED and close(db, "dock", MAY)["total"] == 1
    assert correct(db, one, 2, 20) and not correct(db, one, 3, 30)
    assert not correct(db, one, 2, 21) and not correct(db, event("e2", 60), 1, 10)


def test_write_that_began_before_the_close_does_not_change_the_month(db, monkeypatch):
    record(db, event("e1", 60))
    before_next(db, monkeypatch, "insert", lambda: close(db, "dock", MAY))
    assert record(db, event("e2", 10)) == Answer("late")
    assert not adjust(db, "dock", MAY, "a1", Decimal(1))
    assert usage_lines(db, "dock", MAY) == close(db, "dock", MAY)["lines"]


def test_slow_close_does_not_replace_the_invoice(db, monkeypatch):
    record(db, event("e1", 60))
    before_next(db, monkeypatch, "execute", lambda: (close(db, "dock", MAY), expire_events(db, "dock", MAY)))
    assert close(db, "dock", MAY)["total"] == 3 and invoices(db, "dock") == [(MAY, 3)]


def test_replay_after_the_events_have_expired_counts_nothing(db):
    events = [event(f"e{n}", 1, feature="export") for n in range(1001)]
    record_all(db, events)
    with pytest.raises(BillingError, match="no invoice"):
        expire_events(db, "dock", MAY)
    invoice = close(db, "dock", MAY)
    expire_events(db, "dock", MAY)
    assert set(record_all(db, events[:3]) + backfill(db, events[-3:])) == {Answer("expired")}
    assert db.query("SELECT id FROM events").rows == [] == db.query("SELECT day FROM daily").rows
    assert close(db, "dock", MAY) == invoice and invoice["lines"][0]["units"] == 1001


def test_feature_without_a_price_stops_the_invoice_until_it_has_one(db):
    allow(db, "dock", "unsold")
    record(db, event("e1", 60, feature="unsold"))
    with pytest.raises(BillingError, match="no price for 'unsold' on 2026-05-10"):
        close(db, "dock", MAY)
    set_price(db, "dock", "unsold", date(2026, 5, 10), TIERS)
    assert close(db, "dock", MAY)["total"] == 3


def test_another_program_cannot_write_past_the_counters(db):
    record(db, event("e1", 60))
    with pytest.raises(NotAppliedError):
        db.put("usage/dock/events/2026-05/e2", db.get("usage/dock/events/2026-05/e1"))
    assert close(db, "dock", MAY)["total"] == 3


def test_only_a_month_that_has_ended_can_be_closed(db):
    for month, why in [("2999-01", "not ended"), ("2026-5", "written as"), ("2026-05/event", "written as")]:
        with pytest.raises(ValueError, match=why):
            close(db, "dock", month)


def test_adjustment_has_whole_cents_and_one_amount(db):
    assert adjust(db, "dock", MAY, "a1", Decimal("-1.5")) and adjust(db, "dock", MAY, "a1", Decimal("-1.50"))
    for amount, why in [(Decimal(2), "another adjustment"), (Decimal("0.001"), "amount"), (None, "amount")]:
        with pytest.raises(ValueError, match=why):
            adjust(db, "dock", MAY, "a1", amount)
    assert str(close(db, "dock", MAY)["total"]) == "-1.50"


def test_tenant_sees_its_own_dashboard_and_no_other():
    with temporary_cluster("--secure", "--nodes", 1, "--ranges", 1) as cluster:
        declare_tables(cluster)
        address, tenant, others = [cluster.nodes()[0]["address"]], "a/%", ["a", "a/%b"]
        with Client(address, credentials=Credentials.from_dir(cluster.env["ISOTHERM_CERTS"])) as db:
            for units, name in enumerate([tenant, *others], 1):
                subscribe(db, name, "search")
                record(db, event("e1", 20 * units, day=2, customer=name))
                close(db, name, MAY)
        token = cluster.dir / "token"
        cluster.run("user", "create", "tenant")
        cluster.run("grant", "tenant", "read", "--prefix", "usage/a%2F%25/")
        assert cluster.succeeds("token", "create", "tenant", "--out", token)
        read = ["get", "usage/a%2F%25/limits/search", "--certs", token]
        wait_until("the node knows the token", lambda: cluster.succeeds(*read), 60)
        with Client(address, credentials=Credentials.from_dir(token)) as db:
            assert [row[1:] for row in chart(db, tenant, MAY, "search")] == [(0, 0), (20, 20)] + [(0, 20)] * 29
            assert invoices(db, tenant) == [(MAY, 1)]
            for call in (
                *(lambda name=name: invoices(db, name) for name in others),
                lambda: db.query("SELECT count(*) FROM events"),
                lambda: record(db, event("e2", 1, customer=tenant)),
                lambda: allow(db, tenant, "search"),
            ):
                with pytest.raises(AccessDeniedError):
                    call()
