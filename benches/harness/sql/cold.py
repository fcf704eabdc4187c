"""First queries of leaders that have no columns in memory. The scheduler must be off."""

import os
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress

from harness.cluster import Cluster, kill, metric
from harness.process import wait_until
from harness.results import Figures
from harness.run import Run
from harness.sql import isotherm
from harness.sql.queries import Query
from harness.stages import Stages

FAULTS = ("restart", "kill", "transfer")


def leaders(cluster: Cluster) -> dict[int, int]:
    """Maps the id of each range to its leader, as clients learn it."""
    return {part["id"]: part["leader"] for part in cluster.run("range", "list")}


def lead(cluster: Cluster, wanted: Mapping[int, int]) -> None:
    def has_moved() -> bool:
        # Every range gets a transfer, because the list can be outdated after a restart.
        done = [cluster.succeeds("range", "transfer-leader", part, "--to", node) for part, node in wanted.items()]
        return all(done) and wanted.items() <= leaders(cluster).items()

    wait_until("the leaders move", has_moved, 120)


def lead_by_first_node(cluster: Cluster) -> None:
    lead(cluster, dict.fromkeys(leaders(cluster), int(cluster.nodes()[0]["id"])))
    isotherm.wait_for_ranges(cluster)


def for_each_file(cluster: Cluster, use: Callable[[int], None]) -> None:
    for path in cluster.dir.rglob("*"):
        if path.is_file():
            # Compactions delete files meanwhile.
            with suppress(FileNotFoundError), path.open("rb") as file:
                use(file.fileno())


def drop_page_cache(cluster: Cluster) -> None:
    def drop(file: int) -> None:
        # The kernel keeps dirty pages.
        os.fdatasync(file)
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)

    for_each_file(cluster, drop)


def fill_page_cache(cluster: Cluster) -> None:
    def read(file: int) -> None:
        while os.read(file, 1 << 20):
            pass

    for_each_file(cluster, read)


class Cold:
    def __init__(self, run: Run, cluster: Cluster, count: int) -> None:
        self.run, self.cluster, self.count = run, cluster, count

    def restart(self) -> None:
        """Kills and starts all nodes, because an orderly stop takes seconds. The columns must have been flushed."""
        for node in self.cluster.running():
            kill(node)
        self.cluster.up()
        isotherm.wait_for_ranges(self.cluster)
        lead_by_first_node(self.cluster)

    def first(self, query: Query, is_uncached: bool = False) -> Figures:
        # The CPU time of a killed node cannot be read.
        if self.cluster.running() == self.cluster.nodes():
            self.run.wait_for_idle(2)
        leading = set(leaders(self.cluster).values())
        if any(metric(node, isotherm.COLUMN_BYTES) for node in self.cluster.running() if node["id"] in leading):
            self.run.note("A leader had columns in memory before a first query.")
        if is_uncached:
            drop_page_cache(self.cluster)
        return isotherm.measure(self.cluster, self.count, query, 0)

    def after_faults(self, query: Query, faults: Collection[str], suffix: str) -> Stages:
        """Only the first node has read columns when it is killed, and it has none when it leads again."""
        row = f"{query.name}: first after a {{}}{suffix}".format
        self.restart()
        if "restart" in faults:
            yield row("restart"), self.first(query)
        if {"kill", "transfer"} & set(faults):
            node = self.cluster.nodes()[0]
            kill(node)
            try:
                isotherm.wait_for_ranges(self.cluster)
                wait_until("the routes are new", lambda: not {node["id"], None} & set(leaders(self.cluster).values()), 60)
                if "kill" in faults:
                    yield row("kill"), self.first(query)
            finally:
                self.cluster.up()
        if "transfer" in faults:
            lead_by_first_node(self.cluster)
            yield row("transfer"), self.first(query)

    def uncached(self, query: Query) -> Figures:
        self.restart()
        return self.first(query, is_uncached=True)
