"""Single writes, batches and transactions in one request, and their results."""

import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, TypeAlias, TypeVar

from ._attempts import Attempts
from ._delivery import deliver
from ._errors import GuardFailedError, IncompleteBatchError, IsothermError, NotAppliedError
from ._failure import Failure, of_outcome, of_write
from ._stubs import kv_pb2 as pb
from ._values import FORGOTTEN, Forgotten
from .op import Operation

Request: TypeAlias = (
    pb.PutRequest
    | pb.DeleteRequest
    | pb.CompareAndSetRequest
    | pb.IncrementRequest
    | pb.ExpireRequest
    | pb.PersistRequest
    | pb.TransactRequest
)
R = TypeVar(
    "R",
    bound=pb.PutResponse
    | pb.DeleteResponse
    | pb.CompareAndSetResponse
    | pb.IncrementResponse
    | pb.ExpiryResponse
    | pb.TransactResponse,
)

GUARDS: dict[int, tuple[str, str]] = {
    pb.GUARD_REASON_EXISTS: ("EXISTS", "the key exists"),
    pb.GUARD_REASON_ABSENT: ("ABSENT", "the key does not exist"),
    pb.GUARD_REASON_CHANGED: ("CHANGED", "the key has changed"),
    pb.GUARD_REASON_NOT_A_NUMBER: ("NOT_A_NUMBER", "the value is not an integer"),
    pb.GUARD_REASON_OVERFLOW: ("OVERFLOW", "the sum does not fit into 64 bits"),
    pb.GUARD_REASON_BELOW_MIN: ("BELOW_MIN", "the sum would be below the minimum"),
    pb.GUARD_REASON_ABOVE_MAX: ("ABOVE_MAX", "the sum would be above the maximum"),
}


@dataclass(frozen=True)
class Committed:
    """The timestamp of a transaction, and the result of each operation."""

    ts: int
    results: list[Any]


async def write(attempts: Attempts, method: str, request: Request, response: type[R]) -> R:
    async def send(_: list[int], request_id: bytes, since: int) -> list[R]:
        request.request_id, request.request_since = request_id, since
        return [await attempts.send(method, request, response)]

    asked_at = time.time()
    [outcome] = await deliver(attempts, 1, send)
    if isinstance(outcome, IsothermError):
        raise outcome
    # So a busy client never has to ask for a timestamp. A failed guard has none.
    if outcome.ts:
        attempts.session.note_timestamp(outcome.ts, asked_at)
    return outcome


async def batch(attempts: Attempts, operations: Iterable[Operation]) -> list[Any]:
    writes = [_batch_write(message) for message in _messages(operations)]

    async def send(positions: list[int], request_id: bytes, since: int) -> list[pb.WriteOutcome | Failure]:
        request = pb.BatchRequest(writes=[writes[at] for at in positions], request_id=request_id, request_since=since)
        outcomes = (await attempts.send("Batch", request, pb.BatchResponse)).outcomes
        # A failed condition was evaluated, so it is a result, and another attempt must not change it.
        return [
            of_write(one.failure) if one.HasField("failure") and one.failure.reason != pb.REASON_CONDITION else one
            for one in outcomes
        ]

    if not writes:
        return []
    outcomes = [
        one if isinstance(one, IsothermError) else _result(one) for one in await deliver(attempts, len(writes), send)
    ]
    errors = [one for one in outcomes if isinstance(one, IsothermError)]
    if not errors:
        return outcomes
    if all(isinstance(one, NotAppliedError) for one in outcomes):
        raise errors[0]
    message = f"{len(errors)} of {len(writes)} writes have failed, and `outcomes` says which: {errors[0]}"
    raise IncompleteBatchError(message, errors[0].reason, outcomes)


async def transact(attempts: Attempts, operations: Iterable[Operation], *, results: bool = True) -> Committed:
    request = pb.TransactRequest(operations=_messages(operations), skip_results=not results)
    outcome = _outcome(request, await write(attempts, "Transact", request, pb.TransactResponse))
    if isinstance(outcome, GuardFailedError):
        raise outcome
    return outcome


async def transact_many(
    attempts: Attempts, transactions: Iterable[Iterable[Operation]], *, results: bool
) -> list[Committed | IsothermError]:
    listed = list(transactions) if isinstance(transactions, Iterable) else [None]
    if not all(isinstance(one, Iterable) for one in listed):
        raise TypeError("give a list of operations for each transaction, or use transact for a single one")
    requests = [pb.TransactRequest(operations=_messages(one), skip_results=not results) for one in listed]

    def name(at: int, request_id: bytes, since: int) -> None:
        requests[at].request_id, requests[at].request_since = request_id, since

    async def send(positions: list[int], *_: object) -> list[pb.TransactResponse | Failure]:
        sent = [requests[at] for at in positions]
        try:
            many = await attempts.send("TransactMany", pb.TransactManyRequest(transactions=sent), pb.TransactManyResponse)
        except Failure as failure:
            if failure.reason == "TOO_LARGE" and not attempts.is_retry:
                raise failure.error() from None
            raise
        return [of_outcome(one) for one in many.outcomes]

    if not requests:
        return []
    asked_at = time.time()
    outcomes = [
        one if isinstance(one, IsothermError) else _outcome(request, one)
        for request, one in zip(requests, await deliver(attempts, len(requests), send, name), strict=True)
    ]
    if ts := max((one.ts for one in outcomes if isinstance(one, Committed)), default=0):
        attempts.session.note_timestamp(ts, asked_at)
    return outcomes


def _outcome(request: pb.TransactRequest, response: pb.TransactResponse) -> Committed | GuardFailedError:
    if response.committed:
        if request.skip_results:
            return Committed(response.ts, [FORGOTTEN] * len(request.operations))
        return Committed(response.ts, [_result(result) for result in response.results])
    guard = response.failed_guard
    reason, why = GUARDS.get(guard.reason, ("UNSPECIFIED", "this client does not know the reason"))
    # A large response leaves the key out.
    key = guard.key.decode(errors="backslashreplace") or f"operation {guard.position}"
    seen: bytes | Forgotten | None = guard.value if guard.HasField("value") else None if guard.absent else FORGOTTEN
    message = f"the guard on {key} has failed, so nothing was written: {why}"
    return GuardFailedError(message, reason, guard.position, seen)


def _messages(operations: Iterable[Operation]) -> list[pb.TransactOperation]:
    listed = list(operations) if isinstance(operations, Iterable) else [None]
    messages = [one.message for one in listed if isinstance(one, Operation)]
    if len(messages) < len(listed):
        raise TypeError("give a list of operations from isotherm_client.op, such as [op.put(key, value)]")
    return messages


def _batch_write(message: pb.TransactOperation) -> pb.BatchWrite:
    kind = message.WhichOneof("kind")
    if kind not in ("put", "remove", "compare_and_set", "increment"):
        raise ValueError(f"a batch takes only put, delete, compare_and_set and increment: use transact for {kind}")
    return pb.BatchWrite(**{kind: getattr(message, kind)})


def _result(result: pb.WriteOutcome | pb.TransactResult) -> object:
    match result.WhichOneof("kind"):
        case "put" | "checked":
            return None
        case "remove":
            return result.remove.existed
        case "compare_and_set":
            return result.compare_and_set.applied
        case "increment":
            return result.increment.value
        case "failure":
            return of_write(result.failure).error()
        case "get" if isinstance(result, pb.TransactResult):
            return result.get.value if result.get.found else None
        case "expiry" if isinstance(result, pb.TransactResult):
            return result.expiry.existed
    return FORGOTTEN
