"""Invoices, usage by local day and ranks, each as one statement, against DuckDB.

The events are JSON records with ISO times and UUIDs, without an index. They are joined with 1,000 customers and 1,000 rates,
and 100,000 accounts are ranked. Both systems get the same text. DuckDB has typed columns, one copy and no network, and its time
ends with its first row, while Isotherm's ends with the last. Ratios are of times: lower is faster. The
[method](README.md#billing) has the details.
"""

from collections.abc import Iterator
from pathlib import Path

from harness.run import Run
from harness.sql import billing, events
from harness.sql.comparison import Comparison
from harness.sql.queries import Query


class Billing(Comparison):
    storing_max_s = 60

    def generate(self, path: Path) -> None:
        billing.create(self.peer, self.count, self.layout)
        billing.write(self.peer, self.layout, path)

    def statements(self) -> Iterator[tuple[Query, str]]:
        return ((Query(name, text, []), text) for name, text in billing.QUERIES.items())


def measure(run: Run) -> None:
    Billing.measure(run, run.choices("BENCH_LAYOUTS", list(events.LAYOUTS), "ascending"))
