"""Batches of rows for a declared table."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Literal

from ._attempts import Attempts
from ._delivery import deliver
from ._errors import IsothermError, NotAppliedError
from ._failure import Failure, of_write
from ._sql import parameter
from ._stubs import kv_pb2 as pb
from ._values import value_bytes


@dataclass(frozen=True)
class RowOutcome:
    """What has become of one row. A "duplicate" can also be a row that an earlier attempt of the call has stored.

    "over_limit" has a `counter`, and what is `remaining` of its bound if that is known. "invalid" has a `sqlstate`.
    "unknown" and "failed" have an `error`, and can be sent again. Only an "unknown" row may be stored already.
    """

    status: Literal["stored", "duplicate", "over_limit", "invalid", "unknown", "failed"]
    message: str = ""
    counter: str | None = None
    remaining: Decimal | None = None
    sqlstate: str | None = None
    error: IsothermError | None = None


STORED, DUPLICATE = RowOutcome("stored"), RowOutcome("duplicate")


async def insert(attempts: Attempts, table: str, rows: Iterable[Mapping[str, Any]]) -> list[RowOutcome]:
    if not isinstance(table, str):
        raise TypeError(f"the name of the table must be str, not {type(table).__name__}")
    listed = list(rows) if isinstance(rows, Iterable) else [rows]
    if not all(isinstance(row, Mapping) for row in listed):
        raise TypeError("give a list of rows, each a dict with the names of its columns")
    columns = list({name: None for row in listed for name in row})
    messages = [_row(at, row, columns) for at, row in enumerate(listed)]

    async def send(positions: list[int], *_: object) -> list[RowOutcome | Failure]:
        request = pb.InsertRequest(table=table, columns=columns, rows=[messages[at] for at in positions])
        return [_outcome(one) for one in (await attempts.send("Insert", request, pb.InsertResponse)).outcomes]

    if not messages:
        return []
    # The primary key of a row does what a request id does for other writes.
    outcomes = await deliver(attempts, len(messages), send, name=lambda *_: None)
    if isinstance(outcomes[0], NotAppliedError) and all(isinstance(one, NotAppliedError) for one in outcomes):
        raise outcomes[0]
    return [_of_error(one) if isinstance(one, IsothermError) else one for one in outcomes]


def _row(at: int, row: Mapping[str, Any], columns: list[str]) -> pb.InsertRow:
    def value(name: str) -> pb.SqlValue:
        given: Any = row.get(name)
        is_document = isinstance(given, Mapping | list | tuple)
        return parameter(f"{name} of row {at}", value_bytes(given).decode() if is_document else given)

    defaults = [] if len(row) == len(columns) else [index for index, name in enumerate(columns) if name not in row]
    return pb.InsertRow(values=map(value, columns), defaults=defaults)


def _outcome(outcome: pb.InsertOutcome) -> RowOutcome | Failure:
    match outcome.WhichOneof("kind"):
        case "stored":
            return STORED
        case "duplicate":
            return DUPLICATE
        case "over_limit":
            over = outcome.over_limit
            remaining = Decimal(over.remaining) if over.HasField("remaining") else None
            return RowOutcome("over_limit", over.message, over.counter, remaining)
        case "invalid":
            return RowOutcome("invalid", outcome.invalid.message, sqlstate=outcome.invalid.sqlstate)
    return of_write(outcome.failure)


def _of_error(error: IsothermError) -> RowOutcome:
    return RowOutcome("failed" if isinstance(error, NotAppliedError) else "unknown", str(error), error=error)
