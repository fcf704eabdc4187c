"""Where and when the next attempt of a call is made."""

import math
import os
import random
import re
import time
from collections.abc import Iterable
from typing import TypeVar

from google.protobuf.message import Message

from ._budget import RetryBudget
from ._failure import Failure
from ._stubs import kv_pb2 as pb
from ._transport import Transport
from ._values import Duration, seconds

M = TypeVar("M", bound=Message)

PAUSE_MIN_S, PAUSE_MAX_S = 0.01, 0.5
RESERVE_MAX_S = 0.5
# A retry stops waiting for a token when this part of the time limit is left, or this number of seconds.
LAST_RETRY_PART, LAST_RETRY_MAX_S = 0.75, 1.5
# One write renews a timestamp of the first age. Meanwhile the others use it, up to the second.
TIMESTAMP_RENEWAL_S, TIMESTAMP_AGE_MAX_S = 1, 3
SLOW_S = 1
# A node counts as alive for this long after an answer.
ALIVE_S = 0.1
# A name gets a new channel this long after a failure, unless any node has answered meanwhile.
DOUBT_MAX_S = 1
ADDRESS = re.compile(r"(\[[^\]\s]+\]|[^:/\s]+):[0-9]{1,5}")
NUMERIC = re.compile(r"(\[.*\]|[0-9.]+):[0-9]+")


class Session:
    """What the calls of a client share. Only the budget needs a lock: the rest is replaced whole, and saves time."""

    def __init__(
        self, addresses: str | Iterable[str], transport: Transport, timeout: Duration, attempt_timeout: Duration
    ) -> None:
        self.addresses = [part.strip() for part in addresses.split(",")] if isinstance(addresses, str) else [*addresses]
        if not self.addresses or not all(isinstance(one, str) and ADDRESS.fullmatch(one) for one in self.addresses):
            raise ValueError(f"give the addresses of nodes as HOST:PORT, such as 127.0.0.1:7410, not {addresses!r}")
        self.transport = transport
        self.timeout = seconds(timeout, "timeout")
        self.attempt_timeout = seconds(attempt_timeout, "attempt_timeout")
        # A client stays with a node until that fails. The random start spreads many clients over the nodes.
        self.node = random.randrange(len(self.addresses))
        self.answered_at: dict[tuple[int, str], float] = {}
        self.doubted_since: dict[str, float] = {}
        self._timestamp = (0, 0.0)
        self._renewed_at = 0.0
        self._budgets: dict[int, RetryBudget] = {}

    @property
    def budget(self) -> RetryBudget:
        """A forked child has its own, because the threads that wait for that of its parent do not exist in it."""
        pid = os.getpid()
        return self._budgets.get(pid) or self._budgets.setdefault(pid, RetryBudget(self.transport))

    def leave(self, node: int) -> None:
        """Many calls can fail at one node together. Only the first moves on, or they would come round to it again."""
        if self.node == node:
            self.node = (node + 1) % len(self.addresses)

    def attempts(self, timeout: Duration | None) -> "Attempts":
        return Attempts(self, self.timeout if timeout is None else seconds(timeout, "timeout"))

    def note_timestamp(self, ts: int, asked_at: float) -> None:
        """`asked_at` is from the wall clock, which also runs while the machine is suspended."""
        # A slow write must not replace a newer one.
        if not asked_at < self._timestamp[1] <= time.time():
            self._timestamp = (ts, asked_at)

    def recent_timestamp(self) -> int | None:
        """None: the caller has to ask for one. If every write did, a slow node would get twice the calls."""
        (ts, asked_at), now = self._timestamp, time.time()
        age = abs(now - asked_at)
        if ts and age <= TIMESTAMP_AGE_MAX_S and min(age, abs(now - self._renewed_at)) <= TIMESTAMP_RENEWAL_S:
            return ts
        self._renewed_at = now
        return None


class Attempts:
    """The attempts of one call, within its time limit."""

    def __init__(self, session: Session, timeout: float) -> None:
        self.session, self.timeout = session, timeout
        self._node = session.node
        self._has_token = self.is_retry = False
        self.restart()

    def restart(self) -> None:
        self._deadline = time.monotonic() + self.timeout
        self._pause = PAUSE_MIN_S
        self._answer = ""

    @property
    def address(self) -> str:
        return self.session.addresses[self._node]

    def left(self) -> float:
        return max(self._deadline - time.monotonic(), 0.001)

    async def send(self, method: str, request: Message, response: type[M]) -> M:
        """One attempt. Raises `Failure`."""
        limit, since = min(self.left(), self.session.attempt_timeout), time.monotonic()
        self.follow_name()
        try:
            reply = await self.session.transport.call(self.address, method, request, response, limit)
        except Failure as failure:
            self.note_failure(method, failure)
            raise
        except BaseException:
            # asyncio, gevent and the handlers of signals each cancel with an exception of their own.
            self.note_cancelled(method, since)
            raise
        self.note_answer(method)
        return reply

    async def probe(self, method: str) -> None:
        """Makes sure that the node is alive, before a call that cannot be repeated. Raises `Failure`.

        gRPC does not say whether a failed call was sent, so a node that has long been dead would leave its outcome unknown.
        """
        if time.monotonic() - self.session.answered_at.get((self._node, method), -math.inf) > ALIVE_S:
            await self.send("Timestamp", pb.TimestampRequest(), pb.TimestampResponse)

    def leave(self) -> None:
        """Lets later calls go to the next node."""
        self.session.leave(self._node)

    def follow_name(self) -> None:
        """To be called before each attempt.

        gRPC does not look a name up while any server keeps its connection, and after failed lookups it pauses for up
        to two minutes. A new channel looks it up at once.
        """
        doubts, now = self.session.doubted_since, time.monotonic()
        if now - doubts.get(self.address, now) >= DOUBT_MAX_S and doubts.pop(self.address, None) is not None:
            self.session.transport.retire(self.address)

    def note_failure(self, method: str, failure: Failure) -> None:
        if failure.suggests_wrong_address and not NUMERIC.fullmatch(self.address):
            self.session.doubted_since.setdefault(self.address, time.monotonic())
        if failure.reason == "UNIMPLEMENTED":
            # If no node has ever answered such a call, the address is probably wrong or the cluster too old.
            failure.is_from_stranger = any(method == answered for _, answered in self.session.answered_at.copy())
            self.session.leave(self._node)

    def note_answer(self, method: str) -> None:
        self.session.answered_at[self._node, method] = time.monotonic()
        # The old channel of a dead node fails at once, whereas a new one would make calls wait while it connects.
        self.session.doubted_since.clear()

    def note_success(self) -> None:
        """Not every answer is one: a busy node still gives timestamps, and refuses a batch within a response."""
        self.session.budget.note_success(has_token=self._has_token)
        self._has_token = False

    def note_cancelled(self, method: str, since: float) -> None:
        """A program whose own limit is shorter than an attempt never sees one fail, so this counts as a failure.

        A short wait does not count if the node has answered a like call meanwhile, because the next node may be worse.
        """
        if self.session.answered_at.get((self._node, method), since) <= since or time.monotonic() - since >= SLOW_S:
            self.session.leave(self._node)

    async def read(self, method: str, request: Message, response: type[M]) -> M:
        """All attempts of a call that changes nothing."""
        while True:
            try:
                reply = await self.send(method, request, response)
            except Failure as failure:
                if not (failure.is_temporary and await self.again(failure)):
                    raise failure.error() from None
            else:
                self.note_success()
                return reply

    async def again(self, failure: Failure) -> bool:
        """Turns to the next node, and pauses. False if there is no time for another attempt."""
        # In an outage the last attempt often goes to a dead node, while a living one has named the cause.
        if failure.reason != "NO_RESPONSE":
            self._answer = f". Before that, {self.address} answered: {failure.message}"
        else:
            failure.message += self._answer
        self.session.leave(self._node)
        self._node, self.is_retry = self.session.node, True
        has_time = await self.pause(failure.pause)
        if not failure.suggests_overload:
            return has_time
        # The oldest call gets the next token. With little time left, its retry would only add to the load.
        wait = self.left() - min(self.timeout * LAST_RETRY_PART, LAST_RETRY_MAX_S)
        self._has_token = has_time and await self.session.budget.take(wait) and self._time_to_retry() > 0
        if not self._has_token:
            # A program that got its error sooner would call again sooner, and a new call needs no token.
            await self.session.transport.sleep(self.left())
        # The next attempt reports that the client is closed.
        return self._has_token or self.session.transport.is_closed

    async def pause(self, at_least: float = 0) -> bool:
        room = self._time_to_retry()
        # Calls that were refused together must not return together, but none loses its retry to the jitter.
        jitter = random.uniform(0, 0.5) * max(min(at_least, room - at_least), 0)
        pause = max(self._pause * random.uniform(0.5, 1.5), at_least + jitter)
        self._pause = min(self._pause * 2, PAUSE_MAX_S)
        if pause >= room:
            return False
        await self.session.transport.sleep(pause)
        return self._time_to_retry() > 0

    def _time_to_retry(self) -> float:
        # An attempt just before the deadline would hide the cause, and turn a refusal into an unknown outcome.
        return self.left() - min(self.timeout / 10, RESERVE_MAX_S)
