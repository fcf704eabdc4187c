"""Invoices and joins of 300,000 customers with 3 million events on nodes with 2 GiB, and of a tenth of both, against DuckDB.

The rows are those of `billing`. A total is also asked of the prefix and of a declared table. Ratios are of times: lower is faster.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import stored
from harness.cluster import Cluster
from harness.run import Run
from harness.sql import billing, events
from harness.sql.billing import END, JOINED, START
from harness.sql.comparison import Comparison
from harness.sql.duck import Duck
from harness.sql.queries import Query

ENV = stored.NO_KEPT_TOTALS | {"ISOTHERM_MEMORY_BYTES": str(2 << 30)}
LAYOUT = "ascending"
DIVISORS = {"a tenth": 10, "whole": 1}
EVENTS_PER_CUSTOMER = 10
TOTAL = "SELECT meter, sum(units) FROM {} GROUP BY 1 ORDER BY 1"
QUERIES = {
    "invoice lines": "WITH used AS (SELECT e.customer, c.plan, e.meter, sum(e.units) AS units"
    f" FROM {JOINED} WHERE e.time >= {START} AND e.time < {END} GROUP BY ALL)"
    " SELECT u.customer, u.meter, u.units, round(sum(greatest(least(u.units, r.up_to) - r.above, 0) * r.price), 2)"
    " FROM used u LEFT JOIN rates r ON r.plan = u.plan AND r.meter = u.meter GROUP BY ALL ORDER BY 1, 2",
    "newest 20 with their plans": f"SELECT e.units, c.plan FROM {JOINED} ORDER BY e.time DESC, 1, 2 LIMIT 20",
    "usage by plan": f"SELECT c.plan, sum(e.units) FROM {JOINED} GROUP BY 1 ORDER BY 1",
    "any 20": f"SELECT count(*) FROM (SELECT e.units, c.plan FROM {JOINED} LIMIT 20) AS joined",
    "events without a customer": "SELECT count(*) FROM events WHERE customer NOT IN (SELECT id FROM customers)",
    "customers without an event": "SELECT count(*) FROM customers c LEFT JOIN events e ON e.customer = c.id"
    " WHERE e.customer IS NULL",
    "totals that are grouped first": "SELECT c.plan, sum(u.units) FROM customers c JOIN"
    " (SELECT customer, sum(units) AS units FROM events GROUP BY 1) u ON u.customer = c.id GROUP BY 1 ORDER BY 1",
    "total of the prefix": TOTAL.format("events"),
}


class LargeJoins(Comparison):
    storing_max_s = 60
    env = ENV

    def __init__(self, run: Run, layout: str, cluster: Cluster, peer: Duck) -> None:
        super().__init__(run, layout, cluster, peer, run.count("BENCH_ROWS", 3_000_000) // DIVISORS[layout])

    def generate(self, path: Path) -> None:
        billing.create(self.peer, self.count, LAYOUT, self.count // EVENTS_PER_CUSTOMER)
        billing.write(self.peer, LAYOUT, path)
        columns = ["--column=meter:text", "--column=units:bigint"]
        self.cluster.run("table", "create", "declared", f"--key={events.PREFIX}{{id}}", *columns)

    def statements(self) -> Iterator[tuple[Query, str]]:
        yield from ((Query(name, text, []), text) for name, text in QUERIES.items())
        yield Query("total of a declared table", TOTAL.format("declared"), []), TOTAL.format("events")


def measure(run: Run) -> None:
    LargeJoins.measure(run, list(DIVISORS))
