"""The methods that both clients have."""

import math
from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import aclosing
from typing import Any

from . import _execute as execute
from . import _insert as insert
from . import _reads as reads
from . import _scan as scan
from . import _sql as sql_
from . import _values as values
from . import _watch as watch
from . import _writes as writes
from . import op
from ._attempts import Session
from ._errors import IsothermError, OutcomeUnknownError
from ._execute import Executed, Statement
from ._insert import RowOutcome
from ._reads import Entry
from ._sql import Parameter, QueryResult
from ._stubs import kv_pb2 as pb
from ._values import FORGOTTEN, UINT64, Duration, Key, Value
from ._watch import Changes
from ._writes import Committed

TIMEOUT_S = 30
# A node gives up after 10 s. Its error says whether a write was applied, which a timeout of the client cannot.
ATTEMPT_TIMEOUT_S = 12


class Calls:
    def __init__(self, session: Session) -> None:
        self._session = session

    async def get(self, key: Key, *, at: int | None = None, timeout: Duration | None = None) -> bytes | None:
        """The value of a key, now or at a timestamp. None if the key is absent."""
        entry = await self.get_entry(key, at=at, timeout=timeout)
        return entry.value if entry else None

    async def get_json(self, key: Key, *, at: int | None = None, timeout: Duration | None = None) -> Any:
        """The value of a key, parsed. A number with a fraction becomes a Decimal. None if the key is absent."""
        return values.parse_json(key, await self.get(key, at=at, timeout=timeout))

    async def get_entry(self, key: Key, *, at: int | None = None, timeout: Duration | None = None) -> Entry | None:
        """The value of a key, with the timestamps of its write and of its expiry."""
        request = pb.GetRequest(key=values.key_bytes(key), at=values.optional_integer(at, "at", UINT64))
        row = await self._session.attempts(timeout).read("Get", request, pb.GetResponse)
        return reads.requested_entry(request.key, row)

    async def get_many(
        self, keys: Iterable[Key], *, at: int | None = None, timeout: Duration | None = None
    ) -> list[Entry | None]:
        """The entries of any number of keys at one timestamp, in the order of the keys."""
        if isinstance(keys, str | bytes):
            raise TypeError("give a list of keys, or use get for a single one")
        listed, at = [values.key_bytes(key) for key in keys], values.optional_integer(at, "at", UINT64)
        entries, _ = await reads.get_many(self._session.attempts(timeout), listed, at)
        return entries

    async def timestamp(self, *, timeout: Duration | None = None) -> int:
        """A current timestamp. Reads `at` it see the same state."""
        attempts = self._session.attempts(timeout)
        return (await attempts.read("Timestamp", pb.TimestampRequest(), pb.TimestampResponse)).ts

    async def put(self, key: Key, value: Value, *, ttl: Duration | None = None, timeout: Duration | None = None) -> int:
        """Sets a key, which expires only with `ttl`. Returns the timestamp of the write."""
        request = pb.PutRequest(
            key=values.key_bytes(key), value=values.value_bytes(value), ttl_ms=values.optional_ttl_ms(ttl)
        )
        return (await writes.write(self._session.attempts(timeout), "Put", request, pb.PutResponse)).ts

    async def delete(self, key: Key, *, timeout: Duration | None = None) -> bool:
        """Removes a key, and returns whether it existed."""
        request = pb.DeleteRequest(key=values.key_bytes(key))
        return (await writes.write(self._session.attempts(timeout), "Delete", request, pb.DeleteResponse)).existed

    async def compare_and_set(
        self,
        key: Key,
        expected: Value | None,
        value: Value | None,
        *,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
    ) -> bool:
        """Sets a key if it has the bytes of `expected`, and returns whether it did. None stands for an absent key."""
        request = pb.CompareAndSetRequest(
            key=values.key_bytes(key),
            expected=None if expected is None else values.value_bytes(expected),
            value=None if value is None else values.value_bytes(value),
            ttl_ms=values.optional_ttl_ms(ttl),
        )
        attempts = self._session.attempts(timeout)
        return (await writes.write(attempts, "CompareAndSet", request, pb.CompareAndSetResponse)).applied

    async def increment(
        self, key: Key, amount: int = 1, *, ttl: Duration | None = None, timeout: Duration | None = None
    ) -> int:
        """Adds to a 64-bit counter, and returns the sum. `ttl` applies only if the key has no expiry time yet."""
        request = pb.IncrementRequest(
            key=values.key_bytes(key), amount=values.integer(amount, "amount"), ttl_ms=values.optional_ttl_ms(ttl)
        )
        return (await writes.write(self._session.attempts(timeout), "Increment", request, pb.IncrementResponse)).value

    async def add(
        self,
        key: Key,
        amount: int,
        *,
        min: int | None = None,
        max: int | None = None,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
    ) -> int:
        """As `increment`, but raises GuardFailedError and changes nothing unless the sum is from `min` to `max`."""
        [total] = (await self.transact([op.add(key, amount, min=min, max=max, ttl=ttl)], timeout=timeout)).results
        if total is FORGOTTEN:
            raise OutcomeUnknownError("the amount was added, but the cluster has forgotten the sum", "FORGOTTEN")
        return int(total)

    async def expire(self, key: Key, ttl: Duration, *, timeout: Duration | None = None) -> bool:
        """Lets a key expire after `ttl`, and returns whether it exists."""
        request = pb.ExpireRequest(key=values.key_bytes(key), ttl_ms=values.ttl_ms(ttl))
        return (await writes.write(self._session.attempts(timeout), "Expire", request, pb.ExpiryResponse)).existed

    async def persist(self, key: Key, *, timeout: Duration | None = None) -> bool:
        """Removes the expiry time of a key, and returns whether it exists."""
        request = pb.PersistRequest(key=values.key_bytes(key))
        return (await writes.write(self._session.attempts(timeout), "Persist", request, pb.ExpiryResponse)).existed

    async def ttl(self, key: Key, *, timeout: Duration | None = None) -> float | None:
        """The seconds until a key expires: `math.inf` if it never does, and None if it is absent."""
        request = pb.TtlRequest(key=values.key_bytes(key))
        response = await self._session.attempts(timeout).read("Ttl", request, pb.TtlResponse)
        if not response.found:
            return None
        return response.ttl_ms / 1000 if response.HasField("ttl_ms") else math.inf

    async def batch(self, operations: Iterable[op.Operation], *, timeout: Duration | None = None) -> list[Any]:
        """Executes writes, atomically only on each range, and returns their results.

        Raises IncompleteBatchError if some have failed while others were or may have been applied.
        """
        return await writes.batch(self._session.attempts(timeout), operations)

    async def transact(
        self, operations: Iterable[op.Operation], *, results: bool = True, timeout: Duration | None = None
    ) -> Committed:
        """Executes all operations at one timestamp, or raises GuardFailedError and executes none.

        Name the most contended key first. Without `results`, keys in several ranges take a round less.
        """
        return await writes.transact(self._session.attempts(timeout), operations, results=results)

    async def transact_many(
        self, transactions: Iterable[Iterable[op.Operation]], *, results: bool = True, timeout: Duration | None = None
    ) -> list[Committed | IsothermError]:
        """Executes up to 5,000 independent transactions in any order. None fails because of another.

        Returns for each what `transact` would return or raise. A request above the limits raises NotAppliedError.
        """
        return await writes.transact_many(self._session.attempts(timeout), transactions, results=results)

    def scan(
        self,
        prefix: Key,
        *,
        start: Key | None = None,
        end: Key | None = None,
        limit: int | None = None,
        reverse: bool = False,
        keys_only: bool = False,
        at: int | None = None,
        timeout: Duration | None = None,
    ) -> AsyncGenerator[Entry, None]:
        """The entries with a prefix in key order, at one timestamp. `start` and `end` are whole keys that narrow it.

        `start` is included, and `end` is not. `timeout` limits each wait for rows, not the whole scan.
        """
        first, after = values.span(prefix)
        if start is not None:
            first = max(first, values.key_bytes(start, "start"))
        if end is not None:
            after = min(after, values.key_bytes(end, "end")) if after else values.key_bytes(end, "end")
        is_empty = limit == 0 or (first >= after and (after != b"" or end is not None))
        request = pb.ScanRequest(
            start_key=first,
            end_key=after,
            rows_max=values.optional_integer(limit, "limit", UINT64),
            reverse=reverse,
            keys_only=keys_only,
            at=values.optional_integer(at, "at", UINT64),
        )
        return scan.entries(self._session.attempts(timeout), None if is_empty else request)

    async def query(
        self,
        sql: str,
        *parameters: Parameter,
        at: int | None = None,
        timeout: Duration | None = None,
    ) -> QueryResult:
        """Runs a SQL query, whose $1, $2 and so on are the further arguments.

        It fails if a name or a value would make the result wrong. Its warnings are issued as SqlWarning.
        """
        request = sql_.request(sql, parameters, values.optional_integer(at, "at", UINT64))
        async with aclosing(sql_.results(self._session.attempts(timeout), request, live=False)) as results:
            return await anext(results)

    async def insert(
        self, table: str, rows: Iterable[Mapping[str, Any]], *, timeout: Duration | None = None
    ) -> list[RowOutcome]:
        """Inserts up to 5,000 rows into a declared table, and returns the outcome of each. It is safe to repeat.

        A column that a row lacks gets its default. If the call raises NotAppliedError, it has stored no row.
        """
        return await insert.insert(self._session.attempts(timeout), table, rows)

    async def execute(
        self, sql: str, *parameters: Parameter, in_parts: bool = False, timeout: Duration | None = None
    ) -> Executed:
        """Runs a SQL statement that may write. Of several statements in one text, it returns the result of the last.

        With `in_parts` it can write any number of rows, but not atomically, and `timeout` limits each part.
        """
        attempts = self._session.attempts(timeout)
        return (await execute.run(attempts, [(sql, *parameters)], in_parts=in_parts))[-1]

    async def execute_block(
        self, statements: Iterable[Statement], *, timeout: Duration | None = None
    ) -> list[Executed]:
        """Runs statements as one transaction. Each is a text, or a tuple of a text and its parameters."""
        return await execute.run(self._session.attempts(timeout), statements, in_parts=False)

    def watch_query(
        self, sql: str, *parameters: Parameter, timeout: Duration | None = None
    ) -> AsyncGenerator[QueryResult, None]:
        """The result of a statement now, and again when it is different or the stream was broken.

        While the rows make it fail, the result has an `error`. It ends if it cannot go on for `timeout`.
        """
        return sql_.results(self._session.attempts(timeout), sql_.request(sql, parameters), live=True)

    def watch(
        self,
        prefix: Key,
        *,
        after: int | None = None,
        snapshot: bool = False,
        until: int | None = None,
        previous: bool = False,
        coalesce: bool = False,
        keys_only: bool = False,
        timeout: Duration | None = None,
    ) -> AsyncGenerator[Changes, None]:
        """Every change of the keys with a prefix, once and in order. It fails only if it cannot go on for `timeout`.

        It begins with the iteration, or `after` a timestamp, or with a `snapshot` of all rows.
        """
        if snapshot and after is not None:
            raise ValueError("a watch begins with a snapshot or after a timestamp: give only one")
        if until is not None and after is None:
            raise ValueError("a watch until a timestamp must begin at an earlier one: give `after` too")
        start, end = values.span(prefix)
        request = pb.WatchRequest(
            start_key=start,
            end_key=end,
            after=values.optional_integer(after, "after", UINT64),
            until=values.optional_integer(until, "until", UINT64),
            with_previous=previous,
            coalesce=coalesce,
            keys_only=keys_only,
        )
        return (watch.snapshot_and_changes if snapshot else watch.changes)(self._session.attempts(timeout), request)
