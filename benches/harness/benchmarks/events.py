"""SQL over events with ISO times, UUIDs, quoted amounts and doubles, against DuckDB.

The events are JSON records without an index, first under ascending keys and then under `customer/UUID`. Each node has
1 GiB for columns. DuckDB has typed columns in the same order, one copy and no network. No client writes meanwhile. Ratios are
of times: lower is faster. Only the rows of commands include the start of a process. A restart leaves the files in the page
cache, and its base is DuckDB's repeated query. If the binary stores columns on disk, the rounds wait for that, and the query
after the restart reads them. The [method](README.md#events) has the details.
"""

import json
import os
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from decimal import Decimal
from functools import partial
from statistics import median

from harness import pages, stored
from harness.cluster import Cluster
from harness.process import require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant
from harness.sql import duck, events, isotherm
from harness.sql.duck import Duck
from harness.sql.queries import Query
from harness.sql.session import ANSWER_MAX_S

ENV = {"ISOTHERM_COLUMN_MEMORY_BYTES": str(1 << 30)}
TURN_S, COMMANDS_PER_TURN = 0.2, 3
# DuckDB rounds after each addition of a double. One missing event of 6 million would still be 10,000 times as much.
TOLERANCE = 1e-11


class Comparison:
    """Both systems with the events in one layout."""

    def __init__(self, run: Run, layout: str, cluster: Cluster, peer: Duck) -> None:
        self.run, self.layout, self.cluster, self.peer = run, layout, cluster, peer
        self.count = run.count("BENCH_ROWS", 6_000_000)
        self.ask = partial(isotherm.measure, cluster, self.count)
        self.queries: dict[str, Query] = {}

    def load(self) -> None:
        path = self.cluster.dir / "events.tsv"
        events.create(self.peer, self.count, self.layout)
        events.write(self.peer, self.layout, path)
        # The writeback of that file would stall the logs of the nodes.
        os.sync()
        self.cluster.run("import", path, "--timeout", "300s")
        path.unlink()
        self.run.wait_for_idle(60)

    def warm_up(self) -> None:
        for name, text in events.QUERIES.items():
            expected = self.peer.rows(self.peer.ask(events.with_literals(name)))
            parameters = events.LISTED if name == events.LIST else []
            statement = text.format(isotherm.placeholders(parameters))
            self.queries[name] = Query(name, statement, expected, parameters=parameters, tolerance=TOLERANCE)
            with self.run.surviving(f"{self.layout}, {name}"):
                self.ask(self.queries[name], 0)
        stored.wait(self.run, self.cluster)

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
        for name, query in self.queries.items():
            row = f"{self.layout}, {name}"
            # Parameters would add their conversion from Python to DuckDB's time.
            literal = Query(name, events.with_literals(name), query.expected, tolerance=TOLERANCE)
            yield Variant(f"{row}: repeated", partial(self.ask, query, TURN_S), f"{row}: DuckDB")
            yield Variant(f"{row}: DuckDB", partial(self.peer.measure, literal, TURN_S))
        row = f"{self.layout}, {events.BY_CUSTOMER}: the command"
        yield Variant(f"{row} `aggregate`", partial(self.command, "aggregate", *events.AGGREGATE), f"{row} `sql`")
        yield Variant(f"{row} `sql`", partial(self.command, "sql", events.QUERIES[events.BY_CUSTOMER]))

    def size(self) -> Figures:
        return {
            "columns, bytes per row": self.cluster.metric(isotherm.COLUMN_BYTES) / self.count,
            "ranges": len(self.cluster.run("range", "list")),
        }

    def repeat(self) -> None:
        self.run.take_turns({CURRENT: self.variants()}, self.run.count("BENCH_ROUNDS", 5))
        self.run.take_turns({CURRENT: [Variant(f"{self.layout}, after all queries", self.size)]}, 1)

    def restart(self) -> None:
        row = f"{self.layout}, {events.HOURLY}"
        turn = partial(isotherm.after_restart, self.run, self.cluster, self.count, self.queries[events.HOURLY])
        variant = Variant(f"{row}: first after a restart", turn, f"{row}: DuckDB")
        self.run.take_turns({CURRENT: [variant]}, self.run.count("BENCH_RESTARTS", 1))


def measure(run: Run) -> None:
    run.keeps_going = True
    for layout in run.choices("BENCH_LAYOUTS", list(events.LAYOUTS)):
        with (
            run.surviving(layout),
            closing(duck.empty(run)) as peer,
            run.new_cluster(run.binaries[CURRENT], ranges=None, env=ENV) as cluster,
        ):
            comparison = Comparison(run, layout, cluster, peer)
            for step in (comparison.load, comparison.warm_up, comparison.repeat, comparison.restart):
                started = time.monotonic()
                step()
                print(f"{layout}: {step.__name__} took {time.monotonic() - started:.0f} s", file=sys.stderr)
            print(pages.so_far(run.series), file=sys.stderr)
