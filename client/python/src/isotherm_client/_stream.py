"""Streams that continue at another node when they break."""

import time
from collections.abc import Callable
from typing import Generic, Self, TypeVar

from google.protobuf.message import Message

from ._attempts import Attempts
from ._failure import Failure, no_response
from ._transport import Stream

M = TypeVar("M", bound=Message)

# The most that a query or a watch collects before it returns, as in the Rust client.
COLLECTED_BYTES_MAX = 256 << 20
# Once these have begun, they wait for changes, and a program cancels them although nothing is wrong.
ENDLESS = ("Watch", "WatchQuery")


class ResumingStream(Generic[M]):
    """`begin` is called for each attempt. It drops what is incomplete, and returns the request for the rest.

    The time limit runs from the start until `made_progress`, and again from the next trouble. In between, the stream
    may be silent for `silence` seconds.
    """

    def __init__(
        self, attempts: Attempts, method: str, begin: Callable[[], Message], response: type[M], silence: float
    ) -> None:
        self._attempts, self._method, self._begin, self._response = attempts, method, begin, response
        self._silence = silence
        self._stream: Stream | None = None
        self._is_healthy = False
        self._waits_since = 0.0
        # An iterator may be created long before it is used.
        attempts.restart()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._cancel()

    async def next(self) -> M:
        """The caller knows the last message, so an end of the stream is a break."""
        attempts = self._attempts
        while True:
            try:
                if self._stream is None:
                    self._waits_since = time.monotonic()
                    attempts.follow_name()
                    self._stream = attempts.session.transport.open(attempts.address, self._method, self._begin())
                limit = self._silence if self._is_healthy else min(self._silence, attempts.left())
                message = await self._stream.receive(limit)
                if message is None:
                    raise no_response(f"the stream from {attempts.address} has ended early")
                return self._response.FromString(message)
            except Failure as failure:
                attempts.note_failure(self._method, failure)
                await self.retry(failure)
            except BaseException:
                if not (self._is_healthy and self._method in ENDLESS):
                    attempts.note_cancelled(self._method, self._waits_since)
                raise

    async def retry(self, failure: Failure) -> None:
        """Gives up the current attempt. Raises the error for the program if no other can follow."""
        self._cancel()
        if self._is_healthy:
            self._is_healthy = False
            self._attempts.restart()
        if not (failure.is_temporary and await self._attempts.again(failure)):
            raise failure.error() from None

    def made_progress(self) -> None:
        self._attempts.note_answer(self._method)
        if not self._is_healthy:
            self._attempts.note_success()
        self._is_healthy, self._waits_since = True, time.monotonic()

    def _cancel(self) -> None:
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None
