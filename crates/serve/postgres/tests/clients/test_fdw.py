"""postgres_fdw, by which another PostgreSQL joins its own tables with those of the port."""

from collections.abc import Callable, Iterator

import psycopg
import pytest
from compare import Alike, fetched
from rows import NAMES
from servers import DATABASE, HOST, USER, Server

Ask = Callable[[Server, str], dict[str, object]]


@pytest.fixture(scope="module")
def ask(postgres: Server, isotherm: Server) -> Iterator[Ask]:
    """Runs a statement in a third database, whose schemas have the foreign tables of each server. It orders text as English does."""
    with psycopg.connect(postgres.url, dbname="postgres", autocommit=True) as connection:
        connection.execute("CREATE DATABASE english TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'")
    with psycopg.connect(postgres.url, dbname="english", autocommit=True) as connection:
        connection.execute("CREATE EXTENSION postgres_fdw")
        connection.execute("CREATE TABLE contracts AS SELECT 'c' || n AS customer, n * 1.5 AS rate FROM generate_series(1, 4) n")
        connection.execute("CREATE TABLE names AS SELECT unnest(%s::text[]) AS name", [NAMES])
        for server in (postgres, isotherm):
            name, place = f"at_{server.port}", f"host '{HOST}', port '{server.port}', dbname '{DATABASE}'"
            connection.execute(f"CREATE SERVER {name} FOREIGN DATA WRAPPER postgres_fdw OPTIONS ({place})")
            connection.execute(f"CREATE USER MAPPING FOR CURRENT_USER SERVER {name} OPTIONS (user '{USER}')")
            connection.execute(f"CREATE SCHEMA {name}")
            connection.execute(f"IMPORT FOREIGN SCHEMA public FROM SERVER {name} INTO {name}")

        def run(server: Server, sql: str) -> dict[str, object]:
            connection.execute(f"SET search_path = at_{server.port}, public")
            return fetched(connection.execute(sql))

        yield run


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT attname, atttypid, attnotnull, attcollation FROM pg_attribute WHERE attrelid = 'events'::regclass AND attnum > 0 ORDER BY attnum",
        "SELECT * FROM events ORDER BY id",
        "SELECT * FROM customers WHERE active AND since < '2024-01-01' ORDER BY id",
        "SELECT meter, count(*), sum(units), max(ts) FROM events WHERE ts >= '2026-03-10 08:00+01' GROUP BY 1 ORDER BY 1",
        "SELECT id FROM events WHERE customer IN ('c1', 'c2') AND note LIKE 'a_b' AND price > 10.5 ORDER BY ts DESC LIMIT 5",
        "SELECT count(*) FROM events WHERE paid IS NULL OR discount <> 0 AND NOT paid",
        "SELECT plan, sum(units) FROM events JOIN customers c ON c.id = customer GROUP BY 1 ORDER BY 1",
        "SELECT customer, sum(units * rate) FROM events JOIN contracts USING (customer) GROUP BY 1 ORDER BY 1",
        "SELECT customer, (SELECT sum(units) FROM events e WHERE e.customer = c.customer) FROM contracts c ORDER BY 1",
        "SELECT customer, (SELECT max(rate + units) FROM events) FROM contracts ORDER BY 1",
        "SELECT customer, round(sum(units) / 7, 6), sum(units / 7), count(DISTINCT note) FROM events GROUP BY 1 HAVING bool_or(paid) ORDER BY 1",
        "SELECT extract(dow FROM day), round(sum(price), 1), min(note), max(note) FROM events GROUP BY 1 ORDER BY 1",
        "SELECT tags->>'region', count(*) FROM events WHERE tags->>'region' > 'F' OR day + 1 = '2026-03-09' GROUP BY 1 ORDER BY 1",
        "SELECT note, id FROM events WHERE note < 'b' AND length(note) % 2 = 1 ORDER BY note DESC NULLS LAST, id LIMIT 9 OFFSET 2",
    ],
)
def test_statement(alike: Alike, ask: Ask, sql: str) -> None:
    alike(lambda server: ask(server, sql))


def test_merge_join_finds_every_name(ask: Ask, isotherm: Server) -> None:
    """A merge join relies on the order in which the port sends its rows."""
    settings = "SELECT set_config('enable_hashjoin', '{0}', false), set_config('enable_nestloop', '{0}', false)"
    ask(isotherm, settings.format("off"))
    found = ask(isotherm, "SELECT count(*) FROM names JOIN (SELECT name FROM customers GROUP BY 1 ORDER BY 1) c USING (name)")
    ask(isotherm, settings.format("on"))
    assert found["rows"] == [(len(NAMES),)]


@pytest.mark.parametrize("question", ["count(*) FROM {} WHERE name < 'b'", "min(name), max(name) FROM {} WHERE name < 'x'"])
def test_port_answers_as_a_local_copy_does(ask: Ask, isotherm: Server, question: str) -> None:
    copy = f"WITH copy AS MATERIALIZED (SELECT * FROM customers) SELECT {question.format('copy')}"
    assert ask(isotherm, f"SELECT {question.format('customers')}") == ask(isotherm, copy)


def test_total_runs_at_the_port(ask: Ask, isotherm: Server) -> None:
    plan = ask(isotherm, "EXPLAIN VERBOSE SELECT sum(units) FROM events WHERE customer = 'c1'")
    assert "Remote SQL: SELECT sum(units) FROM public.events WHERE" in str(plan["rows"])
