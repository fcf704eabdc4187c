"""The tables in DuckDB. It gets their values and not the stored JSON, so no parser is common to both sides."""

import json
import tempfile
from collections.abc import Mapping, Sequence

import duckdb
from events import TYPES, Events
from tables import Column, Table
from terms import Kind, listed

SETTINGS = ["threads = 1", "autoinstall_known_extensions = false", "TimeZone = 'UTC'"]
# With it, DuckDB takes EXISTS of a left join with an empty table for false, although it counts the rows of that join.
SETTINGS.append("disabled_optimizers = 'statistics_propagation'")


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
    def __init__(self, tables: Sequence[Table | Events] = ()) -> None:
        self.connection = duckdb.connect()
        for setting in SETTINGS:
            self.ask(f"SET {setting}")
        for table in tables:
            if isinstance(table, Events):
                self.create_events(table)
            else:
                self.create(table)

    def create(self, table: Table) -> None:
        cells = {column.name: f"CAST(cells[{at}] AS {type_of(column)})" for at, column in enumerate(table.columns, 1)}
        columns = listed(*(f'{text} AS "{name}"' for name, text in nested(cells).items()))
        self.load(table.name, columns, {key: list(row.values()) for key, row in table.rows.items()})

    def create_events(self, table: Events) -> None:
        """A broken record has the values that its writer meant. Only excuses read `broken` and the spellings."""
        types = {"broken": "BOOLEAN"}
        for name, typed in TYPES.items():
            types |= {name: typed, f"{name}_text": "TEXT"}
        columns = listed(*(f"cells[{at}]::{typed} AS {name}" for at, (name, typed) in enumerate(types.items(), 1)))
        rows = {
            key: [key in table.broken, *(part for name in TYPES for part in row.get(name, (None, None))[:2])]
            for key, row in table.rows.items()
        }
        self.load(table.name, columns, rows)

    def load(self, name: str, columns: str, rows: Mapping[str, Sequence[object]]) -> None:
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(json.dumps([{"_key": key, "cells": cells} for key, cells in rows.items()], default=str))
            file.flush()
            source = f"read_json('{file.name}', columns = {{_key: 'TEXT', cells: 'TEXT[]'}})"
            self.ask(f'CREATE TABLE "{name}" AS SELECT _key, {columns} FROM {source}')
        self.ask(f'CREATE VIEW "{name}/" AS FROM "{name}"')

    def ask(self, statement: str) -> list[tuple[object, ...]]:
        try:
            return list(self.connection.execute(statement).fetchall())
        except duckdb.Error as error:
            raise Unanswered(str(error)) from error
