"""SQL over events with ISO times, UUIDs, quoted amounts and doubles, against DuckDB.

The events are JSON records without an index, first under ascending keys and then under `customer/UUID`. Each node has
1 GiB for columns. DuckDB has typed columns in the same order, one copy and no network. No client writes meanwhile. Ratios are
of times: lower is faster. Only the rows of commands include the start of a process. A restart leaves the files in the page
cache, and its base is DuckDB's repeated query. If the binary stores columns on disk, the rounds wait for that, and the query
after the restart reads them. The [method](README.md#events) has the details.
"""

import json
import time
from collections.abc import Callable, Iterator
from decimal import Decimal
from functools import partial
from pathlib import Path
from statistics import median

from harness.process import require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant
from harness.sql import events, isotherm
from harness.sql.comparison import Comparison
from harness.sql.queries import Query
from harness.sql.session import ANSWER_MAX_S

COMMANDS_PER_TURN = 3
# DuckDB rounds after each addition of a double. One missing event of 6 million would still be 10,000 times as much.
TOLERANCE = 1e-11


class Events(Comparison):
    def generate(self, path: Path) -> None:
        events.create(self.peer, self.count, self.layout)
        events.write(self.peer, self.layout, path)

    def statements(self) -> Iterator[tuple[Query, str]]:
        for name, text in events.QUERIES.items():
            parameters = events.LISTED if name == events.LIST else []
            statement = text.format(isotherm.placeholders(parameters))
            # Parameters would add their conversion from Python to DuckDB's time.
            yield Query(name, statement, [], parameters=parameters, tolerance=TOLERANCE), events.with_literals(name)

    def command(self, *args: object) -> Figures:
        """`aggregate` has no prompt, so it is compared with a whole command of `sql`."""
        times, before = [], self.cluster.metric(isotherm.COLUMN_ROWS)
        for _ in range(COMMANDS_PER_TURN):
            started = time.perf_counter()
            command = self.cluster.start(*args, "--timeout", f"{ANSWER_MAX_S}s")
            out, err = command.communicate()
            times.append((time.perf_counter() - started) * 1000)
            require(command.returncode == 0, f"{args[0]} ended with {command.returncode}: {err}")
            found = json.loads(out, parse_int=Decimal)
            groups = [[group["key"], group["count"], group["sum"]] for group in found.get("groups", [])]
            self.queries[events.BY_CUSTOMER].check(found["rows"] if args[0] == "sql" else groups)
        share = (self.cluster.metric(isotherm.COLUMN_ROWS) - before) / (self.count * len(times))
        return {"time, ms": median(times), isotherm.FROM_COLUMNS: 100 * share}

    def variants(self) -> Iterator[Variant]:
        yield from super().variants()
        row = f"{self.layout}, {events.BY_CUSTOMER}: the command"
        yield Variant(f"{row} `aggregate`", partial(self.command, "aggregate", *events.AGGREGATE), f"{row} `sql`")
        yield Variant(f"{row} `sql`", partial(self.command, "sql", events.QUERIES[events.BY_CUSTOMER]))

    def steps(self) -> list[Callable[[], None]]:
        return [*super().steps(), self.restart]

    def restart(self) -> None:
        row = f"{self.layout}, {events.HOURLY}"
        turn = partial(isotherm.after_restart, self.run, self.cluster, self.count, self.queries[events.HOURLY])
        variant = Variant(f"{row}: first after a restart", turn, f"{row}: DuckDB")
        self.run.take_turns({CURRENT: [variant]}, self.run.count("BENCH_RESTARTS", 1))


def measure(run: Run) -> None:
    Events.measure(run, run.choices("BENCH_LAYOUTS", list(events.LAYOUTS)))
