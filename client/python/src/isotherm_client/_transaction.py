"""Interactive transactions. They read at one timestamp, and commit their writes with a check of each key read."""

import re
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from . import _reads as reads
from . import _writes as writes
from . import op
from ._attempts import Attempts
from ._errors import GuardFailedError, UnavailableError
from ._values import Duration, Key, Value, key_bytes, parse_json

T = TypeVar("T")

COUNTER = re.compile(rb"[+-]?[0-9]{1,100}")


class Buffer:
    """What one run of a function has read and written. Its writes send nothing."""

    def __init__(self, runs: Attempts) -> None:
        self._runs = runs
        self._at: int | None = None
        self._read: dict[bytes, reads.Entry | None] = {}
        self._written: list[tuple[bytes, op.Operation]] = []
        self._first: bytes | None = None
        self._is_open = True

    def put(self, key: Key, value: Value, *, ttl: Duration | None = None) -> None:
        """Sets a key at the commit."""
        self._push(key, op.put(key, value, ttl=ttl))

    def delete(self, key: Key) -> None:
        """Removes a key at the commit."""
        self._push(key, op.delete(key))

    def add(
        self, key: Key, amount: int, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None
    ) -> None:
        """Adds to a counter at the commit. It causes no conflict, unless the function also reads the key."""
        self._push(key, op.add(key, amount, min=min, max=max, ttl=ttl))

    def expire(self, key: Key, ttl: Duration) -> None:
        """Gives a key an expiry time at the commit."""
        self._push(key, op.expire(key, ttl))

    def _push(self, key: Key, operation: op.Operation) -> None:
        self._written.append((self._use(key), operation))

    def _use(self, key: Key) -> bytes:
        if not self._is_open:
            raise RuntimeError("this transaction has ended: use it only inside of its function")
        used = key_bytes(key)
        self._first = self._first or used
        return used

    def _attempts(self) -> Attempts:
        # With the rest of the time of all runs, a late commit would have an unknown outcome.
        return self._runs.session.attempts(self._runs.timeout)

    async def _get(self, given: Key) -> bytes | None:
        key = self._use(given)
        own = [operation.message for written, operation in self._written if written == key]
        # After a put or a delete the value does not depend on the row, so the commit need not check it.
        is_replaced = any(one.WhichOneof("kind") in ("put", "remove") for one in own)
        row = None if is_replaced else await self._stored(key)
        value = row.value if row else None
        for one in own:
            if one.HasField("put"):
                value = one.put.value
            elif one.HasField("remove"):
                value = None
            elif one.HasField("add") and (value is None or COUNTER.fullmatch(value)):
                value = b"%d" % (int(value or 0) + one.add.amount)
        return value

    async def _stored(self, key: bytes) -> reads.Entry | None:
        while key not in self._read:
            [row], at = await reads.get_many(self._attempts(), [key], self._at)
            # Of concurrent first reads, the quickest sets the timestamp, and the others are repeated.
            self._at = self._at or at
            if at == self._at:
                self._read[key] = row
        return self._read[key]

    async def _commit(self) -> bool:
        """False after a conflict."""
        if not self._written:
            return True
        read = dict(self._read)
        # The first key stays first, because its range decides. A check precedes the writes of its key.
        checks = [
            op.check_written_at(key, row.written_at) if row else op.check_absent(key)
            for key, row in sorted(read.items(), key=lambda item: item[0] != self._first)
        ]
        start = 1 if self._first == self._written[0][0] and self._first not in read else 0
        operations = [operation for _, operation in self._written]
        operations[start:start] = checks
        try:
            await writes.transact(self._attempts(), operations, results=False)
        except GuardFailedError as error:
            if start <= error.position < start + len(checks):
                return False
            # The cluster names only one failed guard, and the function may have computed it from outdated reads.
            now, _ = await reads.get_many(self._attempts(), list(read), None)
            if now != list(read.values()):
                return False
            if error.position >= start:
                error.position -= len(checks)
            raise
        return True


class AsyncTransaction(Buffer):
    """What `AsyncClient.transaction` gives to its function."""

    async def get(self, key: Key) -> bytes | None:
        """The value at the timestamp of this run, with the effects of its earlier writes."""
        return await self._get(key)

    async def get_json(self, key: Key) -> Any:
        """The same, parsed. None if the key is absent."""
        return parse_json(key, await self._get(key))


B = TypeVar("B", bound=Buffer)


async def run(runs: Attempts, kind: type[B], function: Callable[[B], Awaitable[T]]) -> T:
    while True:
        transaction = kind(runs)
        try:
            value = await function(transaction)
        finally:
            transaction._is_open = False
        if await transaction._commit():
            return value
        if not await runs.pause():
            advice = "try again, or change counters with `add` and without reading them"
            raise UnavailableError(f"the transaction had conflicts until its time limit: {advice}", "CONFLICT")
