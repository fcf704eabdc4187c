"""Writers on a table with a thousand kept totals, and on the same table without any."""

import itertools
import time
from contextlib import closing
from typing import NamedTuple

from harness import meters, stored
from harness.cluster import Cluster, metric_in, metric_lines
from harness.meters import Load
from harness.process import Skipped, require
from harness.results import Figures
from harness.run import Run
from harness.sql import isotherm, usage
from harness.sql.dashboard import EVENTS
from harness.sql.sockets import Port

STATEMENTS = 1000
WITHOUT, WITH = "writers without kept totals", "writers after the statements"
# A leader keeps no total of fewer rows.
ROWS_MIN = 20_480
# Totals by customer are large and slow to build, so only every 25th statement groups by customer.
BY_CUSTOMER_EVERY = 25
# Two runs ask for a total, and the third gets it. A busy leader forgets some requests, which then need further runs.
PASSES_MAX = 8
KEPT, POOL = "isotherm_kept_totals", '"indexes"'


class Statement(NamedTuple):
    """A leader shares no total between two factors, whereas it would between two bounds."""

    keys: str
    group: str
    factor: int = 1

    def __str__(self) -> str:
        return f"select {self.group}, sum(units * {self.factor}) {usage.COUNTED} and {self.keys} group by 1"


def statements(spans: list[str]) -> list[Statement]:
    """A range remembers 256 statements, so each asks about only one, and all can be kept."""
    groups = [usage.OWNER, *["feature"] * (BY_CUSTOMER_EVERY - 1)]
    each = (Statement(keys, group, factor) for factor, group in enumerate(itertools.cycle(groups), 2) for keys in spans)
    return list(itertools.islice(each, STATEMENTS))


def pool_bytes(cluster: Cluster) -> float:
    """The most bytes that any node has in the pool. Fails if a node is above its limit."""
    most = 0.0
    for lines in map(metric_lines, cluster.nodes()):
        used, limit = (metric_in(lines, f"isotherm_memory_pool_{name}", POOL) for name in ("bytes", "limit_bytes"))
        require(limit and used <= limit, f"the pool of totals has {used:.0f} bytes, with a limit of {limit:.0f}")
        most = max(most, used)
    return most


class Statements:
    def __init__(self, run: Run, system: meters.Isotherm, load: Load, seconds: int) -> None:
        self.run, self.system, self.cluster, self.load, self.seconds = run, system, system.cluster, load, seconds
        inner = [part["start"] for part in self.cluster.run("range", "list") if part["start"].startswith(EVENTS)]
        bounds = [EVENTS, *inner, f"{EVENTS}~"]
        spans = [f"_key >= '{start}' and _key < '{end}'" for start, end in itertools.pairwise(bounds)]
        counts = (self.cluster.run("sql", f'select count(*) from "{EVENTS}" where {keys}', "--no-index") for keys in spans)
        if (fewest := min(int(count["rows"][0][0]) for count in counts)) < ROWS_MIN:
            raise Skipped(f"the part `statements` needs {ROWS_MIN:,} events in each range, and one has {fewest:,}")
        self.statements = statements(spans)

    def keep(self, port: Port) -> float:
        """Repeats the statements until kept totals answer all of them. Returns the peak of the pool."""
        with isotherm.connect(self.cluster, "--no-index") as shell:
            plain = {statement._replace(factor=1) for statement in self.statements}
            scanned = {statement: usage.totals(shell.rows(shell.ask(str(statement)))) for statement in plain}
        peak = 0.0
        for _ in range(PASSES_MAX):
            counts = stored.Counts(self.cluster)
            for number, statement in enumerate(self.statements):
                expected = {group: units * statement.factor for group, units in scanned[statement._replace(factor=1)].items()}
                usage.require_equal(str(statement), port.rows(port.ask(str(statement))), expected)
                if number % 50 == 0:
                    peak = max(peak, pool_bytes(self.cluster))
            counts.sample()
            if (answered := counts.kept_parts()) >= STATEMENTS:
                break
            self.run.wait_for_idle(60)
        require(answered >= STATEMENTS, f"kept totals answer only {answered:.0f} of {STATEMENTS} statements after {PASSES_MAX} runs")
        return peak

    def turn(self, has_totals: bool) -> dict[str, Figures]:
        # Only a restart drops the totals and ends the recording of changes. Both variants have one, so both have cold caches.
        isotherm.restart(self.cluster)
        self.system.place(len(self.cluster.run("range", "list")))
        started = time.monotonic()
        with closing(Port(self.cluster.nodes()[0]["postgres"], is_extended=True)) as port:
            peak = self.keep(port) if has_totals else 0
        asked_s = time.monotonic() - started
        self.run.wait_for_idle(60)
        peak = max(peak, pool_bytes(self.cluster))
        require(has_totals or not self.cluster.metric(KEPT), "totals are kept after a restart")
        found = self.system.measure(self.load, self.seconds)
        kept, peak = self.cluster.metric(KEPT), max(peak, pool_bytes(self.cluster))
        require(not has_totals or kept >= STATEMENTS, f"only {kept:.0f} totals were still kept after the writers")
        figures = {name: found[name] for name in (meters.RATE, "p50, ms", "p99, ms", meters.NODES_CPU)}
        figures |= {"kept totals": kept, "peak of the pool, MiB": peak / (1 << 20)}
        return {WITH: figures | {"asking, s": asked_s}} if has_totals else {WITHOUT: figures}
