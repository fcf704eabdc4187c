"""psql prints the same text for both servers."""

import pytest
from compare import Alike
from servers import psql

SCRIPTS = [
    [r"\dt"],
    [r"\d"],
    [r"\dt public.ev*"],
    [r"\d events"],
    [r"\d public.customers"],
    [r"\d+ customers"],
    [r"\df"],
    [r"\pset null NULL", "SELECT * FROM events ORDER BY id"],
    ["SET TIME ZONE 'Europe/Berlin'", "SHOW timezone", "SELECT ts, ts::date, ts::timestamp FROM events ORDER BY 1"],
    ["SELECT meter, count(*), sum(price)::numeric(12, 2) AS total FROM events GROUP BY 1 ORDER BY 1"],
    ["BEGIN; SELECT 1; ; SELECT 'a;b' AS text; COMMIT -- done"],
    ["SELECT * FROM customers WHERE false"],
    [r"\set FETCH_COUNT 4", "SELECT * FROM customers ORDER BY id"],
    [r"\copy customers TO STDOUT"],
    [r"\copy events (id, note) TO STDOUT WITH CSV HEADER"],
    [r"\copy (SELECT * FROM events ORDER BY id) TO STDOUT"],
    [r"\copy (SELECT * FROM events ORDER BY id) TO STDOUT (FORMAT csv, HEADER, DELIMITER ';', NULL 'none')"],
]


@pytest.mark.parametrize("script", SCRIPTS, ids=" ".join)
def test_prints(alike: Alike, script: list[str]) -> None:
    alike(lambda server: psql(server, *script).split("\n"))
