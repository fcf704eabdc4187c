"""The errors that programs catch. Further arguments have defaults, because pickle passes only the message."""

from collections.abc import Sequence
from typing import Any

from ._values import FORGOTTEN, Forgotten


class IsothermError(Exception):
    """A call has failed. `reason` is a name such as "TOO_LARGE"."""

    sqlstate: str | None = None
    """PostgreSQL's code for an error of a SQL statement, such as "23505"."""

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


class NotAppliedError(IsothermError):
    """The call has changed nothing, and never will."""


class UnavailableError(NotAppliedError):
    """The time limit has passed while the cluster was unreachable or busy. A later call can succeed."""


class AccessDeniedError(NotAppliedError):
    """The cluster does not know the token, or the user lacks a right."""


class SnapshotTooOldError(NotAppliedError):
    """The cluster no longer has the history that the read or the watch needs."""


class GuardFailedError(NotAppliedError):
    """The guard at `position`, counted from 0, has cancelled its transaction.

    `seen` is the value of its key: None if that was absent, and FORGOTTEN if the cluster cannot say it exactly.
    """

    def __init__(
        self, message: str, reason: str = "", position: int = 0, seen: bytes | Forgotten | None = FORGOTTEN
    ) -> None:
        super().__init__(message, reason)
        self.position, self.seen = position, seen


class OutcomeUnknownError(IsothermError):
    """The write may have been applied, or still may be. Calling the method again is another write."""


class IncompleteBatchError(OutcomeUnknownError):
    """A part of a batch was or may have been applied. `outcomes` has the result or the error of each write."""

    def __init__(self, message: str, reason: str = "", outcomes: Sequence[Any] = ()) -> None:
        super().__init__(message, reason)
        self.outcomes = list(outcomes)
