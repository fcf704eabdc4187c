"""When a result of Isotherm equals that of DuckDB."""

import json
import math
from collections.abc import Sequence
from datetime import UTC, date, datetime, time
from decimal import Decimal, InvalidOperation

from events import FALSE_WORDS, TRUE_WORDS
from local import Value
from terms import Kind, Term


def as_printed(value: object, kind: Kind) -> object:
    """A value of DuckDB in the form that Isotherm prints."""
    if isinstance(value, datetime):
        # DuckDB turns a date into its midnight when it truncates it or adds an interval.
        if kind is Kind.DATE and value.time() == time.min:
            return value.date().isoformat()
        return value.isoformat(timespec="microseconds").rstrip("0").removesuffix(".") + "Z"
    if isinstance(value, date):
        return value.isoformat()
    return Decimal(value) if type(value) is int else value


def instant(text: str) -> datetime:
    time = datetime.fromisoformat(text)
    return time if time.tzinfo else time.replace(tzinfo=UTC)


def spells(text: str, expected: object) -> bool:
    """DuckDB's type decides how the text is read, so an id such as 1234e8 equals only itself."""
    try:
        match expected:
            case bool():
                return text.lower() in map(str.lower, TRUE_WORDS if expected else FALSE_WORDS)
            case datetime():
                return instant(text) == expected.replace(tzinfo=UTC)
            case date():
                return text == f"{expected.month}/{expected.day}/{expected.year}"
            case int() | float() | Decimal():
                return Decimal(text) == Decimal(str(expected))
            case list():
                return bool(json.loads(text) == expected)
            case _:
                return text == str(expected)
    except (ValueError, InvalidOperation):
        return False


def is_equal(actual: Value, expected: object, column: Term) -> bool:
    """A computed double in a column without a tolerance equals nothing: the generator has to know of each."""
    if column.is_stored and actual is not None and expected is not None:
        return spells(str(actual), expected)
    if column.tolerance and isinstance(expected, float) and isinstance(actual, Decimal):
        return math.isclose(actual, expected, rel_tol=column.tolerance)
    expected = as_printed(expected, column.kind)
    if column.is_local and isinstance(expected, str):
        expected = expected.removesuffix("Z")
    return type(actual) is type(expected) and actual == expected


def difference(
    actual: Sequence[Sequence[Value]], expected: Sequence[Sequence[object]], columns: Sequence[Term]
) -> str | None:
    """Describes the first one. The order of the rows counts."""
    sizes = f"Isotherm has {len(actual)} rows, DuckDB {len(expected)}"
    for number, (ours, theirs) in enumerate(zip(actual, expected, strict=False), 1):
        if not (len(ours) == len(theirs) == len(columns) and all(map(is_equal, ours, theirs, columns))):
            return f"{sizes}; row {number} is\n    {list(ours)} in Isotherm, and\n    {list(theirs)} in DuckDB"
    return None if len(actual) == len(expected) else sizes
