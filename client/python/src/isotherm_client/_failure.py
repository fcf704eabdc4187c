"""What a failed attempt says: whether it may have been applied, and whether another can succeed."""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

import grpc
from google.protobuf.message import DecodeError
from google.rpc.error_details_pb2 import ErrorInfo, RetryInfo
from google.rpc.status_pb2 import Status

from ._errors import (
    AccessDeniedError,
    IsothermError,
    NotAppliedError,
    OutcomeUnknownError,
    SnapshotTooOldError,
    UnavailableError,
)
from ._stubs import kv_pb2 as pb

TEMPORARY = {"BUSY", "NO_QUORUM", "UNREACHABLE", "OUTCOME_UNKNOWN", "NOT_READ", "NO_RESPONSE"}
# A node reports an unknown outcome when its own time for the write has run out.
OVERLOAD = {"BUSY", "OUTCOME_UNKNOWN"}
# If the gRPC server of a node notices the deadline before the client does, it cancels the call.
TIMEOUTS = {grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED}
EXPIRED = "REQUEST_EXPIRED"
# These have no ErrorInfo, but mean that the request was refused before it was executed.
REFUSALS = {grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.UNIMPLEMENTED}
# A server that is no node can cause these.
DOUBTS = {"NO_RESPONSE", *(code.name for code in REFUSALS)}
ERRORS: dict[str, type[NotAppliedError]] = {
    "UNAUTHENTICATED": AccessDeniedError,
    "PERMISSION_DENIED": AccessDeniedError,
    "SNAPSHOT_TOO_OLD": SnapshotTooOldError,
    EXPIRED: UnavailableError,
}


@dataclass(eq=False)
class Failure(Exception):
    """One attempt has failed. `may_be_applied` is about this attempt alone."""

    reason: str
    message: str
    may_be_applied: bool = False
    pause: float = 0
    is_timeout: bool = False
    is_from_stranger: bool = False
    sqlstate: str | None = None

    def __str__(self) -> str:
        return self.message

    @property
    def is_temporary(self) -> bool:
        return self.reason in TEMPORARY or self.is_from_stranger

    @property
    def suggests_wrong_address(self) -> bool:
        """A timeout does not, because a busy node or a slow lookup causes it too. Pings find a dead address."""
        return self.reason in DOUBTS and not self.is_timeout

    @property
    def suggests_overload(self) -> bool:
        """Only then does a retry need a token, so that a dead node or range does not drain the budget."""
        return self.is_timeout or self.reason in OVERLOAD

    def error(self, *, unknown: bool = False) -> IsothermError:
        """The error for the program. `unknown`: this attempt of a write, or an earlier one, may have been applied."""
        error: IsothermError
        if unknown:
            # The message of a refusal can say that nothing was written.
            scope = "" if self.may_be_applied else "an earlier attempt has no result, and only the last was refused: "
            error = OutcomeUnknownError(f"the write may have been applied: {scope}{self.message}", self.reason)
        else:
            kind = UnavailableError if self.is_temporary else ERRORS.get(self.reason, NotAppliedError)
            error = kind(self.message, self.reason)
        error.sqlstate = self.sqlstate
        return error


def no_response(message: str, *, is_timeout: bool = False) -> Failure:
    return Failure("NO_RESPONSE", message, may_be_applied=True, is_timeout=is_timeout)


def closed(*, may_be_applied: bool = False) -> Failure:
    return Failure("CLOSED", "the client is closed: create a new one", may_be_applied)


def of_status(address: str, code: grpc.StatusCode, text: str | None, trailers: Iterable[object] | None) -> Failure:
    message = text or code.name
    if code == grpc.StatusCode.UNIMPLEMENTED:
        message = f"{address} lacks this call: give the addresses of nodes, not of meta members, or upgrade the node"
    if code in REFUSALS:
        return Failure(code.name, message)
    info, retry = ErrorInfo(), RetryInfo()
    with suppress(DecodeError):
        for trailer in trailers or ():
            match trailer:
                case ("grpc-status-details-bin", bytes(status)):
                    for detail in Status.FromString(status).details:
                        detail.Unpack(info)
                        detail.Unpack(retry)
    if info.domain != "isotherm.v1":
        return no_response(f"no response from {address}: {message}", is_timeout=code in TIMEOUTS)
    # For an expired request, "unknown" refers to earlier attempts, which the caller knows better.
    may_be_applied = info.metadata.get("applied") != "no" and info.reason != EXPIRED
    pause = retry.retry_delay.ToNanoseconds() / 1e9
    return Failure(info.reason, message, may_be_applied, pause, sqlstate=info.metadata.get("sqlstate"))


def of_write(failure: pb.WriteFailure) -> Failure:
    """The failure of one write in a batch or a transaction."""
    is_known = failure.reason in pb.Reason.values()
    reason = pb.Reason.Name(failure.reason).removeprefix("REASON_") if is_known else "UNSPECIFIED"
    may_be_applied = failure.applied != pb.APPLIED_NO and reason != EXPIRED
    return Failure(reason, failure.message or reason, may_be_applied, failure.retry_after_ms / 1000)


def of_outcome(outcome: pb.TransactOutcome) -> pb.TransactResponse | Failure:
    """What became of one transaction among several."""
    return outcome.response if outcome.HasField("response") else of_write(outcome.failure)
