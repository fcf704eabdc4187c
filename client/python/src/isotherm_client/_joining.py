"""Lets the calls that tasks begin in one turn of the event loop share a request. No call waits for a later one."""

import asyncio
import dataclasses
import math
import time
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, TypeAlias

from google.protobuf.message import Message

from ._failure import Failure, closed, no_response, of_outcome
from ._stubs import kv_pb2 as pb
from ._transport import Transport, silence

# None: the call has not been executed, and has to go alone.
Reply: TypeAlias = Message | Failure | None
Start: TypeAlias = Callable[[Coroutine[Any, Any, None]], "asyncio.Task[None]"]

JOINED = ("Transact", "Timestamp")
# Far below the limits of a request, so that a busy node can admit a part of a burst.
CALLS_MAX, BYTES_MAX = 250, 256 << 10


class Group:
    """The calls of one request."""

    def __init__(self, address: str, method: str) -> None:
        self.address, self.method = address, method
        # Each request with the start and the end of its time.
        self.calls: list[tuple[Message, float, float, asyncio.Future[Reply]]] = []
        self.bytes = self.waiting = 0
        self.task: asyncio.Task[None] | None = None
        # One timer serves all calls, because one for each would be a tenth of their cost.
        self.timer: asyncio.TimerHandle | None = None
        self.due = math.inf

    def seconds(self) -> float:
        return max(max(until for _, _, until, _ in self.calls) - time.monotonic(), 0.001)

    def set_timer(self, due: float) -> None:
        """Infinity stops it."""
        if self.timer:
            self.timer.cancel()
        self.due, self.timer = due, None
        if due < math.inf:
            self.timer = asyncio.get_running_loop().call_later(due - time.monotonic(), self._end_overdue)

    def _end_overdue(self) -> None:
        now = time.monotonic()
        for _, since, until, future in self.calls:
            if until <= now:
                _settle(future, silence(self.address, until - since))
        self.set_timer(min((until for _, _, until, future in self.calls if not future.done()), default=math.inf))

    def answer(self, reply: Reply) -> None:
        """Ends the calls that still wait. Each gets its own failure, because a retry adds to the message."""
        for *_, future in self.calls:
            if not future.done():
                future.set_result(dataclasses.replace(reply) if isinstance(reply, Failure) else reply)


class Joiner:
    def __init__(self, transport: Transport, start: Start) -> None:
        self._transport, self._start = transport, start
        self._open: dict[tuple[str, str], Group] = {}

    async def call(self, address: str, method: str, request: Message, seconds: float) -> Message | None:
        """One attempt, with its own time limit and cancellation. None: it has to go alone. Raises `Failure`."""
        size, now, loop = request.ByteSize(), time.monotonic(), asyncio.get_running_loop()
        if size > BYTES_MAX:
            return None
        group = self._open.get((address, method))
        if group is None or (size and (len(group.calls) >= CALLS_MAX or group.bytes + size > BYTES_MAX)):
            group = self._open[address, method] = Group(address, method)
            loop.call_soon(self._send, group)
        future: asyncio.Future[Reply] = loop.create_future()
        group.calls.append((request, now, now + seconds, future))
        group.bytes += size
        group.waiting += 1
        if now + seconds < group.due:
            group.set_timer(now + seconds)
        reply: Reply = None
        try:
            reply = await future
        finally:
            group.waiting -= 1
            if not group.waiting:
                group.set_timer(math.inf)
                # After its last outcome a stream ends by itself, which costs the node less than a cancellation.
                if group.task and not isinstance(reply, Message):
                    group.task.cancel()
        if isinstance(reply, Failure):
            raise reply
        return reply

    def _send(self, group: Group) -> None:
        if self._open.get((group.address, group.method)) is group:
            del self._open[group.address, group.method]
        group.calls = [call for call in group.calls if not call[-1].done()]
        if len(group.calls) < 2 or self._transport.is_closed:
            group.answer(None)
            return
        group.task = self._start(self._transact(group) if group.method == "Transact" else self._timestamp(group))
        group.task.add_done_callback(partial(_end, group))

    async def _timestamp(self, group: Group) -> None:
        request = pb.TimestampRequest()
        reply = await self._transport.call_alone(group.address, group.method, request, group.seconds())
        group.answer(pb.TimestampResponse.FromString(reply))

    async def _transact(self, group: Group) -> None:
        request, now, seconds = pb.TransactManyRequest(), time.monotonic(), group.seconds()
        for own, _, until, _ in group.calls:
            added = request.transactions.add()
            added.MergeFromString(own.SerializeToString())
            added.timeout_ms = min(max(math.ceil((until - now) * 1000), 1), 0xFFFFFFFF)
        stream = self._transport.open(group.address, "TransactEach", request, seconds)
        try:
            while (message := await stream.receive(seconds)) is not None:
                response = pb.TransactEachResponse.FromString(message)
                for position, outcome in zip(response.positions, response.outcomes, strict=True):
                    _settle(group.calls[position][-1], of_outcome(outcome))
        except Failure as failure:
            if failure.may_be_applied or failure.is_temporary:
                raise
            group.answer(None)
        finally:
            stream.cancel()


def _end(group: Group, task: "asyncio.Task[None]") -> None:
    error = closed(may_be_applied=True) if task.cancelled() else task.exception()
    if not isinstance(error, Failure):
        error = no_response(f"the stream from {group.address} has ended early" + (f": {error!r}" if error else ""))
    group.answer(error)


def _settle(future: "asyncio.Future[Reply]", reply: Reply) -> None:
    if not future.done():
        future.set_result(reply)
