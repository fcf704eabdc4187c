"""The queries and the import that run beside events."""

import json
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path

from harness.cluster import Cluster
from harness.process import Failed
from harness.run import Run
from harness.sql.sockets import Port

CUSTOMERS, JOINED_ROWS = 2000, 600
# REPORT loads the leaders, and JOIN loads the coordinator.
REPORT = "SELECT customer, sum(units), count(DISTINCT units) FROM reported GROUP BY 1 ORDER BY 2 DESC LIMIT 10"
JOIN = """WITH t AS (SELECT customer, sum(units) AS s FROM reported GROUP BY 1)
    SELECT a.customer, count(*) FROM t a JOIN t b ON a.s / (b.s + 1) > 1.1 GROUP BY 1"""
# Work beside the events. It returns its statements or rows per second, and how many statements have failed.
Neighbour = Callable[[], tuple[float, int]]


def generate(run: Run, count: int) -> Path:
    path = run.folder() / "rows.tsv"
    with path.open("w") as file:
        for n in range(count):
            file.write(f"reported/{n:09}\t{json.dumps({'customer': f'c{n % CUSTOMERS}', 'units': n * 7 % 977})}\n")
    return path


def declare(cluster: Cluster) -> None:
    cluster.declare("reported", "reported/{id}", "customer:text", "units:numeric")


def import_rows(cluster: Cluster, path: Path) -> tuple[float, int]:
    return cluster.run("import", path, "--timeout", "60s")["rows_per_s"], 0


def ask(cluster: Cluster, statement: str, connections: int, seconds: int) -> tuple[float, int]:
    """Each connection repeats the statement for `seconds`, and waits for its last answer."""
    nodes, started = cluster.nodes(), time.monotonic()
    answered: list[bool] = []

    def repeat(number: int) -> None:
        with closing(Port(nodes[number % len(nodes)]["postgres"])) as port:
            while time.monotonic() < started + seconds:
                try:
                    answered.append(port.count(statement) > 0)
                except Failed as error:
                    print(error, file=sys.stderr)
                    answered.append(False)
                    time.sleep(1)

    with ThreadPoolExecutor(connections) as pool:
        list(pool.map(repeat, range(connections)))
    return sum(answered) / (time.monotonic() - started), answered.count(False)


def prepare(run: Run, cluster: Cluster, part: str, seconds: int) -> Neighbour:
    path = generate(run, JOINED_ROWS if part == "joins" else run.count("BENCH_ROWS", 500_000))
    if part == "import":
        return partial(import_rows, cluster, path)
    import_rows(cluster, path)
    declare(cluster)
    statement, connections = (JOIN, 48) if part == "joins" else (REPORT, 4)
    # The first statements cache the columns.
    ask(cluster, statement, 1, 1)
    return partial(ask, cluster, statement, connections, seconds)
