"""A client follows a name to its new address, whatever has become of the old one.

Each test uses all clients at once, because most of its time is waiting.
"""

import itertools
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import wait
from contextlib import ExitStack, closing

import grpc
import pytest
from isotherm_client._stubs import kv_pb2 as pb

from faults import cut
from harness.cluster import Cluster
from harness.process import wait_until
from harness.temporary import temporary_cluster
from names import ESTABLISHED, NAME, PORT, SYN_SENT, Network, Relay, own_network, sockets
from proxy import Call, Proxy
from remote import WAIT_MAX_S, Driver, changed, raises, start_driver

CLIENTS = ("blocking", "asyncio", "blocking-oldest", "asyncio-oldest", "typescript")
FOLLOWS_WITHIN_S = 15
# The limits of attempts must not be what finds the new address.
PATIENT = {"attempt_timeout": 100, "timeout": 100}
hosts = (f"127.0.1.{number}" for number in itertools.count(1))


@pytest.fixture(scope="module")
def network(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Network]:
    with own_network(tmp_path_factory.mktemp("names")) as network:
        yield network


@pytest.fixture(scope="module")
def inner_cluster(network: Network) -> Iterator[Cluster]:
    with temporary_cluster("--nodes", 1, "--ranges", 1) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def inner_drivers(network: Network) -> Iterator[list[Driver]]:
    with ExitStack() as stack:
        yield [stack.enter_context(closing(start_driver(name, network.wrapper))) for name in CLIENTS]


class Move:
    """Each driver has one client that writes, and one with an open watch. They begin at the old address."""

    def __init__(self, stack: ExitStack, network: Network, node: str, drivers: list[Driver], prefix: str) -> None:
        self.network, self.old_host, self.new_host = network, next(hosts), next(hosts)
        self.old = stack.enter_context(closing(Relay(self.old_host, node)))
        stack.enter_context(closing(Relay(self.new_host, node)))
        network.publish(self.old_host)
        self.writers, self.feeds = {}, {}
        for driver in drivers:
            writer, watcher = (stack.enter_context(driver.connect([f"{NAME}:{PORT}"], **PATIENT)) for _ in range(2))
            key = f"{prefix}{driver.name}/"
            assert writer.increment(key) == 1
            self.writers[key], self.feeds[key] = writer, watcher.watch(key)
            self.feeds[key].take(1)
        self.clients = 2 * len(drivers)

    def is_followed(self, have_tried: Callable[[], bool]) -> None:
        """The name stays wrong until the clients `have_tried` the old address. No call may fail."""
        writes = {key: writer.start("increment", key) for key, writer in self.writers.items()}
        items = {key: feed.start("take", 1, False) for key, feed in self.feeds.items()}
        calls = {f"write {key}": one.future for key, one in writes.items()}
        calls |= {f"watch {key}": one.future for key, one in items.items()}
        wait_until("the clients try the old address", have_tried, WAIT_MAX_S)
        self.network.publish(self.new_host)
        deadline = time.monotonic() + FOLLOWS_WITHIN_S
        wait(calls.values(), FOLLOWS_WITHIN_S)
        outcomes = {name: call.exception() if call.done() else "waits" for name, call in calls.items()}
        assert not any(outcomes.values()), "\n".join(f"{name}: {outcome}" for name, outcome in outcomes.items())
        for key, feed in self.feeds.items():
            assert writes[key].result() == 2
            seen = items[key].result()
            while not changed(seen):
                seen = feed.start("take", 1, False).future.result(deadline - time.monotonic())
            assert changed(seen) == [["put", key.encode(), b"2"]]


@pytest.fixture
def move(network: Network, inner_cluster: Cluster, inner_drivers: list[Driver], prefix: str) -> Iterator[Move]:
    with ExitStack() as stack:
        yield Move(stack, network, inner_cluster.nodes()[0]["address"], inner_drivers, prefix)


def test_name_is_followed_if_the_old_address_refuses_connections(move: Move) -> None:
    move.old.close()
    move.is_followed(lambda: True)


def test_name_is_followed_if_the_old_address_drops_packets(move: Move, network: Network) -> None:
    network.drop(move.old_host)
    move.is_followed(lambda: sockets(f"{move.old_host}:{PORT}", SYN_SENT) >= move.clients)


def test_name_is_followed_if_a_meta_member_has_the_old_address(move: Move, inner_cluster: Cluster) -> None:
    move.old.replace(inner_cluster.nodes("meta")[0]["address"])
    move.is_followed(lambda: len(move.old.accepted) >= move.clients)


def test_name_is_followed_if_a_server_at_the_old_address_fails_every_call(move: Move) -> None:
    with Proxy(pb, move.old.server, cut) as stranger:
        move.old.replace(stranger.address)
        move.is_followed(lambda: len(move.old.accepted) >= move.clients)


def test_new_connections_neither_end_a_running_call_nor_pile_up(
    network: Network, inner_cluster: Cluster, inner_drivers: list[Driver], prefix: str
) -> None:
    may_answer, peers = threading.Event(), set()

    def fault(call: Call) -> object:
        if call.method == "Get":
            may_answer.wait(WAIT_MAX_S)
            return call.forward()
        peers.add(call.context.peer())
        return call.context.abort(grpc.StatusCode.UNAUTHENTICATED, "a server with other users")

    def have_reconnected() -> bool:
        for client in clients:
            with raises("AccessDeniedError"):
                client.ttl(prefix)
        # That takes longer than the pause between two pings.
        return len(peers) >= 6 * len(clients)

    network.publish("127.0.0.1")
    with Proxy(pb, inner_cluster.nodes()[0]["address"], fault) as proxy, ExitStack() as stack:
        stack.callback(may_answer.set)
        address = proxy.address.replace("127.0.0.1", NAME)
        clients = [stack.enter_context(driver.connect([address], **PATIENT)) for driver in inner_drivers]
        reads = [client.start("get", prefix) for client in clients]
        wait_until("the clients connect again", have_reconnected, 30)
        wait_until("unused connections end", lambda: sockets(proxy.address, ESTABLISHED) <= 2 * len(clients), 30)
        may_answer.set()
        assert [read.result() for read in reads] == [None] * len(clients)
        assert len(proxy.calls("Get")) == len(clients)


def test_address_of_a_meta_member_is_explained_at_once(inner_cluster: Cluster, inner_drivers: list[Driver]) -> None:
    for driver in inner_drivers:
        with (
            driver.connect([inner_cluster.nodes("meta")[0]["address"]], **PATIENT) as client,
            raises("NotAppliedError", "not of meta members", reason="UNIMPLEMENTED"),
        ):
            client.start("get", "key").future.result(FOLLOWS_WITHIN_S)
