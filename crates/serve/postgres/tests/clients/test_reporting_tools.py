"""Statements of the forms that Metabase, Power BI and pgcli send. Those programs themselves do not run."""

import pytest
from compare import Alike, answer
from servers import Server, psql


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT (tags #>> array['region']::text[])::text AS region, count(*) FROM events GROUP BY 1 ORDER BY 1",
        "SELECT sum((tags #>> '{tries}')::decimal) FROM events WHERE tags #>> '{region}' = 'eu'",
        (
            "SELECT meter, round(stddev_pop(units), 9), round(var_pop(price), 9), round(variance(discount), 9)"
            " FROM events GROUP BY 1 ORDER BY 1"
        ),
        "SELECT stddev_pop(units), var_pop(units), var_samp(units) FROM events WHERE customer = 'nobody'",
        (
            "SELECT round(var_pop(units) OVER w, 9), round(variance(units) OVER w, 9) FROM events"
            " WINDOW w AS (ORDER BY ts, id ROWS 2 PRECEDING) ORDER BY ts, id LIMIT 5"
        ),
        "SELECT sum(power(units, 2)), round(sum(power(price, 3)), 6), power(2, 10), power(2.0, -2), power(count(*), 0) FROM events",
        "SELECT character_set_name, character_repertoire, form_of_use FROM information_schema.character_sets",
        "SELECT 'trigger'::regtype::oid, 'event_trigger'::regtype::text",
    ],
)
def test_statement(alike: Alike, sql: str) -> None:
    alike(lambda server: answer(server, sql))


def test_path_of_parameters(alike: Alike) -> None:
    sql = "SELECT count(tags #>> array[%s]::text[]) FROM events"
    alike(lambda server: answer(server, sql, ["region"]))


@pytest.mark.parametrize("path", ["pg_catalog", "''"])
def test_path_without_public_hides_its_tables(alike: Alike, path: str) -> None:
    def ask(server: Server) -> str:
        names = "SELECT current_schema, current_schemas(true), current_schemas(false), 'public.events'::regclass::text"
        visible = "SELECT pg_table_is_visible('public.events'::regclass)"
        return psql(
            server,
            f"SET search_path = {path}",
            names,
            visible,
            "SELECT count(*) FROM public.events",
        )

    alike(ask)
