"""ADBC and Polars, which read by binary COPY."""

from typing import Literal

import polars as pl
import pytest
from adbc_driver_postgresql import dbapi
from compare import Alike
from servers import Server

QUERIES = [
    "SELECT * FROM events ORDER BY id",
    "SELECT day, count(*), sum(price)::float8 AS a, sum(price)::numeric(12, 2) AS b FROM events GROUP BY 1 ORDER BY 1",
    "SELECT * FROM customers WHERE false",
]


@pytest.mark.parametrize(
    ("sql", "values"),
    [
        *((sql, None) for sql in QUERIES),
        ("SELECT id, ts FROM events WHERE units > $1 AND meter = $2 ORDER BY 1", (900, "tokens")),
    ],
)
def test_adbc(alike: Alike, sql: str, values: object) -> None:
    def ask(server: Server) -> object:
        with dbapi.connect(server.url) as connection, connection.cursor() as cursor:
            cursor.execute(sql, values)
            table = cursor.fetch_arrow_table()
            return table.schema, table.to_pylist()

    alike(ask)


def test_adbc_lists_tables(alike: Alike) -> None:
    def ask(server: Server) -> object:
        with dbapi.connect(server.url) as connection:
            found = (
                connection.adbc_get_objects(catalog_filter="isotherm", db_schema_filter="public").read_all().to_pylist()
            )
            tables = found[0]["catalog_db_schemas"][0]["db_schema_tables"]
            return sorted(tables, key=lambda table: table["table_name"]), connection.adbc_get_table_schema("events")

    alike(ask)


@pytest.mark.parametrize("engine", ["adbc", "connectorx"])
@pytest.mark.parametrize("sql", QUERIES)
def test_polars(alike: Alike, sql: str, engine: Literal["adbc", "connectorx"]) -> None:
    def ask(server: Server) -> object:
        frame = pl.read_database_uri(sql, server.url, engine=engine)
        return frame.schema, frame.rows()

    alike(ask)
