"""Writes take effect once, and their errors say whether they may have been applied."""

import time

import pytest
from isotherm_client._stubs import kv_pb2 as pb

from faults import cut, expire, forward, hold, in_turn, lose, refuse
from harness.temporary import free_ports
from proxy import LONG_AGO
from remote import error, op, raises, txn

# Longer than a client keeps a timestamp.
IDLE_S = 1.1


def identities(proxy, method):
    return [(call.received.request_id, call.received.request_since) for call in proxy.calls(method)]


def fail_write(position, reason, applied):
    """The node gets a batch without one of its writes, which is reported as failed."""

    def fault(call):
        call.request.writes[position].CopyFrom(pb.BatchWrite(remove=pb.DeleteWrite(key=b"t/absent")))
        response = call.forward()
        response.outcomes[position].failure.CopyFrom(pb.WriteFailure(reason=reason, applied=applied))
        return response

    return fault


def test_lost_response_is_retried_under_one_id_and_counts_once(disturbed, direct, prefix):
    methods = ("Put", "Delete", "CompareAndSet", "Increment", "Expire", "Persist", "Batch", "Transact")
    client, proxy = disturbed(**dict.fromkeys(methods, in_turn(lose, forward)))
    key, counter = prefix + "a", prefix + "n"
    assert client.put(key, "x") == direct.get_entry(key).written_at
    assert client.compare_and_set(key, "x", "y")
    assert client.expire(key, 3600)
    assert client.persist(key)
    assert client.delete(key)
    assert client.increment(counter) == 1
    assert client.batch([op.increment(counter), op.increment("!" + counter)]) == [2, 1]
    assert client.add(counter, 1, max=3) == 3
    assert direct.get(counter) == b"3"
    for method in methods:
        lost, retry = identities(proxy, method)
        assert lost == retry and len(lost[0]) == 16 and lost[1] > 0
    assert len({identities(proxy, method)[0][0] for method in methods}) == len(methods)


def test_node_that_says_nothing_is_given_up(disturbed, direct, prefix):
    def swallow(call):
        call.forward()
        call.hold()

    client, _ = disturbed({"attempt_timeout": 0.3}, Increment=in_turn(swallow, forward))
    assert client.increment(prefix) == 1
    assert direct.get(prefix) == b"1"


def test_expired_first_attempt_starts_again(disturbed, direct, prefix):
    def long_ago(call):
        return pb.TimestampResponse(ts=LONG_AGO)

    direct.put(prefix, 0)
    client, proxy = disturbed(Timestamp=in_turn(long_ago, forward))
    assert client.increment(prefix) == 1
    (_, first), (_, second) = identities(proxy, "Increment")
    assert first == LONG_AGO < second


@pytest.mark.parametrize("refusal", [expire, refuse("DISK_FULL"), refuse("INVALID")], ids=["late", "full", "invalid"])
@pytest.mark.parametrize("first", [lose, refuse("OUTCOME_UNKNOWN", "unknown")], ids=["lost", "unknown"])
def test_unknown_stays_unknown_after_a_refusal(disturbed, direct, prefix, first, refusal):
    direct.put(prefix, 0)

    def late(call):
        # The range would answer from its memory otherwise.
        call.request.request_id = bytes(16)
        return refusal(call)

    client, proxy = disturbed(Increment=in_turn(first, refuse("BUSY"), late, forward))
    with raises("OutcomeUnknownError"):
        client.increment(prefix)
    attempts = identities(proxy, "Increment")
    assert attempts == attempts[:1] * 3


def test_refused_write_is_not_applied(disturbed, prefix):
    client, proxy = disturbed(Put=in_turn(refuse("BUSY"), refuse("NO_QUORUM"), refuse("DISK_FULL"), forward))
    with raises("NotAppliedError", "refused as DISK_FULL", reason="DISK_FULL"):
        client.put(prefix, "x")
    assert len(proxy.calls("Put")) == 3


def test_time_limit_ends_retries(disturbed, prefix):
    client, _ = disturbed({"timeout": 0.2}, Get=hold, Timestamp=cut)
    with raises("UnavailableError"):
        client.get(prefix)
    # No write was sent without a timestamp.
    with raises("UnavailableError"):
        client.put(prefix, "x")


def test_write_without_any_response_is_unknown(disturbed, prefix):
    client, _ = disturbed(Put=hold, Timestamp=lambda call: pb.TimestampResponse(ts=LONG_AGO))
    with raises("OutcomeUnknownError"):
        client.put(prefix, "x", timeout=1)


def test_unreachable_cluster_has_applied_nothing(driver):
    with (
        free_ports() as port,
        driver.connect([f"127.0.0.1:{port}"], timeout=0.2) as client,
        raises("UnavailableError", f"127.0.0.1:{port}"),
    ):
        client.increment("n")


def test_address_of_a_meta_member_is_explained(driver, cluster):
    with driver.connect([cluster.nodes("meta")[0]["address"]]) as client, raises("NotAppliedError", "meta members"):
        client.put("a", "x")


def test_idle_client_renews_its_timestamp_but_a_slow_retry_does_not(disturbed, direct, prefix):
    def lose_slowly(call):
        call.forward()
        time.sleep(IDLE_S)
        call.cut()

    client, proxy = disturbed(Increment=in_turn(lose_slowly, forward))
    assert client.increment(prefix) == 1
    meanwhile = direct.timestamp()
    assert client.increment(prefix) == 2
    lost, retry, later = identities(proxy, "Increment")
    assert lost == retry and later[1] > meanwhile


def test_batch_is_repeated_whole_while_a_write_is_unknown(disturbed, prefix):
    def hide(call):
        response = call.forward()
        response.outcomes[1].failure.CopyFrom(
            pb.WriteFailure(reason=pb.REASON_OUTCOME_UNKNOWN, applied=pb.APPLIED_UNKNOWN)
        )
        return response

    client, proxy = disturbed(Batch=in_turn(hide, forward))
    assert client.batch([op.increment(prefix), op.increment("!" + prefix)]) == [1, 1]
    first, second = proxy.calls("Batch")
    assert first.received == second.received


@pytest.mark.parametrize(
    "failure",
    [(pb.REASON_BUSY, pb.APPLIED_NO), (pb.REASON_REQUEST_EXPIRED, pb.APPLIED_UNKNOWN)],
    ids=["busy", "expired"],
)
def test_refused_part_of_a_batch_starts_again_alone(disturbed, direct, prefix, failure):
    client, proxy = disturbed(Batch=in_turn(fail_write(1, *failure), forward))
    assert client.batch([op.increment(prefix), op.increment("!" + prefix)]) == [1, 1]
    first, second = (call.received for call in proxy.calls("Batch"))
    assert second.request_id != first.request_id and second.writes == first.writes[1:]
    assert direct.get(prefix) == b"1"


def test_batch_keeps_what_it_knows_after_a_refusal(disturbed, prefix):
    unknown = fail_write(1, pb.REASON_OUTCOME_UNKNOWN, pb.APPLIED_UNKNOWN)
    client, _ = disturbed(Batch=in_turn(unknown, refuse("REQUEST_EXPIRED", "unknown"), forward))
    with raises("IncompleteBatchError", outcomes=[1, error("OutcomeUnknownError")]):
        client.batch([op.increment(prefix), op.increment("!" + prefix)])


def test_function_does_not_run_again_after_an_unknown_commit(disturbed, direct, prefix):
    client, proxy = disturbed(Transact=in_turn(lose, refuse("REQUEST_EXPIRED", "unknown"), forward))
    with raises("OutcomeUnknownError"):
        client.transaction(txn.get(prefix), txn.add(prefix, 1))
    assert len(proxy.calls("GetMany")) == 1 and direct.get(prefix) == b"1"


def test_guard_that_fails_beside_a_changed_key_is_a_conflict(disturbed, direct, prefix):
    def name_own_guard(call):
        direct.put(prefix + "a", "new")
        return pb.TransactResponse(failed_guard=pb.FailedGuard(position=1, reason=pb.GUARD_REASON_BELOW_MIN))

    client, _ = disturbed(Transact=in_turn(name_own_guard, forward))
    assert client.transaction(txn.get(prefix + "a"), txn.add(prefix + "n", 1, min=0)) == [[None], [b"new"]]


def test_endless_conflicts_end_as_not_applied(disturbed, prefix):
    def conflict(call):
        return pb.TransactResponse(failed_guard=pb.FailedGuard(position=0, reason=pb.GUARD_REASON_CHANGED))

    client, _ = disturbed(
        Transact=conflict,
        Timestamp=lambda call: pb.TimestampResponse(ts=LONG_AGO),
        GetMany=lambda call: pb.GetManyResponse(at=LONG_AGO, values=[pb.GetResponse()]),
    )
    with raises("UnavailableError", reason="CONFLICT"):
        client.transaction(txn.get(prefix), txn.put(prefix, "x"), timeout=1)
