"""COPY FROM loads what PostgreSQL has written, and refuses what PostgreSQL refuses."""

import re
from pathlib import Path
from typing import Any

import psycopg
import pytest
from compare import Alike, assert_same
from rows import NOTES
from servers import Server, psql

pytestmark = pytest.mark.usefixtures("scratch")
COPIED = """CREATE TABLE copied (id text PRIMARY KEY, note text, tags jsonb, price numeric(10,2), ts timestamptz, day date,
    paid boolean, ref uuid, units integer, rough double precision)"""
PAIRS = "CREATE TABLE pairs (id integer PRIMARY KEY, note text, n integer NOT NULL DEFAULT 7 CHECK (n > 0))"
ODD = [*NOTES, "\\.", "\n\\.\n", "\\N", "NULL", "\r\n", "\b\f\v\x01", '"', "a/b%2F", "\ufeff", "x" * 70_000]


def rows(server: Server, table: str) -> list[Any]:
    with psycopg.connect(server.url) as connection:
        return list(connection.execute(f"SELECT * FROM {table} ORDER BY id"))


def copy(connection: psycopg.Connection[Any], sql: str, *pieces: bytes) -> object:
    """The tag, or the code and the line of the error."""
    cursor = connection.cursor()
    try:
        with cursor.copy(sql) as sink:
            for piece in pieces:
                sink.write(piece)
    except psycopg.Error as error:
        return error.sqlstate, re.findall(r"line \d+", error.diag.context or "")
    return cursor.statusmessage


def test_psql_loads_what_postgres_wrote(postgres: Server, isotherm: Server, tmp_path: Path) -> None:
    with psycopg.connect(postgres.url) as connection:
        connection.execute(COPIED)
        # psql itself ends a CSV file at a line with only `\.`, even within quotes.
        for n, note in enumerate(note for note in ODD if "\n\\.\n" != note):
            connection.execute(
                """INSERT INTO copied SELECT %(n)s || left(coalesce(%(note)s, ''), 20), %(note)s,
                   jsonb_build_object('note', %(note)s::text, 'all', jsonb_build_array(price, paid)), price, ts, day, paid,
                   id::uuid, units, discount FROM events OFFSET %(n)s LIMIT 1""",
                {"n": n, "note": note},
            )
        connection.execute("INSERT INTO copied (id, tags) VALUES ('', NULL), ('empty', '{}'), ('list', '[null, 1.50]')")
    psql(isotherm, COPIED)
    file, expected = tmp_path / "copied", rows(postgres, "copied")
    for options in ["", "CSV HEADER", "BINARY", "(FORMAT csv, DELIMITER ';', NULL 'NULL', QUOTE '''', ESCAPE '\\')"]:
        psql(postgres, f"\\copy copied TO '{file}' {options}")
        assert psql(isotherm, f"\\copy copied FROM '{file}' {options}") == f"COPY {len(expected)}\n"
        assert_same(rows(isotherm, "copied"), expected, f"rows of {options}")
        psql(isotherm, "DELETE FROM copied")


CASES = [
    ("(id, note) FROM STDIN", b"1\ta\\tb\\101\\x41\\\\\n2\t\\N\n\\.\n"),
    ("(note, id) FROM STDIN CSV HEADER", b'x,y\r\n"a\r\n""b""",3\r\n,4\r\n"",5'),
    ("(id, note) FROM STDIN (FORMAT csv, FORCE_NULL (note))", b'6,""\n'),
    ("(id, note) FROM STDIN (FORMAT csv, FORCE_NOT_NULL (note), HEADER match)", b"id,note\n7,\n"),
    ("(id, note) FROM STDIN (FORMAT csv, HEADER match)", b"note,id\n8,9\n"),
    ("FROM STDIN", b""),
    ("FROM STDIN CSV", b"10,a,1\n11,b\n"),
    ("FROM STDIN CSV", b"10,a,1\n11,b,1,1\n"),
    ("FROM STDIN CSV", b"10,a,1\n11,b,one\n"),
    ("FROM STDIN CSV", b"10,a,1\n11,b,\n"),
    ("FROM STDIN CSV", b"10,a,1\n11,b,1\n12,c,0\n"),
    ("FROM STDIN CSV", b"10,a,1\n1,b,1\n"),
    ("FROM STDIN CSV", b"10,a,1\n11,b,1\n10,c,1\n"),
    ("FROM STDIN CSV", b"10,a,1\n11,\xe4,1\n"),
    ("FROM STDIN CSV", b'10,"a,1'),
    ("FROM STDIN", b"10\ta\t1\n11\tb\t1\r\n"),
    ("(id, nothing) FROM STDIN", b""),
    ("(id, id) FROM STDIN", b""),
]


def test_options_and_errors(alike: Alike) -> None:
    def run(server: Server) -> object:
        with psycopg.connect(server.url, autocommit=True) as connection:
            connection.execute(PAIRS)
            outcomes = {f"{sql} {data!r}": copy(connection, f"COPY pairs {sql}", data) for sql, data in CASES}
        return outcomes, rows(server, "pairs")

    alike(run)


def test_copy_belongs_to_its_transaction(alike: Alike) -> None:
    def run(server: Server) -> object:
        with psycopg.connect(server.url, autocommit=True) as connection:
            connection.execute(PAIRS)
            for n, rolls_back in enumerate([True, False]):
                with connection.transaction(force_rollback=rolls_back):
                    copy(connection, "COPY pairs (id) FROM STDIN", f"{n}\n".encode())
                    connection.execute("UPDATE pairs SET n = n + 1 WHERE id = %s", [n])
            with pytest.raises(ZeroDivisionError), connection.cursor().copy("COPY pairs (id) FROM STDIN") as sink:
                sink.write(b"5\n")
                raise ZeroDivisionError
            return connection.execute("SELECT * FROM pairs").fetchall()

    alike(run)


def test_large_copy_runs_in_parts_only_on_request(isotherm: Server) -> None:
    data = "".join(f"{n}\t{'x' * 30}\n" for n in range(12_000)).encode()
    with psycopg.connect(isotherm.url, autocommit=True) as connection:
        connection.execute(PAIRS)
        with (
            pytest.raises(psycopg.errors.ProgramLimitExceeded, match=r"isotherm\.in_parts"),
            connection.cursor().copy("COPY pairs (id, note) FROM STDIN") as sink,
        ):
            sink.write(data)
        assert rows(isotherm, "pairs") == []
        connection.execute("SET isotherm.in_parts = on")
        # One message, which is longer than any other may be.
        with connection.cursor().copy("COPY pairs (id, note) FROM STDIN"):
            connection.pgconn.put_copy_data(data)
        assert len(rows(isotherm, "pairs")) == 12_000


@pytest.mark.parametrize(
    ("changed", "error", "stored"),
    [
        ({4200: "x\ta"}, psycopg.errors.InvalidTextRepresentation, 4000),
        ({4200: "4200\ta\tb"}, psycopg.errors.BadCopyFileFormat, 4000),
        ({2500: "1\ta", 4200: "x\ta"}, psycopg.errors.UniqueViolation, 2000),
    ],
)
def test_copy_in_parts_fails_at_its_first_bad_line_and_counts_what_stays(
    isotherm: Server, changed: dict[int, str], error: type[psycopg.Error], stored: int
) -> None:
    data = "".join(changed.get(n, f"{n}\ta") + "\n" for n in range(1, 7000))
    with psycopg.connect(isotherm.url, autocommit=True) as connection:
        connection.execute(PAIRS)
        connection.execute("SET isotherm.in_parts = on")
        with pytest.raises(error) as refusal, connection.cursor().copy("COPY pairs (id, note) FROM STDIN") as sink:
            sink.write(data)
        count = len(rows(isotherm, "pairs"))
        assert count == stored
        assert f"{count} rows are written in parts and stay, up to the row that begins in line {count}" in str(refusal.value)
