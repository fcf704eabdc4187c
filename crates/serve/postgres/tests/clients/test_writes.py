"""Writes and their transactions, through psycopg 3, asyncpg and pgbench."""

import asyncio
import select
import subprocess
import uuid
from collections.abc import Callable
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, TypeAlias

import asyncpg
import psycopg
import pytest
from compare import SLOW, Alike
from metering import CALLS, COUNTER, QUOTAS
from psycopg.types.json import Json, Jsonb
from servers import Server, program

pytestmark = pytest.mark.usefixtures("scratch")
Connection: TypeAlias = psycopg.Connection[Any]
NOTES = "CREATE TABLE notes (id integer PRIMARY KEY, n bigint NOT NULL DEFAULT 0 CHECK (n >= 0), note varchar(5))"
MANY = "INSERT INTO notes (id) SELECT g FROM generate_series(1, 10001) AS g"


def connect(server: Server, *statements: str) -> Connection:
    connection = psycopg.connect(server.url, autocommit=True)
    for statement in statements:
        connection.execute(statement)
    return connection


def outcome(connection: Connection, sql: str) -> object:
    """The tags and rows of a simple query, or its error with the fields that programs read."""
    try:
        cursor = connection.execute(sql)
    except psycopg.Error as error:
        return [error.sqlstate, error.diag.table_name, error.diag.constraint_name, connection.info.transaction_status]
    results = [(own.statusmessage, own.description and own.fetchall()) for own in cursor.results()]
    return [results, connection.info.transaction_status]


def stored(connection: Connection) -> list[Any]:
    return list(connection.execute("SELECT * FROM notes ORDER BY id"))


SCRIPTS = {
    "errors": """
        INSERT INTO notes VALUES (1, 1, 'a'), (2, 2, NULL) RETURNING *
        INSERT INTO notes VALUES (1)
        INSERT INTO notes VALUES (3, NULL)
        INSERT INTO notes VALUES (3, -1)
        INSERT INTO notes VALUES (3, 0, 'too long')
        INSERT INTO notes VALUES ('three')
        INSERT INTO notes VALUES ($1)
        INSERT INTO notes (nothing) VALUES (3)
        INSERT INTO nothing VALUES (3)
        UPDATE notes SET n = n - 2
        DELETE FROM notes WHERE id = 2 RETURNING note, n + 1 AS next""",
    "a query is a transaction": """
        INSERT INTO notes VALUES (1); INSERT INTO notes VALUES (2); UPDATE notes SET n = 5 WHERE id = 1
        INSERT INTO notes VALUES (3); INSERT INTO notes VALUES (1)
        INSERT INTO notes VALUES (4); SELECT 1 / 0
        INSERT INTO notes VALUES (5); COMMIT; INSERT INTO notes VALUES (6); SELECT 1 / 0
        INSERT INTO notes VALUES (7); ROLLBACK; INSERT INTO notes VALUES (8)
        INSERT INTO notes VALUES (9); BEGIN; INSERT INTO notes VALUES (10)
        ROLLBACK
        SET application_name = kept; INSERT INTO notes VALUES (1)
        SHOW application_name""",
    "blocks": """
        BEGIN; INSERT INTO notes VALUES (1); SELECT n FROM notes WHERE id = 1
        COMMIT AND CHAIN; UPDATE notes SET n = n + 1 WHERE id = 1; ROLLBACK
        BEGIN; DELETE FROM notes WHERE id = 1; SELECT 1 / 0
        INSERT INTO notes VALUES (2)
        COMMIT
        BEGIN; INSERT INTO notes VALUES (3); SET TRANSACTION ISOLATION LEVEL SERIALIZABLE
        ROLLBACK
        BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE notes SET n = n + 7 WHERE id = 1; COMMIT""",
    "savepoints": """
        BEGIN; SAVEPOINT a; INSERT INTO notes VALUES (1); ROLLBACK TO a; INSERT INTO notes VALUES (2)
        SAVEPOINT b; UPDATE notes SET n = 1 WHERE id = 2; SAVEPOINT c; DELETE FROM notes WHERE id = 2; RELEASE c
        INSERT INTO notes VALUES (3, -1)
        ROLLBACK TO b; INSERT INTO notes VALUES (4); SAVEPOINT d; INSERT INTO notes VALUES (5); RELEASE b
        COMMIT""",
    "read only": """
        BEGIN READ ONLY; INSERT INTO notes VALUES (1)
        ROLLBACK; BEGIN READ ONLY; COMMIT AND CHAIN; SHOW transaction_read_only; SELECT 1; SET TRANSACTION READ WRITE
        ROLLBACK; BEGIN; INSERT INTO notes VALUES (2); SAVEPOINT a; SET transaction_read_only = on; DELETE FROM notes
        ROLLBACK TO a; INSERT INTO notes VALUES (3); SET TRANSACTION READ ONLY; COMMIT
        SET default_transaction_read_only = on
        UPDATE notes SET n = 1
        DROP TABLE notes
        TRUNCATE notes
        COPY notes FROM STDIN
        BEGIN READ WRITE; INSERT INTO notes VALUES (4); COMMIT
        SET SESSION CHARACTERISTICS AS TRANSACTION READ WRITE
        INSERT INTO notes VALUES (5)""",
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_script(alike: Alike, name: str) -> None:
    def run(server: Server) -> object:
        with connect(server, NOTES) as connection:
            lines = SCRIPTS[name].strip().splitlines()
            return {f"{n} {sql.strip()}": outcome(connection, sql) for n, sql in enumerate(lines)}, stored(connection)

    alike(run)


def test_statements_before_one_sync_are_one_transaction(alike: Alike) -> None:
    def run(server: Server) -> object:
        with connect(server, NOTES) as connection:
            insert = "INSERT INTO notes VALUES (%s, %s)"
            connection.cursor().executemany(insert, [(n, n) for n in range(300)])
            for last in [(7, 0), (1000, -1)]:
                with pytest.raises(psycopg.IntegrityError):
                    connection.cursor().executemany(insert, [(500, 0), (501, 0), last])
            return stored(connection)

    alike(run)


TYPED = {
    "text": "tab\t, quote \" and 🌡",
    "varchar(4)": "äöü",
    "smallint": -32768,
    "integer": 2**31 - 1,
    "bigint": -(2**63),
    "numeric": Decimal("-12345678901234567890.000000001"),
    "numeric(6,2)": Decimal("1.005"),
    "double precision": 0.1,
    "boolean": True,
    "date": date(2026, 2, 28),
    "timestamp": datetime.fromisoformat("2026-03-29T02:30:00.000001"),
    "timestamptz": datetime(2026, 10, 25, 0, 30, tzinfo=UTC),
    "uuid": uuid.UUID(int=2**127 + 5),
    "json": Json({"b": [1, None], "a": "x"}),
    "jsonb": Jsonb({"long": 1.5, "b": {"c": "é\n"}}),
}


def test_parameters_of_all_types_in_both_formats(alike: Alike) -> None:
    columns = ", ".join(f"c{n} {kind}" for n, kind in enumerate(TYPED))

    async def with_inferred_types(server: Server) -> None:
        connection = await asyncpg.connect(server.url)
        values = ['{"a": 1}' if isinstance(value, Json | Jsonb) else value for value in TYPED.values()]
        marks = ", ".join(f"${n + 1}" for n in range(len(values)))
        await connection.execute(f"INSERT INTO typed VALUES (9, {marks})", *values)
        await connection.close()

    def run(server: Server) -> object:
        with connect(server, f"CREATE TABLE typed (id integer PRIMARY KEY, {columns})") as connection:
            returned = []
            for n, (mark, values) in enumerate([("%t", TYPED.values()), ("%b", TYPED.values()), ("%b", [None] * len(TYPED))]):
                sql = f"INSERT INTO typed VALUES ({n}{f', {mark}' * len(TYPED)}) RETURNING *"
                returned += connection.execute(sql, list(values), binary=mark == "%b").fetchall()
            asyncio.run(with_inferred_types(server))
            return returned, connection.execute("SELECT * FROM typed ORDER BY id").fetchall()

    alike(run)


def test_violation_names_its_column_and_key(alike: Alike) -> None:
    def run(server: Server) -> object:
        with connect(server, NOTES, "INSERT INTO notes VALUES (1)") as connection:
            with pytest.raises(psycopg.errors.NotNullViolation) as missing:
                connection.execute("UPDATE notes SET n = NULL")
            with pytest.raises(psycopg.errors.UniqueViolation) as repeated:
                connection.execute("INSERT INTO notes VALUES (1)")
            return missing.value.diag.schema_name, missing.value.diag.column_name, repeated.value.diag.message_detail

    alike(run)


def test_catalog_has_constraints_and_defaults(alike: Alike) -> None:
    questions = [
        """SELECT column_name, is_nullable, column_default, character_maximum_length, character_octet_length, is_updatable
           FROM information_schema.columns WHERE table_name = 'notes' ORDER BY ordinal_position""",
        """SELECT attname, attnotnull, pg_get_expr(adbin, adrelid) FROM pg_attribute
           JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum WHERE attrelid = 'notes'::regclass""",
        """SELECT conname, contype, conkey, pg_get_constraintdef(oid, true), has_table_privilege(conrelid, 'DELETE')
           FROM pg_constraint WHERE conrelid = 'notes'::regclass ORDER BY 1""",
        """SELECT constraint_name, column_name, ordinal_position FROM information_schema.table_constraints
           JOIN information_schema.key_column_usage k USING (constraint_name)
           WHERE constraint_type = 'PRIMARY KEY' AND k.table_name = 'notes'""",
    ]

    def run(server: Server) -> object:
        with connect(server, NOTES) as connection:
            return [connection.execute(sql).fetchall() for sql in questions]

    alike(run)


def test_lost_update_fails_the_later_commit(isotherm: Server) -> None:
    with connect(isotherm, NOTES, "INSERT INTO notes VALUES (1)") as other:
        slow = connect(isotherm, "BEGIN", "SELECT n FROM notes WHERE id = 1", "UPDATE notes SET n = 1 WHERE id = 1")
        other.execute("UPDATE notes SET n = n + 10 WHERE id = 1")
        with slow, pytest.raises(psycopg.errors.SerializationFailure):
            slow.execute("COMMIT")
        assert stored(other) == [(1, 10, None)]


def lose(connection: Connection) -> None:
    connection.close()


def time_out(connection: Connection) -> None:
    connection.execute("SET statement_timeout = 50")
    with pytest.raises(psycopg.errors.QueryCanceled):
        connection.execute(f"INSERT INTO notes (id) {SLOW}")
    assert connection.execute("COMMIT").statusmessage == "ROLLBACK"


def abandon(connection: Connection) -> None:
    connection.execute("SET idle_in_transaction_session_timeout = 50")
    assert select.select([connection], [], [], 60)[0], "the server has not ended the session"
    with pytest.raises(psycopg.errors.IdleInTransactionSessionTimeout):
        connection.execute("COMMIT")


@pytest.mark.parametrize("interrupt", [lose, time_out, abandon])
def test_interrupted_block_writes_nothing(isotherm: Server, interrupt: Callable[[Connection], None]) -> None:
    with connect(isotherm, NOTES) as other, connect(isotherm, "BEGIN", "INSERT INTO notes VALUES (1)") as connection:
        interrupt(connection)
        assert stored(other) == []


def test_write_that_times_out_is_not_stored(isotherm: Server) -> None:
    """The limit ends in the middle of many of these commits."""
    with connect(isotherm, NOTES) as other, connect(isotherm, "SET statement_timeout = 1") as connection:
        tags = {n: outcome(connection, f"INSERT INTO notes VALUES ({n})") for n in range(100)}
        timed_out = ["57014", None, None, connection.info.transaction_status]
        assert [row[0] for row in stored(other)] == [n for n, tag in tags.items() if tag != timed_out]


def test_large_statement_needs_the_setting(isotherm: Server) -> None:
    with connect(isotherm, NOTES) as connection:
        with pytest.raises(psycopg.errors.ProgramLimitExceeded, match=r"isotherm\.in_parts"):
            connection.execute(MANY)
        assert stored(connection) == []
        connection.execute(f"SET isotherm.in_parts = on; {MANY}")
        assert len(stored(connection)) == 10001


def test_prepared_write_follows_its_table(isotherm: Server) -> None:
    with connect(isotherm, NOTES) as connection:
        plain, returning = "INSERT INTO notes (id) VALUES (%s)", "INSERT INTO notes (id) VALUES (%s) RETURNING *"
        connection.execute(plain, [1], prepare=True)
        connection.execute(returning, [2], prepare=True)
        connect(isotherm, "ALTER TABLE notes ADD COLUMN more integer DEFAULT 4").close()
        connection.execute(plain, [3], prepare=True)
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="cached plan must not change result type"):
            connection.execute(returning, [4], prepare=True)
        assert stored(connection) == [(n, 0, None, 4) for n in (1, 2, 3)]


@pytest.mark.parametrize("mode", ["simple", "extended", "prepared"])
def test_pgbench_runs_an_event(isotherm: Server, tmp_path: Path, mode: str) -> None:
    script = tmp_path / "event.sql"
    script.write_text(
        "\\set id random(1, 1000000000000)\n"
        "INSERT INTO calls (customer, month, id, feature, units) VALUES ('acme', '2026-03', :id, 'search', 2);\n"
        "UPDATE notes SET n = n + 1 WHERE id = 1;\n"
    )
    setup = ["INSERT INTO quotas VALUES ('acme', 'search', 1000)", "INSERT INTO notes VALUES (1)"]
    with connect(isotherm, QUOTAS, CALLS, COUNTER, NOTES, *setup) as connection:
        options = ["--no-vacuum", f"--protocol={mode}", "--client=8", "--transactions=10", f"--file={script}"]
        subprocess.run([*program("pgbench"), *options, isotherm.url], check=True, timeout=120)
        assert connection.execute("SELECT count, units FROM used").fetchall() == [(80, 160)]
        assert stored(connection) == [(1, 80, None)]
