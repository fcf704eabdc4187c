"""A statement is sent again only if nothing was applied, and rows are sent again until each has an outcome."""

from collections.abc import Iterator
from typing import Any

import pytest
from isotherm_client import Client
from isotherm_client._stubs import kv_pb2 as pb

from faults import cut, forward, in_turn, refuse
from harness.temporary import free_ports
from proxy import Call
from remote import Driver, error, has, raises

ADD = "UPDATE totals SET n = n + 1 WHERE id = 0"


@pytest.fixture(autouse=True)
def table(direct: Client, drops_tables: None) -> None:
    direct.execute("CREATE TABLE totals (id integer PRIMARY KEY, n bigint); INSERT INTO totals VALUES (0, 0)")


def total(direct: Client) -> int:
    return int(direct.query("SELECT sum(n) FROM totals").rows[0][0])


def lose_the_end(call: Call) -> Iterator[pb.ExecuteResponse]:
    yield from (message for message in call.forward() if not message.committed)
    call.cut()


def test_statement_whose_response_is_lost_is_not_repeated(disturbed: Any, direct: Client) -> None:
    client, proxy = disturbed(Execute=in_turn(lose_the_end, forward))
    with raises("OutcomeUnknownError", "may have been applied"):
        client.execute(ADD)
    assert (len(proxy.calls("Execute")), total(direct)) == (1, 1)


def test_statement_is_repeated_only_after_a_refusal(disturbed: Any, direct: Client) -> None:
    faults = [refuse("NO_QUORUM"), forward, refuse("NO_QUORUM", "partly"), refuse("OUTCOME_UNKNOWN", "unknown"), forward]
    client, proxy = disturbed(Execute=in_turn(*faults))
    assert client.execute(ADD) == has(count=1)
    for _ in range(2):
        with raises("OutcomeUnknownError"):
            client.execute(ADD)
    assert (len(proxy.calls("Execute")), total(direct)) == (4, 1)


def test_dead_address_leaves_no_outcome_unknown(driver: Driver, addresses: list[str], direct: Client) -> None:
    with free_ports() as port:
        # A client begins at a random address.
        for _ in range(4):
            with driver.connect([f"127.0.0.1:{port}"] * 3 + addresses[:1]) as client:
                client.execute(ADD)
    assert total(direct) == 4


def test_only_rows_without_an_outcome_are_sent_again(disturbed: Any, direct: Client) -> None:
    def lose_one(call: Call) -> Any:
        response = call.forward()
        response.outcomes[1].failure.CopyFrom(pb.WriteFailure(reason=pb.REASON_NO_QUORUM, applied=pb.APPLIED_UNKNOWN))
        return response

    client, proxy = disturbed(Insert=in_turn(cut, lose_one, forward))
    outcomes = client.insert("totals", [{"id": 1, "n": 1}, {"id": 2, "n": 10}, {"id": 3, "n": "x"}])
    assert [one["status"] for one in outcomes] == ["stored", "duplicate", "invalid"]
    assert [len(call.received.rows) for call in proxy.calls("Insert")] == [3, 3, 1] and total(direct) == 11


def test_row_stays_unknown_if_only_a_later_attempt_is_refused(disturbed: Any) -> None:
    client, _ = disturbed(Insert=in_turn(cut, refuse("DISK_FULL")))
    assert client.insert("totals", [{"id": 1}]) == [has(status="unknown", error=error("OutcomeUnknownError"))]
    with raises("NotAppliedError", reason="DISK_FULL"):
        client.insert("totals", [{"id": 1}])
