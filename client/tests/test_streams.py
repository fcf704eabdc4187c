"""Streams continue after a break without a gap or a repetition, and end when the program leaves them."""

import pytest
from isotherm_client import op
from isotherm_client._stubs import kv_pb2 as pb

from faults import after, cut, forward, hold, in_turn, refuse
from harness.process import wait_until
from remote import WAIT_MAX_S, changed, keys, raises

BREAKS = {"cut": cut, "ended": lambda call: None, "unread": refuse("NOT_READ")}


@pytest.fixture
def rows(direct, prefix):
    names = [f"{prefix}{n}".encode() for n in range(5)]
    direct.batch([op.put(name, "old") for name in names])
    return names


def row_by_row(direct, rows, fault):
    """Each attempt of a scan ends after one row, and then all rows change."""

    def change(call):
        direct.batch([op.put(name, "new") for name in rows])
        fault(call)

    def scan(call):
        call.request.page_bytes_max = 1
        return after(lambda page: page.rows and page.HasField("resume_key"), change)(call)

    return scan


@pytest.mark.parametrize("fault", BREAKS.values(), ids=BREAKS)
@pytest.mark.parametrize("options", [{}, {"reverse": True, "limit": 3}], ids=["all", "last"])
def test_scan_resumes_at_its_timestamp(disturbed, direct, prefix, rows, fault, options):
    client, proxy = disturbed(Scan=row_by_row(direct, rows, fault))
    entries = client.scan(prefix, **options).take()
    assert keys(entries) == (rows[:1:-1] if options else rows)
    assert {entry["value"] for entry in entries} == {b"old"}
    assert len(proxy.calls("Scan")) >= len(entries)


def test_snapshot_resumes_and_is_followed_by_the_changes_since(disturbed, direct, prefix, rows):
    client, _ = disturbed(Scan=row_by_row(direct, rows, cut))
    feed = client.watch(prefix, snapshot=True)
    assert changed(feed.until(lambda message: message["resolved"])) == [["put", row, b"old"] for row in rows]
    assert changed(feed.until(lambda message: message["changes"]))[:5] == [["put", row, b"new"] for row in rows]


def short_lived(call):
    """The client has to renew its hold every 0.1 s."""
    response = call.forward()
    response.lifetime_ms = 300
    return response


def renewed(proxy, times):
    """Waits for further renewals, and returns the last."""
    count = len(proxy.calls("Hold")) + times
    wait_until("the hold is renewed", lambda: len(proxy.calls("Hold")) >= count, 20)
    assert not proxy.calls("Release")
    return proxy.calls("Hold")[-1].received


def test_history_is_held_from_a_snapshot_until_its_watch_has_caught_up(disturbed, direct, prefix, rows):
    client, proxy = disturbed(Hold=in_turn(short_lived, cut, short_lived))
    feed = client.watch(prefix, snapshot=True)
    at = feed.until(lambda message: message["resolved"])[-1]["resolved"]
    held = renewed(proxy, 3)
    assert held.at == at and held.hold_id

    def follow():
        ts = direct.put(rows[0], "new")
        feed.until(lambda message: message["resolved"] >= ts)

    # A program that takes long for the first changes is still behind after them.
    follow()
    assert renewed(proxy, 7) == held
    follow()
    assert renewed(proxy, 2) == held
    wait_until("the watch catches up", lambda: follow() or proxy.calls("Release"), WAIT_MAX_S)
    assert proxy.calls("Release")[0].received.hold_id == held.hold_id


@pytest.mark.parametrize("method", ["scan", "watch"])
def test_history_is_held_until_a_slow_loop_is_left(disturbed, direct, prefix, rows, method):
    client, proxy = disturbed(Hold=short_lived, Scan=row_by_row(direct, rows, BREAKS["unread"]))
    items = client.scan(prefix) if method == "scan" else client.watch(prefix, snapshot=True)
    items.take(2)
    assert renewed(proxy, 2).at == proxy.calls("Scan")[-1].received.at
    items.take(1, leave=True)
    wait_until("the hold is released", lambda: proxy.calls("Release"), WAIT_MAX_S)


@pytest.mark.parametrize("fault", BREAKS.values(), ids=BREAKS)
def test_query_is_repeated_at_its_timestamp(disturbed, direct, prefix, rows, fault):
    def change(call):
        direct.delete(rows[0])
        fault(call)

    client, proxy = disturbed(Query=in_turn(after(lambda message: message.HasField("rows"), change), forward))
    assert client.query(f'SELECT _key FROM "{prefix}"')["rows"] == [[row.decode()] for row in rows]
    assert len(proxy.calls("Query")) == 2


def test_silent_stream_is_given_up(disturbed, prefix, rows):
    silent = after(lambda message: message.HasField("header"), hold)
    client, proxy = disturbed({"attempt_timeout": 0.3}, Query=in_turn(silent, forward))
    assert client.query(f'SELECT count(*) FROM "{prefix}"')["rows"] == [[5]]
    assert proxy.calls("Query")[0].ended.wait(WAIT_MAX_S)


def test_live_query_drops_a_broken_result(disturbed, direct, prefix, rows):
    def change(call):
        direct.delete(rows[0])
        call.cut()

    client, _ = disturbed(WatchQuery=in_turn(after(lambda message: message.HasField("rows"), change), forward))
    [result] = client.watch_query(f'SELECT count(*) FROM "{prefix}"').take(1)
    assert result["rows"] == [[4]]


def test_watch_drops_changes_that_are_not_resolved(disturbed, direct, prefix):
    def unresolved(call):
        for message in call.forward():
            is_last = bool(message.changes)
            if is_last:
                message.ClearField("resolved")
            yield message
            if is_last:
                call.cut()

    def stalled(call):
        yield pb.WatchResponse(stalled="no leader")
        call.hold()

    resolved_once = after(lambda message: message.changes and message.HasField("resolved"), cut)
    client, proxy = disturbed(Watch=in_turn(unresolved, stalled, resolved_once, forward))
    feed, seen = client.watch(prefix), []
    feed.take(1)
    for value in ("1", "2"):
        ts = direct.put(prefix, value)
        seen += feed.until(lambda message, ts=ts: message["resolved"] >= ts)
    assert changed(seen) == [["put", prefix.encode(), b"1"], ["put", prefix.encode(), b"2"]]
    assert len(proxy.calls("Watch")) == 4


def test_watch_that_cannot_go_on_fails(disturbed, prefix):
    def begin(call):
        yield pb.WatchResponse(resolved=5)
        yield pb.WatchResponse(stalled="no leader")

    client, _ = disturbed(Watch=in_turn(begin, lambda call: iter([pb.WatchResponse(stalled="no leader")])))
    feed = client.watch(prefix, timeout=0.5)
    with raises("UnavailableError"):
        feed.take()


@pytest.mark.parametrize("method", ["Scan", "Watch", "WatchQuery"])
def test_leaving_a_loop_ends_the_call(disturbed, prefix, rows, method):
    def endless(call):
        call.request.page_bytes_max = 1
        return after(lambda page: page.rows, hold)(call)

    client, proxy = disturbed(Scan=endless)
    call = {"Scan": client.scan, "Watch": client.watch, "WatchQuery": client.watch_query}[method]
    call("SELECT 1" if method == "WatchQuery" else prefix).take(1, leave=True)
    [call] = proxy.calls(method)
    # Before the proxy would end it by itself.
    assert call.ended.wait(WAIT_MAX_S / 3)


def start_held(client, proxy, method, prefix):
    """Starts a call that gets no response, and waits until it has arrived."""
    if method == "Watch":
        started = client.watch(prefix).start("take", 1, False)
    else:
        started = client.start(method.lower(), prefix)
    wait_until("the call arrives", lambda: proxy.calls(method), WAIT_MAX_S)
    return started


@pytest.mark.parametrize("method", ["Get", "Increment", "Watch"])
@pytest.mark.parametrize("driver", ["asyncio", "typescript"], indirect=True)
def test_cancelling_ends_the_call(driver, disturbed, prefix, method):
    client, proxy = disturbed({"attempt_timeout": 100, "timeout": 100}, **{method: hold})
    started = start_held(client, proxy, method, prefix)
    started.cancel()
    with raises("OutcomeUnknownError" if (driver.name, method) == ("typescript", "Increment") else "Cancelled"):
        started.result()
    [call] = proxy.calls(method)
    assert call.ended.wait(WAIT_MAX_S / 3)
    assert client.put(prefix, "the client still works") > 0


@pytest.mark.parametrize("method", ["Get", "Increment", "Watch"])
def test_closing_ends_all_calls(disturbed, prefix, method):
    client, proxy = disturbed({"attempt_timeout": 100, "timeout": 100}, **{method: hold})
    started = start_held(client, proxy, method, prefix)
    client.close()
    with raises("OutcomeUnknownError" if method == "Increment" else "NotAppliedError", reason="CLOSED"):
        started.result()
    assert proxy.calls(method)[0].ended.wait(WAIT_MAX_S / 3)
    with raises("NotAppliedError", reason="CLOSED"):
        client.increment(prefix)
