"""Superset with a connection to each server: its API, and the chart of the manual in Chromium."""

import csv
import json
import os
import re
import secrets
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests  # type: ignore[import-untyped, unused-ignore]
from compare import Alike, answer, assert_same
from harness.cluster import Cluster
from harness.process import ROOT, wait_until
from harness.temporary import free_ports
from rows import Table
from servers import HOST, Server, fill_postgres, output

HERE = Path(__file__).parent
SAVED = "SELECT ts, units, name AS customer FROM events JOIN customers ON customers.id = customer WHERE active"
GRAINS = ["PT1S", "PT5S", "PT1M", "PT15M", "PT1H", "P1D", "P1W", "P1M", "P3M", "P1Y"]


def metric(aggregate: str, column: str) -> object:
    return {
        "expressionType": "SIMPLE",
        "aggregate": aggregate,
        "column": {"column_name": column},
        "label": f"{aggregate}({column})",
    }


def series(grain: str, column: str = "ts") -> dict[str, object]:
    axis = {
        "columnType": "BASE_AXIS",
        "expressionType": "SQL",
        "sqlExpression": column,
        "label": column,
        "timeGrain": grain,
    }
    return {
        "columns": [axis, "customer"],
        "metrics": [metric("SUM", "units")],
        "filters": [{"col": column, "op": "TEMPORAL_RANGE", "val": "2026-03-07 : 2026-04-02"}],
        "series_columns": ["customer"],
        "series_limit": 3,
    }


QUERIES: dict[str, dict[str, object]] = {
    **{grain: series(grain) for grain in GRAINS},
    "dates": series("P1W", "day"),
    "others": series("P1D") | {"group_others_when_limit_reached": True},
    "number": {"metrics": ["count", metric("COUNT_DISTINCT", "note"), metric("SUM", "price"), metric("MAX", "ts")]},
    "rows": {
        "columns": ["id", "ts", "day", "price", "paid", "note", "tags"],
        "orderby": [["ts", False]],
        "row_limit": 50,
    },
    "filters": {
        "columns": ["meter"],
        "metrics": ["count"],
        "filters": [
            {"col": "paid", "op": "IS TRUE"},
            {"col": "note", "op": "IN", "val": ["retry", "", None]},
            {"col": "meter", "op": "ILIKE", "val": "%TO%"},
            {"col": "price", "op": ">", "val": 1.5},
        ],
        "extras": {"having": "count(*) > 1"},
    },
}


class Superset:
    def __init__(self, port: int, servers: dict[str, Server]) -> None:
        self.url, self.session = f"http://{HOST}:{port}", requests.Session()
        self.session.trust_env = False
        self.session.post(f"{self.url}/login/", {"username": "admin", "password": "admin"}).raise_for_status()
        self.databases, self.datasets = {}, {}
        for name, server in servers.items():
            database = self.databases[server.port] = self.call(
                "database/", database_name=name, sqlalchemy_uri=server.url
            )["id"]
            for table, sql in [("events", None), ("saved", SAVED)]:
                dataset = self.call("dataset/", database=database, schema="public", table_name=table, sql=sql)
                self.datasets[server.port, table] = dataset["id"]

    def call(self, path: str, **body: object) -> Any:
        response = self.session.request(
            "POST" if body else "GET", f"{self.url}/api/v1/{path}", json=body or None, timeout=120
        )
        assert response.ok, response.text
        return response.json()

    def chart(self, server: Server, table: str, query: dict[str, object]) -> object:
        source = {"id": self.datasets[server.port, table], "type": "table"}
        [result] = self.call("chart/data", datasource=source, queries=[query])["result"]
        assert result["data"], result
        return (
            result["colnames"],
            result["coltypes"],
            result["data"] if "orderby" in query else sorted(result["data"], key=str),
        )


@pytest.fixture(scope="module")
def usage(postgres: Server, cluster: Cluster) -> None:
    """The table that the reader of the manual makes."""
    page = (ROOT / "docs/book/programming/dashboards.md").read_text()
    subprocess.run([sys.executable, "-c", re.findall(r"(?s)```python\n(.*?)```", page)[0]], cwd=cluster.dir, check=True)
    file = cluster.dir / "usage.csv"
    cluster.run("import", file, "--key", "id", "--table", "usage")
    rows: list[Any] = list(csv.DictReader(file.read_text().splitlines()))
    fill_postgres(postgres, [Table("usage", "id text, ts timestamptz, customer text, units bigint", rows)])


@pytest.fixture(scope="module")
def superset(
    postgres: Server, isotherm: Server, usage: None, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Superset]:
    home = tmp_path_factory.mktemp("superset")
    (home / "config.py").write_text(f"SECRET_KEY = {secrets.token_hex()!r}\nWTF_CSRF_ENABLED = False\n")
    env = os.environ | {
        "SUPERSET_HOME": str(home),
        "SUPERSET_CONFIG_PATH": str(home / "config.py"),
        "SCARF_ANALYTICS": "false",
    }
    with (
        free_ports() as port,
        (home / "log").open("w") as log,
        subprocess.Popen(
            [sys.executable, HERE / "superset_server.py", str(port)], env=env, stdout=log, stderr=log
        ) as process,
    ):

        def listens() -> bool:
            assert process.poll() is None, (home / "log").read_text()[-3000:]
            with socket.socket() as probe:
                return probe.connect_ex((HOST, port)) == 0

        try:
            wait_until("Superset listens", listens)
            yield Superset(port, {"PostgreSQL": postgres, "Isotherm": isotherm})
        finally:
            process.kill()


@pytest.mark.parametrize(
    "path", ["schemas/", "tables/?q=(schema_name:public)", "table_metadata/?schema=public&name=events"]
)
def test_metadata(alike: Alike, superset: Superset, path: str) -> None:
    def ask(server: Server) -> object:
        found = superset.call(f"database/{superset.databases[server.port]}/{path}")
        return sorted(found["result"], key=str) if "result" in found else found

    alike(ask)


@pytest.mark.parametrize(("table", "query"), [*(("events", query) for query in QUERIES), ("saved", "P1D")])
def test_chart_data(alike: Alike, superset: Superset, table: str, query: str) -> None:
    alike(lambda server: superset.chart(server, table, QUERIES[query]))


def test_values_for_a_filter(alike: Alike, superset: Superset) -> None:
    def ask(server: Server) -> object:
        found = superset.call(f"datasource/table/{superset.datasets[server.port, 'events']}/column/note/values/")
        return sorted(found["result"], key=repr)

    alike(ask)


def test_sql_lab(alike: Alike, superset: Superset) -> None:
    def ask(server: Server) -> object:
        sql, database = "SELECT * FROM customers ORDER BY id", superset.databases[server.port]
        result = superset.call("sqllab/execute/", database_id=database, schema="public", sql=sql, queryLimit=5)
        return result["columns"], result["data"]

    alike(ask)


def test_chromium_lists_the_tables_and_draws_five_series(superset: Superset, postgres: Server) -> None:
    seen = json.loads(output("node", HERE / "superset.mjs", superset.url))
    assert seen["tables"] == ["customers", "events", "usage"]
    sql = """SELECT extract(epoch FROM ts::date)::int8 * 1000, customer, sum(units)::int8 FROM usage
        WHERE customer IN (SELECT customer FROM usage GROUP BY 1 ORDER BY sum(units) DESC LIMIT 5) GROUP BY 1, 2 ORDER BY 1, 2"""
    points = sorted((row["ts"], name, units) for row in seen["data"] for name, units in row.items() if name != "ts")
    assert_same(points, answer(postgres, sql)["rows"])
    assert seen["lines"] == 5
