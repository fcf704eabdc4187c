"""Statements with the constructs of Grafana's query builder, and of its expanded macros. Grafana itself does not run."""

import psycopg
import pytest
from compare import Alike, answer
from servers import Server

PARTS = "string_to_array(current_setting('search_path'), ',')"
IN_PATH = f"""quote_ident(table_schema) IN (SELECT CASE WHEN trim(parts[n]) = '"$user"' THEN user ELSE trim(parts[n]) END
    FROM generate_series(array_lower({PARTS}, 1), array_upper({PARTS}, 1)) AS n, {PARTS} parts)"""
PERIOD = "ts BETWEEN '2026-03-07T09:15:00.123Z' AND '2026-03-30T00:00:00Z'"
STATEMENTS = {
    "version": "SELECT current_setting('server_version_num')::int / 100 >= 1500 AS recent",
    "extension": "SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'",
    "schemas": "SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN ('pg_toast') ORDER BY 1",
    "tables": f"""SELECT quote_ident(table_schema) || '.' || quote_ident(table_name) AS "table", {IN_PATH} AS visible
        FROM information_schema.tables WHERE quote_ident(table_schema) NOT IN ('pg_catalog', 'information_schema')
        ORDER BY CASE WHEN {IN_PATH} THEN 1 ELSE 2 END, 1""",
    **{
        f"columns of {table}": f"""SELECT quote_ident(column_name) AS "column", data_type FROM information_schema.columns
            WHERE CASE WHEN array_length(parse_ident('{table}'), 1) = 1 THEN {IN_PATH} AND table_name = '{table}'
            ELSE quote_ident(table_name) = (parse_ident('{table}'))[2] END ORDER BY ordinal_position"""
        for table in ("events", "public.customers")
    },
    # Go prints the seconds of 30 days with an exponent.
    **{
        f"buckets of {seconds} s": f"""SELECT floor(extract(epoch from ts)/{seconds})*{seconds} AS "time", meter AS metric,
            sum(units), count(*) FROM events WHERE {PERIOD} AND customer IN ('c0','c1') GROUP BY 1, 2 ORDER BY 1, 2"""
        for seconds in ("0.2", "3600", "2.592e+06")
    },
    "points": f'SELECT ts AS "time", price AS value FROM events WHERE {PERIOD} ORDER BY time LIMIT 50 ',
    "annotations": f'SELECT extract(epoch from ts) as "time", note as text FROM events WHERE {PERIOD} ORDER BY 1',
    "variable": "SELECT DISTINCT name AS __text, id AS __value FROM customers ORDER BY 1",
    "increase": "SELECT day AS time, sum(units) - lag(sum(units)) OVER (ORDER BY day) FROM events GROUP BY 1 ORDER BY 1",
    "interval": "SELECT date_bin('6h', ts, '2026-03-01T00:00:00Z') AS time, max(price) FROM events GROUP BY 1 ORDER BY 1",
}


@pytest.mark.parametrize("name", STATEMENTS)
def test_statement(alike: Alike, name: str) -> None:
    alike(lambda server: answer(server, STATEMENTS[name]))


def test_ping(alike: Alike) -> None:
    def ask(server: Server) -> object:
        with psycopg.connect(server.url, options="-c extra_float_digits=2 -c datestyle=ISO,MDY") as connection:
            return [connection.pgconn.exec_(ping).status for ping in (b"-- ping", b";")]

    alike(ask)
