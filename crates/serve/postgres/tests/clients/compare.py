"""What it means that two servers answer alike."""

from collections.abc import Callable
from datetime import datetime
from typing import Any

import psycopg
from servers import Server

# Runs a function with each server, and compares what it returns.
Alike = Callable[[Callable[[Server], object]], None]
# Takes several seconds and little memory.
SLOW = "SELECT count(*) FROM generate_series(1, 9000) AS a, generate_series(1, 9000) AS b WHERE (a * b) % 7 + (a + b) % 5 = 11"
ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu"]


def assert_same(ours: Any, theirs: Any, path: str = "result") -> None:
    """Stricter than `==`, for which 1 is True and times have no offsets. Decimals may differ in trailing zeros."""
    same = type(ours) is type(theirs)
    if same and isinstance(ours, dict):
        assert_same(list(ours), list(theirs), f"keys of {path}")
        for key in ours:
            assert_same(ours[key], theirs[key], f"{path}[{key!r}]")
    elif same and isinstance(ours, list | tuple):
        for n, (our, their) in enumerate(zip(ours, theirs, strict=False)):
            assert_same(our, their, f"{path}[{n}]")
        assert_same(len(ours), len(theirs), f"length of {path}")
    elif same and isinstance(ours, datetime):
        assert_same(ours.isoformat(), theirs.isoformat(), path)
    elif not same or ours != theirs:
        raise AssertionError(f"{path}\n  Isotherm:   {ours!r:.2000}\n  PostgreSQL: {theirs!r:.2000}")


def fetched(cursor: Any) -> dict[str, object]:
    """The result of a cursor of psycopg 2 or 3."""
    rows = cursor.fetchall()
    columns = [(column.name, column.type_code, column.precision, column.scale) for column in cursor.description]
    return {"columns": columns, "rows": rows, "tag": cursor.statusmessage}


def answer(
    server: Server, sql: str, values: Any = None, *, zone: str = "UTC", binary: bool = False
) -> dict[str, object]:
    with psycopg.connect(server.url, options=f"-c TimeZone={zone}") as connection:
        return fetched(connection.execute(sql, values, binary=binary))
