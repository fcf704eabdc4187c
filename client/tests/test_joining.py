"""Transactions that share a request keep their own ids, outcomes, time limits and cancellation."""

import threading

import pytest
from isotherm_client._stubs import kv_pb2 as pb

from faults import forward, hold, in_turn, lose, refuse
from remote import error, has, op, txn

joining = pytest.mark.parametrize("driver", ["asyncio", "typescript"], indirect=True)
COUNT = 40


def adds(key):
    return [txn.add(key, 1) for _ in range(COUNT)]


def sums(ended):
    return sorted(value for _, value in ended)


def ids(call):
    return [(one.request_id, one.request_since) for one in call.received.transactions]


def replace(outcomes):
    """The node executes the transactions at other positions."""

    def fault(call):
        for position in outcomes:
            call.request.transactions[position].ClearField("operations")
        response = call.forward()
        for position, (reason, applied) in outcomes.items():
            response.outcomes[position].failure.CopyFrom(pb.WriteFailure(reason=reason, applied=applied))
        return response

    return fault


def lose_stream(call):
    list(call.forward())
    call.cut()


@joining
def test_concurrent_calls_share_their_requests_and_a_lone_call_goes_alone(disturbed, prefix):
    client, proxy = disturbed()
    assert sums(client.together(*adds(prefix))) == [*range(1, COUNT + 1)]
    # The first call of each kind does not wait for others.
    assert len(proxy.calls("Timestamp")) <= 2
    assert len(proxy.calls("Transact")) + len(proxy.calls("TransactEach")) <= 3
    joined = len(proxy.calls("TransactEach"))
    assert client.add(prefix, 1) == COUNT + 1
    assert len(proxy.calls("TransactEach")) == joined


@joining
@pytest.mark.parametrize("fault", [lose_stream, refuse("BUSY")], ids=["lost", "busy"])
def test_joined_calls_count_once_if_their_request_fails(disturbed, direct, prefix, fault):
    client, proxy = disturbed(TransactEach=in_turn(fault, forward))
    assert sums(client.together(*adds(prefix))) == [*range(1, COUNT + 1)]
    assert direct.get(prefix) == b"%d" % COUNT
    assert len(set(ids(proxy.calls("TransactEach")[0]))) >= COUNT - 2


@joining
def test_call_without_an_outcome_holds_no_other_and_ends_by_its_own_limit(disturbed, prefix):
    def without_slow_keys(call):
        slow = {at for at, one in enumerate(call.request.transactions) if b"slow" in one.operations[0].add.key}
        for message in call.forward():
            kept = [at for at, position in enumerate(message.positions) if position not in slow]
            yield pb.TransactEachResponse(
                positions=[message.positions[at] for at in kept], outcomes=[message.outcomes[at] for at in kept]
            )
        call.ended.wait(20)

    client, proxy = disturbed(TransactEach=without_slow_keys)
    client.put(prefix + "warm", "x")
    slow = [txn.add(prefix + "slow", 1, timeout=3), txn.add(prefix + "slow", 1, cancel_timeout=1.5)]
    ended = client.together(txn.add(prefix, 1), *slow, *adds(prefix))
    assert sums(ended[:-2]) == [*range(1, COUNT + 2)]
    assert ended[-2:] == [[2, "cancelled"], [1, error("OutcomeUnknownError")]]
    [call] = proxy.calls("TransactEach")
    short, *others = [one.timeout_ms for one in call.received.transactions]
    assert short <= 3000 < min(others)
    assert call.ended.wait(5), "the stream ends with its last caller"


@joining
def test_closing_the_client_ends_joined_calls(disturbed, prefix):
    arrived = threading.Event()
    client, _ = disturbed(TransactEach=lambda call: (arrived.set(), hold(call)))
    client.put(prefix + "warm", "x")
    started = client.start("together", *adds(prefix))
    assert arrived.wait(20)
    client.close()
    ended = dict(started.result())
    assert all(ended[at] == error("OutcomeUnknownError", reason="CLOSED") for at in range(1, COUNT))


def test_lost_response_of_many_transactions_is_retried_under_their_ids(disturbed, direct, prefix):
    client, proxy = disturbed(TransactMany=in_turn(lose, forward))
    outcomes = client.transact_many([[op.add(prefix, 1), op.add("!" + prefix, 1)]] * COUNT)
    assert sorted(one["results"][0] for one in outcomes) == [*range(1, COUNT + 1)]
    assert direct.get("!" + prefix) == b"%d" % COUNT
    lost, retry = map(ids, proxy.calls("TransactMany"))
    assert lost == retry and len(set(lost)) == COUNT


def test_only_open_transactions_are_repeated_and_only_a_doubt_keeps_a_timestamp(disturbed, prefix):
    first = {
        0: (pb.REASON_OUTCOME_UNKNOWN, pb.APPLIED_UNKNOWN),
        1: (pb.REASON_REQUEST_EXPIRED, pb.APPLIED_UNKNOWN),
        2: (pb.REASON_PERMISSION_DENIED, pb.APPLIED_NO),
        3: (pb.REASON_OUTCOME_UNKNOWN, pb.APPLIED_UNKNOWN),
    }
    second = {2: (pb.REASON_REQUEST_EXPIRED, pb.APPLIED_UNKNOWN)}
    client, proxy = disturbed(TransactMany=in_turn(replace(first), replace(second)))
    outcomes = client.transact_many([[op.add(f"{prefix}{at}", 1)] for at in range(5)])
    done = has(results=[1])
    assert outcomes == [done, done, error("AccessDeniedError"), error("OutcomeUnknownError"), done]
    before, after = map(ids, proxy.calls("TransactMany"))
    assert [after[0], after[2]] == [before[0], before[3]] and len(after) == 3
    assert after[1][1] > before[1][1]
