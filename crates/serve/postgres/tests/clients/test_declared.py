"""Random statements on declared tables mean what they mean in a PostgreSQL with the same columns."""

from dataclasses import replace

from harness.temporary import temporary_cluster
from rows import CUSTOMERS, EVENTS
from servers import Server, fill_isotherm, fill_postgres, port_of, temporary_postgres
from test_random import compare_random_statements

TABLES = [CUSTOMERS, replace(EVENTS, columns=EVENTS.columns.replace("units numeric", "units bigint"))]


def test_random_statements_on_declared_tables() -> None:
    with temporary_postgres() as postgres, temporary_cluster("--postgres", "--ranges", 1) as cluster:
        fill_postgres(postgres, TABLES)
        fill_isotherm(cluster, TABLES)
        cluster.run("put", "events/5/count", "9")
        cluster.run("range", "split", "events/5")
        for table in TABLES:
            columns = [":".join(column.replace('"', "").rsplit(" ", 1)) for column in table.columns.split(", ")]
            cluster.run("table", "create", table.name, "--key", f"{table.name}/{{id}}", *(f"--column={one}" for one in columns))
        # No sample tells how many places the numbers have, and the manual lists this refusal.
        compare_random_statements(postgres, Server(port_of(cluster)), "a number whose decimal places vary")
