"""The columns that nodes store on disk: waiting for them, and counting their work."""

import re
import sys
import time

from harness.cluster import REPLICAS, Cluster, metric_in, metric_lines
from harness.results import Figures
from harness.run import Run

DISK_BUDGET, MEMORY_BUDGET = "ISOTHERM_COLUMN_DISK_BYTES", "ISOTHERM_COLUMN_MEMORY_BYTES"
ON, OFF = "storing on", "storing off"
SETTINGS = {ON: {}, OFF: {DISK_BUDGET: "0"}}
# Benchmarks of reading repeat their statements, which a kept total would answer without reading.
NO_KEPT_TOTALS = {"ISOTHERM_INDEX_MEMORY_BYTES": "0"}
DISK_BYTES, STATES = "isotherm_column_disk_bytes", "isotherm_column_replicas"
BUILDS, BUILD_SECONDS = "isotherm_column_builds_total", "isotherm_column_build_seconds_sum"
DISK_ROWS = "isotherm_column_disk_rows_total"
PACER_SECONDS = "isotherm_pacer_cpu_seconds_sum"
# Each of these counters includes the rows of the next.
ROWS = ("isotherm_scanned_rows_total", "isotherm_column_rows_total", DISK_ROWS)
WORK = {
    "patches": ("isotherm_column_patches_total", ""),
    "chunks built": (BUILDS, '"rows"'),
    "chunks merged": (BUILDS, '"patches"'),
    "chunks dropped": ("isotherm_column_drops_total", ""),
}
# A kill loses the chunks since the last flush, which begins after 10 seconds unless writes go on.
FLUSH_S = 12
# The states are a second old, and followers learn of a query later than their leader.
STABLE_S = 3


def is_on(cluster: Cluster) -> bool:
    return "0" not in (cluster.env.get(DISK_BUDGET), cluster.env.get(MEMORY_BUDGET))


def is_complete(nodes: list[list[str]], replicas: int) -> bool:
    """Whether the metrics show stored columns on all replicas. A follower that has not heard of a query is in neither state."""
    counts = [metric_in(lines, STATES, '"stored"') for lines in nodes]
    has_all_copies = sum(counts) >= replicas * max(counts) > 0 and sum(counts) % replicas == 0
    return has_all_copies and not any(metric_in(lines, STATES, '"incomplete"') for lines in nodes)


def wait(run: Run, cluster: Cluster, stable_s: float = STABLE_S, replicas: int = REPLICAS, limit_s: float = 180) -> float:
    """Waits until all replicas have had the columns of the earlier queries for `stable_s`. Returns since when they have.

    The limit causes only a note, because the counts of the next turns then show what is missing.
    """
    begun = since = time.monotonic()
    built = None
    while is_on(cluster):
        nodes, now = list(map(metric_lines, cluster.nodes())), time.monotonic()
        earlier, built = built, sum(metric_in(lines, *WORK["chunks built"]) for lines in nodes)
        if built != earlier or not is_complete(nodes, replicas):
            since = now
        elif now - since >= stable_s:
            break
        if since - begun > limit_s:
            run.note(f"Some replicas had not stored their columns after {limit_s} s.")
            print([[line for line in lines if line.startswith(STATES)] for lines in nodes], file=sys.stderr)
            break
        time.sleep(0.3)
    return since


class Counts:
    """The increase of the nodes' counters since this was created. Call `sample` before a node stops, which resets its counters."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.latest: dict[int, list[str]] = {}
        self.sample()
        self.first = dict(self.latest)

    def sample(self) -> None:
        self.latest |= {node["pid"]: metric_lines(node) for node in self.cluster.running()}

    def increase(self, name: str, label: str = "") -> float:
        """The increase of a counter until the last sample."""
        old, new = (sum(metric_in(lines, name, label) for lines in of.values()) for of in (self.first, self.latest))
        return new - old

    def rows(self) -> Figures:
        read, columns, disk = map(self.increase, ROWS)
        return {"rows from memory": columns - disk, "from disk": disk, "scanned": read - columns}

    def kept_parts(self) -> float:
        """How often a kept total has answered for its range."""
        return self.increase("isotherm_aggregate_parts_total", '"kept"')

    def cpu_by_class(self) -> Figures:
        """The seconds of queries and background work."""
        lines = "\n".join(line for lines in self.latest.values() for line in lines)
        classes = sorted(set(re.findall(rf'{PACER_SECONDS}{{class="(\w+)"', lines)))
        return {name: self.increase(PACER_SECONDS, f'"{name}"') for name in classes}

    def work(self) -> Figures:
        return {name: self.increase(*source) for name, source in WORK.items()}
