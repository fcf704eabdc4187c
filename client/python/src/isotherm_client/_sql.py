"""SQL: parameters, results, and live queries."""

from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Any, TypeAlias
from uuid import UUID

from ._attempts import Attempts
from ._errors import NotAppliedError
from ._stream import COLLECTED_BYTES_MAX, ResumingStream
from ._stubs import kv_pb2 as pb
from ._values import builtin
from ._warnings import warn

if TYPE_CHECKING:
    import pandas

Parameter: TypeAlias = bool | int | float | Decimal | str | bytes | date | datetime | UUID | None


@dataclass(frozen=True)
class QueryWarning:
    """`code` is a name such as "empty_table", and `count` the number of the rows that it is about, or 0."""

    code: str
    message: str
    count: int


@dataclass(frozen=True)
class QueryResult:
    """The rows at the timestamp `at`. Values are None, bool, Decimal, str, bytes, date, or datetime in UTC.

    While the rows make a live query fail, its result has an `error`, and raises that in place of its columns and rows.
    """

    columns: list[str]
    rows: list[tuple[Any, ...]]
    warnings: list[QueryWarning]
    at: int
    error: NotAppliedError | None = field(default=None, repr=False)

    def records(self, *, floats: bool = False) -> list[dict[str, Any]]:
        """The rows by the names of their columns. With `floats`, a whole number is an int, and any other a float."""
        return records_of(self.columns, self.rows, floats=floats)

    def to_pandas(self, *, floats: bool = False) -> "pandas.DataFrame":
        """The rows as a frame. Numbers stay exact, unless `floats` rounds them to float64."""
        try:
            import pandas
        except ModuleNotFoundError as error:
            raise ModuleNotFoundError("to_pandas needs pandas: run `pip install pandas`", name="pandas") from error
        return pandas.DataFrame.from_records(self.rows, columns=self.columns, coerce_float=floats)


class _Failure(QueryResult):
    """It has no columns, rows or warnings, so that a program cannot take it for an empty result."""

    def __init__(self, error: NotAppliedError, at: int) -> None:
        vars(self).update(error=error, at=at)

    def __getattr__(self, name: str) -> Any:
        if self.error and name in ("columns", "rows", "warnings"):
            raise self.error
        raise AttributeError(name)

    def __eq__(self, other: object) -> bool:
        return self is other

    def __repr__(self) -> str:
        return f"QueryResult(error={self.error!r}, at={self.at})"


def request(sql: str, parameters: Sequence[Parameter], at: int | None = None) -> pb.QueryRequest:
    if not isinstance(sql, str):
        raise TypeError(f"the statement must be str, not {type(sql).__name__}")
    converted = [parameter(f"the parameter ${number}", one) for number, one in enumerate(parameters, 1)]
    return pb.QueryRequest(sql=sql, parameters=converted, at=at)


async def results(attempts: Attempts, request: pb.QueryRequest, *, live: bool) -> AsyncGenerator[QueryResult, None]:
    """The complete results of a stream. After a break, a query that is not live is repeated at its timestamp."""
    method, silence = "WatchQuery" if live else "Query", attempts.session.attempt_timeout
    header, size = pb.QueryHeader(), 0
    rows: list[tuple[Any, ...]] = []
    reported: set[str] = set()
    with ResumingStream(attempts, method, lambda: request, pb.QueryResponse, silence) as stream:
        while True:
            message = await stream.next()
            if message.HasField("header"):
                header, rows, size = message.header, [], 0
                if not live:
                    request.at = header.at
            rows += rows_of(message.rows)
            size += message.ByteSize()
            if size > COLLECTED_BYTES_MAX:
                raise NotAppliedError("the result has more than 256 MiB: select fewer rows, or scan", "TOO_LARGE")
            if message.HasField("failure"):
                stream.made_progress()
                yield _Failure(NotAppliedError(message.failure.message, "INVALID"), message.failure.at)
            if message.HasField("summary"):
                stream.made_progress()
                warnings = [QueryWarning(one.code, one.message, one.count) for one in message.summary.warnings]
                for one in warnings:
                    if one.code not in reported:
                        warn(f"{one.code}: {one.message}")
                # A live query would repeat them with each result.
                reported = {one.code for one in warnings}
                # The program owns the list from here on.
                result, rows = QueryResult(list(header.columns), rows, warnings, header.at), []
                yield result


def rows_of(page: pb.QueryRows) -> list[tuple[Any, ...]]:
    return [tuple(map(_value, row.values)) for row in page.rows]


def records_of(columns: list[str], rows: list[tuple[Any, ...]], *, floats: bool) -> list[dict[str, Any]]:
    if len(set(columns)) < len(columns):
        raise ValueError(f"several of the columns {columns} have one name: rename them with AS")
    return [dict(zip(columns, map(_rounded, row) if floats else row, strict=True)) for row in rows]


def _rounded(value: object) -> object:
    if not isinstance(value, Decimal):
        return value
    return int(value) if value == int(value) else float(value)


def parameter(name: str, given: Parameter) -> pb.SqlValue:
    value = builtin(given)
    match value:
        case None:
            return pb.SqlValue()
        case bool():
            return pb.SqlValue(boolean=value)
        case int() | float() | Decimal():
            return pb.SqlValue(number=str(value))
        case str():
            return pb.SqlValue(text=value)
        case bytes():
            return pb.SqlValue(binary=value)
        case datetime() if value.utcoffset() is None:
            raise ValueError(f"{name} has no time zone: give it one, such as tzinfo=datetime.UTC")
        case datetime():
            return pb.SqlValue(timestamp=value.astimezone(UTC).isoformat())
        case date():
            return pb.SqlValue(date=value.isoformat())
    raise TypeError(f"{name} is a {type(value).__name__}: give each number, text or time as an argument of its own")


def _value(value: pb.SqlValue) -> object:
    match value.WhichOneof("kind"):
        case None:
            return None
        case "number":
            return Decimal(value.number)
        case "date":
            return date.fromisoformat(value.date)
        case "timestamp":
            return datetime.fromisoformat(value.timestamp)
        case kind:
            return getattr(value, kind)
