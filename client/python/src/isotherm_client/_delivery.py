"""Repeats writes so that each takes effect once. The top of kv.proto has the rules."""

import os
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from ._attempts import Attempts
from ._errors import IsothermError
from ._failure import EXPIRED, Failure
from ._stubs import kv_pb2 as pb

T = TypeVar("T")


async def deliver(
    attempts: Attempts,
    count: int,
    send: Callable[[list[int], bytes, int], Awaitable[Sequence[T | Failure]]],
    name: Callable[[int, bytes, int], None] | None = None,
) -> list[T | IsothermError]:
    """The result or the error of each of `count` writes.

    `send` makes one attempt, for the writes at some positions, with a `request_id` and a `request_since`.
    Writes that have their own of these get them by `name` instead, and are repeated regardless of each other.
    """
    results: dict[int, T] = {}
    failures: dict[int, Failure] = {}
    # The writes that may have been applied. Only a result settles one: a later refusal says nothing about them.
    unknown: set[int] = set()
    positions, request_id, since = list(range(count)), os.urandom(16), 0
    while True:
        is_sent = False
        try:
            # With another timestamp or id, a write that was applied could be applied again.
            fresh = [at for at in positions if at not in unknown] if name or not unknown else []
            if fresh:
                if not name and 0 < len(failures) < len(positions):
                    positions, request_id = sorted(failures), os.urandom(16)
                renew = any(not failures[at].suggests_overload for at in fresh if at in failures)
                since = await _timestamp(attempts, renew=renew)
            if name:
                for at in fresh:
                    name(at, request_id[:12] + at.to_bytes(4), since)
            is_sent = True
            outcomes = await send(positions, request_id, since)
        except Failure as failure:
            outcomes = [failure] * len(positions)
        for position, outcome in zip(positions, outcomes, strict=True):
            if not isinstance(outcome, Failure):
                results[position] = outcome
                failures.pop(position, None)
                unknown.discard(position)
            elif position not in results:
                failures[position] = outcome
                if is_sent and outcome.may_be_applied:
                    unknown.add(position)
        if not failures:
            attempts.note_success()
            return [results[at] for at in range(count)]
        passing = [
            at
            for at, one in failures.items()
            if one.is_temporary or (one.reason == EXPIRED and not (at in unknown if name else unknown))
        ]
        positions = passing if name else positions
        cause = max((failures[at] for at in passing), key=lambda one: one.suggests_overload, default=None)
        if cause is None or not await attempts.again(cause):
            return [results[at] if at in results else failures[at].error(unknown=at in unknown) for at in range(count)]


async def _timestamp(attempts: Attempts, *, renew: bool) -> int:
    recent = None if renew else attempts.session.recent_timestamp()
    if recent is None:
        asked_at = time.time()
        recent = (await attempts.send("Timestamp", pb.TimestampRequest(), pb.TimestampResponse)).ts
        attempts.session.note_timestamp(recent, asked_at)
    return recent
