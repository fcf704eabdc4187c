"""Watches, which resume after their last resolved timestamp."""

import time
from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import dataclass
from typing import Literal

from . import _scan as scan
from ._attempts import Attempts
from ._errors import NotAppliedError
from ._failure import Failure
from ._hold import UNPROTECTED_MAX_S, Hold
from ._reads import Entry, entry
from ._stream import COLLECTED_BYTES_MAX, ResumingStream
from ._stubs import kv_pb2 as pb
from ._values import key_text

# Without changes, a node sends a message about this often.
QUIET_S = 10


@dataclass(frozen=True, slots=True)
class Change:
    """What happened to a key at `ts`. `entry` is the new row of a put, and `previous` the old one if asked for."""

    kind: Literal["put", "delete", "expire"]
    key_bytes: bytes
    ts: int
    entry: Entry | None
    previous: Entry | None

    @property
    def key(self) -> str:
        return key_text(self.key_bytes)


@dataclass(frozen=True)
class Changes:
    """All changes up to `resolved` that were not returned yet. It is None while more rows of a snapshot follow."""

    changes: list[Change]
    resolved: int | None
    is_snapshot: bool


async def snapshot_and_changes(attempts: Attempts, request: pb.WatchRequest) -> AsyncGenerator[Changes, None]:
    """Keeps the history from the snapshot on, until the program has caught up."""
    # The snapshot of the API tells its timestamp only at its end, so it could not be resumed.
    rows = pb.ScanRequest(start_key=request.start_key, end_key=request.end_key, keys_only=request.keys_only)
    with Hold(attempts.session) as hold:
        async with aclosing(scan.pages(attempts, rows)) as pages:
            async for page in pages:
                hold.keep(page.at)
                request.after = page.at
                puts = [Change("put", row.key, row.ts, entry(row.key, row), None) for row in page.rows]
                if not page.HasField("resume_key"):
                    yield Changes(puts, page.at, is_snapshot=True)
                elif puts:
                    yield Changes(puts, None, is_snapshot=True)

        goal, busy = await _now(attempts), 0.0
        async with aclosing(changes(attempts, request)) as items:
            async for item in items:
                given_at = time.monotonic()
                yield item
                busy += time.monotonic() - given_at
                if hold.is_active and request.after >= goal:
                    # While the program worked its way to the goal, it fell behind again by that time.
                    if busy < UNPROTECTED_MAX_S:
                        hold.release()
                    else:
                        goal, busy = await _now(attempts), 0.0


async def _now(watch: Attempts) -> int:
    attempts = watch.session.attempts(watch.timeout)
    return (await attempts.read("Timestamp", pb.TimestampRequest(), pb.TimestampResponse)).ts


async def changes(attempts: Attempts, request: pb.WatchRequest) -> AsyncGenerator[Changes, None]:
    collected: list[Change] = []
    size = 0

    def begin() -> pb.WatchRequest:
        nonlocal collected, size
        collected, size = [], 0
        return request

    silence = QUIET_S + attempts.session.attempt_timeout
    with ResumingStream(attempts, "Watch", begin, pb.WatchResponse, silence) as stream:
        while not (request.HasField("until") and request.after == request.until):
            message = await stream.next()
            if message.stalled:
                await stream.retry(Failure("NO_QUORUM", f"the watch cannot go on: {message.stalled}"))
                continue
            collected += map(_change, message.changes)
            size += message.ByteSize()
            if size > COLLECTED_BYTES_MAX:
                advice = "watch a longer prefix or only keys, or begin again with a snapshot"
                raise NotAppliedError(f"more than 256 MiB of changes belong together: {advice}", "TOO_LARGE")
            if message.HasField("resolved"):
                stream.made_progress()
                request.after = message.resolved
                yield Changes(collected, message.resolved, is_snapshot=False)
                begin()


def _change(change: pb.Change) -> Change:
    row = entry(change.key, change.row) if change.HasField("row") else None
    previous = entry(change.key, change.previous) if change.HasField("previous") else None
    if change.kind == pb.CHANGE_KIND_PUT:
        return Change("put", change.key, change.ts, row, previous)
    return Change("expire" if change.kind == pb.CHANGE_KIND_EXPIRE else "delete", change.key, change.ts, row, previous)
