"""SQL statements that write. They have no request id, so they are sent again only if nothing was applied."""

import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, TypeAlias

from . import _sql as sql
from ._attempts import Attempts
from ._failure import Failure, no_response
from ._sql import Parameter
from ._stream import COLLECTED_BYTES_MAX
from ._stubs import kv_pb2 as pb

Statement: TypeAlias = str | tuple[str, *tuple[Parameter, ...]]
"""A text, or a text and the values of its $1, $2 and so on."""


@dataclass(frozen=True)
class Executed:
    """`command` is a name such as "INSERT", and `count` the number of rows that it has written or selected.

    A query and a statement with RETURNING have `columns` and `rows`, with the values that a QueryResult has.
    """

    command: str
    count: int
    columns: list[str]
    rows: list[tuple[Any, ...]]

    def records(self, *, floats: bool = False) -> list[dict[str, Any]]:
        """The rows by the names of their columns. With `floats`, a whole number is an int, and any other a float."""
        return sql.records_of(self.columns, self.rows, floats=floats)


async def run(attempts: Attempts, statements: Iterable[Statement], *, in_parts: bool) -> list[Executed]:
    if isinstance(statements, str):
        raise TypeError("give a list of statements, or use execute for a single one")
    request = pb.ExecuteRequest(statements=map(_statement, statements), in_parts=in_parts)
    if not request.statements:
        return []
    while True:
        is_sent = False
        try:
            await attempts.probe("Execute")
            is_sent = True
            return await _send(attempts, request)
        except Failure as failure:
            is_unknown = is_sent and failure.may_be_applied
            if is_unknown:
                attempts.leave()
            if is_unknown or not (failure.is_temporary and await attempts.again(failure)):
                raise failure.error(unknown=is_unknown) from None


def _statement(statement: Statement) -> pb.ExecuteStatement:
    is_listed = isinstance(statement, tuple | list) and len(statement) > 0
    parts: Any = statement if is_listed else [statement]
    query = sql.request(parts[0], parts[1:])
    return pb.ExecuteStatement(sql=query.sql, parameters=query.parameters)


async def _send(attempts: Attempts, request: pb.ExecuteRequest) -> list[Executed]:
    """One attempt. Raises `Failure`."""
    results, header, size, since = list[Executed](), pb.QueryHeader(), 0, time.monotonic()
    rows: list[tuple[Any, ...]] = []
    # A node that knows the deadline ends before it, and can say that it has applied nothing.
    limit = None if request.in_parts else attempts.left()
    attempts.follow_name()
    stream = attempts.session.transport.open(attempts.address, "Execute", request, limit)
    try:
        while True:
            data = await stream.receive(min(attempts.session.attempt_timeout, attempts.left()))
            if data is None:
                raise no_response(f"the stream from {attempts.address} has ended early")
            message, size = pb.ExecuteResponse.FromString(data), size + len(data)
            if size > COLLECTED_BYTES_MAX:
                raise Failure("TOO_LARGE", "its result has more than 256 MiB", may_be_applied=True)
            match message.WhichOneof("part"):
                case "header":
                    header = message.header
                case "rows":
                    rows += sql.rows_of(message.rows)
                case "done":
                    results.append(Executed(message.done.command, message.done.count, list(header.columns), rows))
                    header, rows = pb.QueryHeader(), []
                case "progress":
                    attempts.restart()
                case "committed":
                    attempts.note_answer("Execute")
                    attempts.note_success()
                    return results
    except Failure as failure:
        failure.may_be_applied |= failure.reason == "CLOSED"
        attempts.note_failure("Execute", failure)
        raise
    except BaseException:
        attempts.note_cancelled("Execute", since)
        raise
    finally:
        stream.cancel()
