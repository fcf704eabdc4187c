"""Each driver creates tables, records events with its default transactions, meets a quota and reads the bill."""

import json
import os
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import psycopg
import psycopg2
import pytest
import sqlalchemy as sa
from metering import BILL, CALLS, COUNTER, EXPECTED, QUOTAS, TRIGGER
from servers import Server, jdbc, output
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql

Event = tuple[str, int]
SENT = datetime(2026, 3, 9, 12, tzinfo=UTC)
# The events of each step of EXPECTED, and whether a repeated one is ignored.
STEPS: list[tuple[list[Event], bool]] = [
    ([("e1", 70)], False),
    ([("e1", 70)], True),
    ([("e1", 70)], False),
    ([("e2", 40)], False),
    ([(f"a{n}", 2) for n in range(10)], False),
    ([(f"b{n}", 2) for n in range(10)], False),
]


def refusal(error: Any) -> str:
    code = error.diag.sqlstate
    return f"{code} {error.diag.constraint_name}" if code == "23505" else str(code)


def with_dbapi(driver: Any, server: Server, counter: str) -> Iterator[str]:
    connection = driver.connect(server.url)
    cursor = connection.cursor()
    for statement in (QUOTAS, CALLS, counter):
        cursor.execute(statement)
    cursor.execute("INSERT INTO quotas VALUES (%s, %s, %s)", ["acme", "search", 100])
    connection.commit()
    for events, ignores in STEPS:
        insert = "INSERT INTO calls VALUES (%s, %s, %s, %s, %s, %s, %s)" + ignores * " ON CONFLICT DO NOTHING"
        rows = [("acme", "2026-03", name, "search", units, SENT, json.dumps({"region": "eu"})) for name, units in events]
        try:
            cursor.executemany(insert, rows)
            connection.commit()
            yield str(cursor.rowcount)
        except driver.IntegrityError as error:
            connection.rollback()
            yield refusal(error)
    cursor.execute(BILL)
    yield " ".join(map(str, cursor.fetchone()))
    connection.close()


def with_sqlalchemy(driver: str, server: Server, counter: str) -> Iterator[str]:
    """The ORM writes the declarations, and fetches the default of `sent` with RETURNING."""
    registry = orm.registry()
    quotas = sa.Table(
        "quotas",
        registry.metadata,
        *(sa.Column(name, sa.Text, primary_key=True) for name in ("customer", "feature")),
        sa.Column("units", sa.BigInteger, nullable=False),
    )
    calls = sa.Table(
        "calls",
        registry.metadata,
        *(sa.Column(name, sa.Text, primary_key=True) for name in ("customer", "month", "id")),
        sa.Column("feature", sa.String(20), nullable=False),
        sa.Column("units", sa.BigInteger, sa.CheckConstraint("units > 0"), nullable=False),
        sa.Column("sent", sa.DateTime(timezone=True), nullable=False, server_default=sa.func.now()),
        sa.Column("tags", postgresql.JSONB),
    )
    call = registry.map_imperatively(type("Call", (), {}), calls).class_
    engine = sa.create_engine(server.url.replace("postgresql:", f"postgresql+{driver}:"))
    registry.metadata.create_all(engine)
    with engine.begin() as connection:
        connection.exec_driver_sql(counter)
        connection.execute(quotas.insert().values(customer="acme", feature="search", units=100))
    common = {"customer": "acme", "month": "2026-03", "feature": "search", "tags": {"region": "eu"}}
    for events, ignores in STEPS:
        rows = [{"id": name, "units": units, **common} for name, units in events]
        try:
            with orm.Session(engine) as session, session.begin():
                if ignores:
                    insert = postgresql.insert(calls).values(rows).on_conflict_do_nothing()
                    count = len(session.execute(insert.returning(calls.c.id)).all())
                else:
                    objects = [call(**row) for row in rows]
                    session.add_all(objects)
                    session.flush()
                    count = sum(isinstance(own.sent, datetime) for own in objects)
            yield str(count)
        except sa.exc.IntegrityError as error:
            yield refusal(error.orig)
    with orm.Session(engine) as session, session.begin():
        # A row is read, changed and deleted by its key.
        session.get_one(call, ("acme", "2026-03", "e1")).units -= 1
        session.delete(session.get_one(call, ("acme", "2026-03", "a0")))
        session.add(call(id="a10", units=3, **common))
    with engine.connect() as connection:
        yield " ".join(map(str, connection.exec_driver_sql(BILL).one()))
    engine.dispose()


def with_program(*command: object) -> Callable[[Server, str], list[str]]:
    return lambda server, counter: output(*command, server.url, BILL, QUOTAS, CALLS, counter).splitlines()


CLIENTS: dict[str, Callable[[Server, str], list[str]]] = {
    "psycopg3": lambda server, counter: list(with_dbapi(psycopg, server, counter)),
    "psycopg2": lambda server, counter: list(with_dbapi(psycopg2, server, counter)),
    "sqlalchemy-psycopg3": lambda server, counter: list(with_sqlalchemy("psycopg", server, counter)),
    "sqlalchemy-psycopg2": lambda server, counter: list(with_sqlalchemy("psycopg2", server, counter)),
    "node-postgres": with_program("node", Path(__file__).with_name("node-metering.mjs")),
    "jdbc": lambda server, counter: jdbc(server, BILL, QUOTAS, CALLS, counter, main="JdbcMetering")[:-1],
    "pgx": with_program(os.environ.get("ISOTHERM_PGX")),
}


@pytest.mark.usefixtures("scratch")
@pytest.mark.parametrize("client", CLIENTS)
def test_quota_and_bill(postgres: Server, isotherm: Server, client: str) -> None:
    assert CLIENTS[client](postgres, TRIGGER) == EXPECTED
    assert CLIENTS[client](isotherm, COUNTER) == EXPECTED
