"""psycopg 3, which sends typed parameters through the extended protocol."""

from concurrent.futures import ThreadPoolExecutor, wait
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from uuid import UUID

import psycopg
import pytest
from compare import SLOW, Alike, answer, fetched
from rows import EVENTS
from servers import Server

ID = str(EVENTS.rows[0]["id"])
CONDITIONS = [
    ("units > %s", 1000),
    ("units < %s", 2**40),
    ("price < %s", Decimal("-0.125")),
    ("price > %s", 89.5),
    ("paid = %s", False),
    ("note = %s", "naïve 🌡"),
    ("note = %s", ""),
    ("note IS NOT DISTINCT FROM %s", None),
    ("id = %s", ID),
    ("id::uuid = %s", UUID(ID)),
    ("day = %s", date(2026, 3, 29)),
    ("ts < %s", date(2026, 3, 30)),
    ("ts >= %s", datetime(2026, 10, 25, 1, tzinfo=UTC)),
    ("ts >= %s", datetime.fromisoformat("2026-10-25 02:30")),
    ("ts + %s < '2026-03-29 12:00'", timedelta(days=1, minutes=90)),
    ("customer = ANY(%s)", ["c1", "c7"]),
    ("units = ANY(%s)", [200, 201, 202]),
]
ERRORS = [
    "SELECT (1",
    "SELECT * FROM missing",
    'SELECT * FROM "Events"',
    "SELECT missing FROM events",
    "SELECT missing(1)",
    "SELECT meter, count(*) FROM events",
    "SELECT id FROM events, customers",
    "SELECT 1 / 0",
    "SELECT sum(units / discount) FROM events",
    "SELECT sum(note::numeric) FROM events",
    "SELECT count(*) FROM events WHERE units = 'many'",
    "SET TIME ZONE 'Europe/Atlantis'",
    "SHOW missing",
    "FETCH 1 FROM missing",
    "ROLLBACK TO missing",
    "INSERT INTO events (id) VALUES ('a')",
    "UPDATE events SET units = 0",
    "DELETE FROM events",
    "CREATE TABLE more (a int)",
]


@pytest.mark.parametrize("binary", [False, True])
def test_all_rows(alike: Alike, binary: bool) -> None:
    alike(lambda server: answer(server, "SELECT * FROM events ORDER BY id", zone="Europe/Berlin", binary=binary))


@pytest.mark.parametrize("placeholder", ["%t", "%b"])
@pytest.mark.parametrize(("condition", "value"), CONDITIONS)
def test_parameter(alike: Alike, condition: str, value: object, placeholder: str) -> None:
    sql = f"SELECT count(*), sum(price), min(ts) FROM events WHERE {condition.replace('%s', placeholder)}"
    alike(lambda server: answer(server, sql, [value], zone="Europe/Berlin"))


def test_prepared_statement_and_rollback(alike: Alike) -> None:
    def ask(server: Server) -> object:
        results = []
        with psycopg.connect(server.url) as connection:
            # It prepares a statement at its sixth run, and deallocates it after a rollback.
            for n in range(16):
                results.append(fetched(connection.execute("SELECT name FROM customers ORDER BY id LIMIT %s", [n % 8])))
                if n == 7:
                    connection.rollback()
        return results

    alike(ask)


@pytest.mark.parametrize("binary", [False, True])
def test_named_cursor(alike: Alike, binary: bool) -> None:
    def ask(server: Server) -> object:
        with psycopg.connect(server.url) as connection, connection.cursor("My rows", binary=binary) as cursor:
            cursor.execute("SELECT id, ts, price FROM events WHERE units > %s ORDER BY id", [500])
            first = cursor.fetchmany(7)
            cursor.scroll(100)
            between = fetched(connection.execute("SELECT count(*) FROM customers"))
            return first, between, cursor.fetchone(), fetched(cursor), cursor.fetchone()

    alike(ask)


@pytest.mark.parametrize("form", ["text", "csv", "binary"])
def test_copy(alike: Alike, form: str) -> None:
    def ask(server: Server) -> object:
        with psycopg.connect(server.url) as connection, connection.cursor() as cursor:
            with cursor.copy(f"COPY (SELECT * FROM events ORDER BY id) TO STDOUT (FORMAT {form})") as copy:
                messages = [bytes(message) for message in copy]
            return messages, cursor.rowcount

    alike(ask)


def test_pipeline_skips_to_the_sync_after_an_error(alike: Alike) -> None:
    def ask(server: Server) -> object:
        sql = "SELECT sum(units) FROM events WHERE customer = %s"
        with psycopg.connect(server.url, autocommit=True) as connection:
            with connection.pipeline():
                cursors = [connection.execute(sql, [f"c{n}"]) for n in range(9)]
            with pytest.raises(psycopg.errors.UndefinedTable), connection.pipeline():
                connection.execute("SET application_name = 'undone'")
                connection.execute("SELECT * FROM missing")
                connection.execute("SET application_name = 'skipped'")
            return [fetched(cursor) for cursor in [*cursors, connection.execute("SHOW application_name")]]

    alike(ask)


@pytest.mark.parametrize("sql", ERRORS)
def test_error_fails_the_transaction(alike: Alike, sql: str) -> None:
    def ask(server: Server) -> object:
        with psycopg.connect(server.url) as connection:
            connection.read_only = True
            with pytest.raises(psycopg.Error) as error:
                connection.execute(sql)
            with pytest.raises(psycopg.errors.InFailedSqlTransaction):
                connection.execute("SELECT 1")
            return error.value.sqlstate, connection.info.transaction_status, connection.execute("COMMIT").statusmessage

    alike(ask)


def test_savepoint_restores_the_zone(alike: Alike) -> None:
    def ask(server: Server) -> object:
        with psycopg.connect(server.url) as connection:
            connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
            connection.execute("SET LOCAL TIME ZONE 'Asia/Tokyo'")
            with pytest.raises(psycopg.errors.UndefinedTable), connection.transaction():
                connection.execute("SELECT set_config('TimeZone', %s, false)", ["Europe/Berlin"])
                connection.execute("SELECT * FROM missing")
            within = fetched(connection.execute("SELECT min(ts) FROM events"))
            connection.commit()
            return within, connection.info.parameter_status("TimeZone")

    alike(ask)


def test_cancel_and_timeout(alike: Alike) -> None:
    def ask(server: Server) -> object:
        with psycopg.connect(server.url, autocommit=True) as connection, ThreadPoolExecutor() as pool:
            running = pool.submit(connection.execute, SLOW)
            # A request that arrives before the statement has no effect.
            while wait([running], timeout=0.2).not_done:
                connection.cancel_safe()
            with pytest.raises(psycopg.errors.QueryCanceled):
                running.result()
            with pytest.raises(psycopg.errors.QueryCanceled, match="timeout"), connection.transaction():
                connection.execute("SET LOCAL statement_timeout = '100ms'")
                connection.execute(SLOW)
            return fetched(connection.execute("SELECT count(*) FROM events"))

    alike(ask)
