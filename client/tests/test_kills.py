"""All clients at once, while processes are killed with SIGKILL and started again."""

import os
import time
from collections import Counter
from contextlib import ExitStack

import pytest
from isotherm_client import Client, op

from harness.cluster import kill
from harness.process import wait_until
from harness.temporary import temporary_cluster
from remote import changed, keys

CLIENTS = 32
PATIENT_S = 120
# More than gRPC and its libraries buffer, so that the node is still sending when it is killed.
ROWS, ROW_BYTES = 24, 1_000_000


@pytest.fixture(scope="module")
def cluster():
    with temporary_cluster("--ranges", 4, members=3) as cluster:
        yield cluster


@pytest.fixture
def direct(cluster):
    with Client([node["address"] for node in cluster.nodes()], timeout=PATIENT_S) as client:
        yield client


def test_increments_count_once_while_processes_are_killed(cluster, direct, all_drivers):
    addresses = [node["address"] for node in cluster.nodes()]
    counters = [bytes([first]) + b"/counter" for first in (0x10, 0x50, 0x90, 0xD0)]

    def total():
        return sum(int(entry.value) for entry in direct.get_many(counters) if entry)

    with ExitStack() as stack:
        clients = [
            stack.enter_context(all_drivers[n % 3].connect(addresses, timeout=PATIENT_S)) for n in range(CLIENTS)
        ]
        # Every counter gets single writes and transactions.
        loads = [one.start("count", ("increment", "add")[n // 4 % 2], counters[n % 4]) for n, one in enumerate(clients)]
        # The concurrent transactions of these two are joined.
        loads += [one.start("count", "add", counter) for one in clients[1:3] for counter in counters]
        until, kills = time.monotonic() + int(os.environ.get("ISOTHERM_KILL_SECONDS", "0")), 0
        while kills < 3 or time.monotonic() < until:
            enough = total() + 3 * CLIENTS
            wait_until("the clients go on", lambda enough=enough: total() >= enough, PATIENT_S)
            # Each node and each member in turn, so also their leaders. The clients must go on without the two.
            kill(cluster.nodes()[kills % 3])
            kill(cluster.nodes("meta")[kills % 3])
            kills, enough = kills + 1, total() + 3 * CLIENTS
            wait_until("the clients go on", lambda enough=enough: total() >= enough, PATIENT_S)
            cluster.up()
        for client in clients:
            client.halt()
        counts = [Counter(load.result()) for load in loads]

    all_counts, stored = sum(counts, Counter()), total()
    report = (
        f"{kills} kills of a node and a member: {stored} stored, {all_counts['acknowledged']} acknowledged, "
        f"{all_counts['unknown']} unknown, {all_counts['not_applied']} not applied"
    )
    print(report)
    assert (stored, all_counts["unknown"], all_counts["not_applied"]) == (all_counts["acknowledged"], 0, 0), report
    assert all(count["acknowledged"] for count in counts)


def test_streams_continue_at_another_node(cluster, direct, all_drivers):
    rows = [b"large/%02d" % n for n in range(ROWS)]
    for row in rows:
        direct.put(row, bytes(ROW_BYTES))
    count = """SELECT count(*) FROM "" WHERE starts_with(_key, 'small/')"""
    # While the second node is down, every client has to use the first.
    kill(cluster.nodes()[1])
    addresses = [node["address"] for node in cluster.nodes()[:2]]
    with ExitStack() as stack:
        streams = []
        for driver in all_drivers:
            client = stack.enter_context(driver.connect(addresses, timeout=PATIENT_S))
            streams.append(
                [client.scan("large/"), client.watch("small/"), client.watch_query(count)]
            )
            assert [len(stream.take(1)) for stream in streams[-1]] == [1, 1, 1]
        direct.put("small/1", "before")
        cluster.up()
        kill(cluster.nodes()[0])
        ts = direct.transact([op.put("small/2", "after"), op.delete(rows[-1])]).ts

        for scan, feed, live in streams:
            assert keys(scan.take()) == rows[1:]
            changes = changed(feed.until(lambda message: message["resolved"] >= ts))
            assert changes == [["put", b"small/1", b"before"], ["put", b"small/2", b"after"]]
            assert live.until(lambda result: result["at"] >= ts)[-1]["rows"] == [[2]]
    cluster.up()
