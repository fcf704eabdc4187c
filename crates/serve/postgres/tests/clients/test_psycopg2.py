"""psycopg 2, which writes parameters into the text of a simple query."""

import io
from contextlib import closing

import psycopg2
import psycopg2.extras
import pytest
from compare import Alike, fetched
from servers import Server
from test_psycopg3 import CONDITIONS

psycopg2.extras.register_uuid()


@pytest.mark.parametrize(
    ("condition", "value"),
    [*CONDITIONS, ("note = %s", "back\\slash"), ("customer IN %s", ("c1", "c2")), ("customer = ANY(%s)", [])],
)
def test_parameter(alike: Alike, condition: str, value: object) -> None:
    def ask(server: Server) -> object:
        with closing(psycopg2.connect(server.url)) as connection, connection.cursor() as cursor:
            cursor.execute("SET TIME ZONE %s", ["Europe/Berlin"])
            cursor.execute(f"SELECT * FROM events WHERE {condition} ORDER BY id", [value])
            return fetched(cursor)

    alike(ask)


@pytest.mark.parametrize("held", [False, True])
def test_named_cursor(alike: Alike, held: bool) -> None:
    def ask(server: Server) -> object:
        with closing(psycopg2.connect(server.url)) as connection:
            connection.set_session(isolation_level="SERIALIZABLE", readonly=True, deferrable=True)
            with connection.cursor("rows", withhold=held) as cursor:
                cursor.itersize = 300
                cursor.execute("SELECT id, ts FROM events ORDER BY ts DESC, id")
                if held:
                    connection.commit()
                return list(cursor)

    alike(ask)


def test_copy_error_and_reset(alike: Alike) -> None:
    def ask(server: Server) -> object:
        with closing(psycopg2.connect(server.url)) as connection, connection.cursor() as cursor:
            with pytest.raises(psycopg2.Error) as error:
                cursor.copy_from(io.StringIO("1\ttoo many\n"), "customers", columns=["id"])
            connection.reset()
            file = io.StringIO()
            cursor.copy_to(file, "customers", sep="|", columns=["name", "Credit Limit"])
            cursor.copy_expert("COPY customers TO STDOUT WITH CSV HEADER", file)
            return error.value.pgcode, file.getvalue()

    alike(ask)
