"""The same events in a cluster and in DuckDB, and rounds in which both answer the same queries."""

import os
import signal
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness import pages, stored
from harness.cluster import Cluster
from harness.results import CURRENT, Figures
from harness.run import Run, Variant
from harness.sql import duck, isotherm
from harness.sql.duck import Duck
from harness.sql.queries import Query

ENV = stored.NO_KEPT_TOTALS | {stored.MEMORY_BUDGET: str(1 << 30)}
TURN_S = 0.2


class Comparison(ABC):
    """Both systems with the events in one layout."""

    storing_max_s = 180
    env = ENV

    def __init__(self, run: Run, layout: str, cluster: Cluster, peer: Duck, count: int | None = None) -> None:
        self.run, self.layout, self.cluster, self.peer = run, layout, cluster, peer
        self.count = count or run.count("BENCH_ROWS", 6_000_000)
        self.ask = partial(isotherm.measure, cluster, self.count)
        self.queries: dict[str, Query] = {}
        self.of_peer: dict[str, Query] = {}

    @abstractmethod
    def generate(self, path: Path) -> None:
        """Fills DuckDB, and writes the same rows for `import`."""

    @abstractmethod
    def statements(self) -> Iterator[tuple[Query, str]]:
        """Each query without its answer, and DuckDB's text of it."""

    def load(self) -> None:
        path = self.cluster.dir / "events.tsv"
        self.generate(path)
        # The writeback of that file would stall the logs of the nodes.
        os.sync()
        self.cluster.run("import", path, "--timeout", "300s")
        path.unlink()
        self.run.wait_for_idle(60)

    def warm_up(self) -> None:
        for query, text in self.statements():
            query.expected = self.peer.rows(self.peer.ask(text))
            self.queries[query.name], self.of_peer[query.name] = query, replace(query, text=text, parameters=())
            with self.run.surviving(f"{self.layout}, {query.name}"):
                self.ask(query, 0)
        stored.wait(self.run, self.cluster, limit_s=self.storing_max_s)

    def variants(self) -> Iterator[Variant]:
        for name, query in self.queries.items():
            row = f"{self.layout}, {name}"
            yield Variant(f"{row}: repeated", partial(self.ask, query, TURN_S), f"{row}: DuckDB")
            yield Variant(f"{row}: DuckDB", partial(self.peer.measure, self.of_peer[name], TURN_S))

    def size(self) -> Figures:
        return {
            "columns, bytes per row": self.cluster.metric(isotherm.COLUMN_BYTES) / self.count,
            "ranges": len(self.cluster.run("range", "list")),
        }

    def repeat(self) -> None:
        self.run.take_turns({CURRENT: self.variants()}, self.run.count("BENCH_ROUNDS", 5))
        self.run.take_turns({CURRENT: [Variant(f"{self.layout}, after all queries", self.size)]}, 1)

    def steps(self) -> list[Callable[[], None]]:
        return [self.load, self.warm_up, self.repeat]

    def keep(self) -> None:
        """Leaves the cluster to a profiler or a prompt for a while."""
        for query in self.queries.values():
            print(f"{query.name}: {query.text}", file=sys.stderr)
        print(f"ISOTHERM_META={self.cluster.env['ISOTHERM_META']} has its files in {self.cluster.dir}", file=sys.stderr)
        with suppress(KeyboardInterrupt):
            print(f"The run goes on after Ctrl-C or `kill {os.getpid()}`.", file=sys.stderr)
            signal.pause()

    @classmethod
    def measure(cls, run: Run, layouts: Sequence[str]) -> None:
        run.keeps_going = True
        for layout in layouts:
            with (
                run.surviving(layout),
                closing(duck.empty(run)) as peer,
                run.new_cluster(run.binaries[CURRENT], ranges=None, env=cls.env) as cluster,
            ):
                comparison = cls(run, layout, cluster, peer)
                for step in comparison.steps():
                    started = time.monotonic()
                    step()
                    print(f"{layout}: {step.__name__} took {time.monotonic() - started:.0f} s", file=sys.stderr)
                print(pages.so_far(run.series), file=sys.stderr)
                if run.env.get("BENCH_KEEP") == "1":
                    comparison.keep()
