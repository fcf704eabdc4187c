"""The tables in DuckDB. It gets their values and not the stored JSON, so no parser is common to both sides."""

import json
import tempfile
from collections.abc import Mapping, Sequence

import duckdb
from tables import Column, Table
from terms import Kind, listed

SETTINGS = [
    "threads = 1",
    "autoinstall_known_extensions = false",
    "TimeZone = 'UTC'",
]


def type_of(column: Column) -> str:
    if column.kind is Kind.NUMBER:
        # From 19 digits on, products have 128 bits.
        return f"DECIMAL({max(19, column.whole + column.scale)}, {column.scale})"
    return (column.kind or Kind.TEXT).name


def nested(values: Mapping[str, str]) -> dict[str, str]:
    """Combines the expressions whose names have dots into structs and lists."""
    members = {}
    for name in dict.fromkeys(path.split(".")[0] for path in values):
        inner = nested({path.partition(".")[2]: text for path, text in values.items() if path.startswith(f"{name}.")})
        if "0" in inner:
            members[name] = f"[{listed(*inner.values())}]"
        elif inner:
            members[name] = "{" + listed(*(f"'{field}': {text}" for field, text in inner.items())) + "}"
        else:
            members[name] = values[name]
    return members


class Unanswered(Exception):
    """DuckDB has refused the statement."""


class Oracle:
    def __init__(self, tables: Sequence[Table] = ()) -> None:
        self.connection = duckdb.connect()
        for setting in SETTINGS:
            self.ask(f"SET {setting}")
        for table in tables:
            self.create(table)

    def create(self, table: Table) -> None:
        cells = {column.name: f"CAST(cells[{at}] AS {type_of(column)})" for at, column in enumerate(table.columns, 1)}
        columns = listed(*(f'{text} AS "{name}"' for name, text in nested(cells).items()))
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump(
                [{"_key": key, "cells": list(row.values())} for key, row in table.rows.items()], file, default=str
            )
            file.flush()
            source = f"read_json('{file.name}', columns = {{_key: 'TEXT', cells: 'TEXT[]'}})"
            self.ask(f'CREATE TABLE "{table.name}" AS SELECT _key, {columns} FROM {source}')
        self.ask(f'CREATE VIEW "{table.name}/" AS FROM "{table.name}"')

    def ask(self, statement: str) -> list[tuple[object, ...]]:
        try:
            return list(self.connection.execute(statement).fetchall())
        except duckdb.Error as error:
            raise Unanswered(str(error)) from error
