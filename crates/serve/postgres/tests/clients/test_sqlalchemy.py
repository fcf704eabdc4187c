"""SQLAlchemy's reflection and expressions, and pandas on top of it, with both versions of psycopg."""

from collections.abc import Callable
from datetime import UTC, datetime

import pandas as pd
import pytest
import sqlalchemy as sa
from compare import Alike
from servers import Server

pytestmark = pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])


def connected(driver: str, ask: Callable[[sa.Connection], object]) -> Callable[[Server], object]:
    def run(server: Server) -> object:
        url = sa.make_url(server.url).set(drivername=f"postgresql+{driver}")
        with sa.create_engine(url, poolclass=sa.NullPool).connect() as connection:
            return ask(connection)

    return run


def content(frame: pd.DataFrame) -> object:
    return frame.dtypes.to_dict(), frame.astype(object).where(frame.notna(), None).to_dict("records")


def test_reflection(alike: Alike, driver: str) -> None:
    def ask(connection: sa.Connection) -> object:
        inspector = sa.inspect(connection)
        return {
            "schemas": (inspector.default_schema_name, inspector.get_schema_names()),
            "tables": sorted(inspector.get_table_names()),
            "others": [
                inspector.get_view_names(),
                inspector.get_materialized_view_names(),
                inspector.get_sequence_names(),
            ],
            "exist": [inspector.has_table("events", "public"), inspector.has_table("missing")],
            "columns": [list(map(repr, columns)) for _, columns in sorted(inspector.get_multi_columns().items())],
            "keys": [inspector.get_pk_constraint("events"), inspector.get_foreign_keys("events")],
            "indexes": [inspector.get_indexes("events"), inspector.get_unique_constraints("events")],
            "comment": inspector.get_table_comment("events"),
        }

    alike(connected(driver, ask))


def test_expression_on_reflected_tables(alike: Alike, driver: str) -> None:
    def ask(connection: sa.Connection) -> object:
        schema = sa.MetaData(schema="public")
        schema.reflect(connection)
        events, customers = schema.tables["public.events"], schema.tables["public.customers"]
        week = sa.func.date_trunc("week", events.c.ts).label("week")
        query = (
            sa.select(customers.c.name, week, sa.func.sum(events.c.price), sa.func.count())
            .join_from(events, customers, events.c.customer == customers.c.id)
            .where(
                events.c.paid.is_(True), events.c.meter.in_(["tokens", "storage"]), customers.c.name.icontains("acme")
            )
            .where(events.c.ts >= datetime(2026, 3, 8, tzinfo=UTC))
            .group_by(customers.c.name, week)
            .order_by(week.desc(), customers.c.name)
            .limit(12)
        )
        return content(pd.read_sql(query, connection))

    alike(connected(driver, ask))


def test_read_sql(alike: Alike, driver: str) -> None:
    sql = "SELECT day, count(*), sum(price), max(ts) FROM events WHERE meter = %(meter)s GROUP BY day ORDER BY day"
    alike(connected(driver, lambda connection: content(pd.read_sql(sql, connection, params={"meter": "tokens"}))))


@pytest.mark.parametrize("table", ["events", "customers"])
def test_read_sql_table(alike: Alike, driver: str, table: str) -> None:
    alike(connected(driver, lambda connection: content(pd.read_sql_table(table, connection))))


def test_streamed_chunks(alike: Alike, driver: str) -> None:
    def ask(connection: sa.Connection) -> object:
        streaming = connection.execution_options(stream_results=True)
        return list(map(content, pd.read_sql("SELECT id, ts FROM events ORDER BY id", streaming, chunksize=700)))

    alike(connected(driver, ask))
