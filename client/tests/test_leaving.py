"""A client leaves a node that does not answer, also if the program ends its calls before they fail."""

import signal
import threading
from contextlib import ExitStack

import pytest
from isotherm_client import Client
from isotherm_client._stubs import kv_pb2 as pb

from faults import after, forward, hold
from harness.process import wait_until
from proxy import Proxy
from remote import WAIT_MAX_S, op, raises, txn

PATIENT = {"attempt_timeout": 100, "timeout": 100}
cancellable = pytest.mark.parametrize("driver", ["asyncio", "typescript"], indirect=True)


def only_keep_alive(call):
    """What a node without its cluster sends for a query."""
    while not call.ended.wait(0.01):
        yield pb.QueryResponse()


# The method that gets no answer, how, and a call that needs it.
CALLS = {
    "Get": (hold, lambda client, key: client.start("get", key)),
    "Timestamp": (hold, lambda client, key: client.start("put", key, "x")),
    "Increment": (hold, lambda client, key: client.start("increment", key)),
    "Batch": (hold, lambda client, key: client.start("batch", [op.delete(key)])),
    "GetMany": (hold, lambda client, key: client.start("transaction", txn.get(key))),
    "Transact": (hold, lambda client, key: client.start("transaction", txn.delete(key))),
    "Query": (only_keep_alive, lambda client, key: client.start("query", "SELECT 1")),
    "Scan": (hold, lambda client, key: client.scan(key).start("take", 1, False)),
    "Watch": (hold, lambda client, key: client.watch(key).start("take", 1, False)),
    "WatchQuery": (only_keep_alive, lambda client, key: client.watch_query("SELECT 1").start("take", 1, False)),
}


@pytest.fixture
def faults():
    return {}


@pytest.fixture
def nodes(addresses, faults):
    """Two proxies by their addresses, which apply `faults` to the methods that it names."""
    with ExitStack() as stack:
        proxies = [Proxy(pb, one, lambda call: faults.get(call.method, forward)(call)) for one in addresses[:2]]
        yield {proxy.address: stack.enter_context(proxy) for proxy in proxies}


def node_of(client, nodes):
    before = {proxy: len(proxy.calls("Ttl")) for proxy in nodes.values()}
    client.ttl("t/absent")
    [used] = [proxy for proxy, count in before.items() if len(proxy.calls("Ttl")) > count]
    return used


def cancel(started):
    started.cancel()
    with raises(""):
        started.result()


@cancellable
@pytest.mark.parametrize("method", CALLS)
def test_cancelled_calls_leave_their_node(driver, nodes, faults, prefix, method):
    faults[method], start = CALLS[method]
    with driver.connect([*nodes], **PATIENT) as client:
        bad = node_of(client, nodes)
        # As many as there are nodes, so that a step for each would end at the same one.
        calls = []
        for _ in nodes:
            # One after the other, because calls that begin together may be joined into a request of another method.
            calls.append(start(client, prefix))
            wait_until("the call arrives", lambda: len(bad.calls(method)) == len(calls), WAIT_MAX_S)
        assert node_of(client, nodes) is bad
        for started in calls:
            cancel(started)
        assert node_of(client, nodes) is not bad


@cancellable
@pytest.mark.parametrize(("method", "stays"), [("watch", True), ("scan", False)])
def test_only_a_watch_may_be_silent_after_its_first_item(driver, nodes, faults, direct, prefix, method, stays):
    def one_row(call):
        call.request.page_bytes_max = 1
        return after(lambda page: page.rows, hold)(call)

    faults["Scan"] = one_row
    for name in "ab":
        direct.put(prefix + name, "x")
    with driver.connect([*nodes], **PATIENT) as client:
        items = getattr(client, method)(prefix)
        items.take(1)
        started = items.start("take", None, False)
        first = node_of(client, nodes)
        cancel(started)
        assert (node_of(client, nodes) is first) == stays


def test_blocking_call_that_a_signal_ends_leaves_its_node(nodes, faults, prefix):
    def interrupt(call):
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        call.hold()

    def time_is_up(*_):
        raise TimeoutError

    faults["Get"], before = interrupt, signal.signal(signal.SIGUSR1, time_is_up)
    try:
        with Client([*nodes], **PATIENT) as client:
            bad = node_of(client, nodes)
            with pytest.raises(TimeoutError):
                client.get(prefix)
            assert node_of(client, nodes) is not bad
    finally:
        signal.signal(signal.SIGUSR1, before)
