"""A total from an index over hibernating ranges.

The ranges are empty. A round is one total by a new client.
"""

from collections.abc import Iterator
from pathlib import Path

from harness import rows
from harness.cluster import REPLICAS
from harness.process import require, wait_until
from harness.results import Figures
from harness.run import Run, Variant

WAKES = "isotherm_replica_wakes_total"


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    ranges = run.count("BENCH_RANGES", 10_000)
    cluster = run.cluster(binary, ranges=ranges)
    cluster.run("index", "create", "total", *rows.FUNCTIONS)
    wait_until("all replicas hibernate", lambda: cluster.metric("isotherm_replicas_asleep") == ranges * REPLICAS)
    wait_until("the index is ready", lambda: cluster.run("index", "list")[0]["state"] == "ready")

    def turn() -> Figures:
        wakes, total = cluster.metric(WAKES), rows.aggregate(cluster, "--explain")
        require(total["rows"] == 0, f"wrong total: {total['rows']} rows in an empty cluster")
        return {"total, ms": total["ms"], "replicas woken": cluster.metric(WAKES) - wakes}

    yield Variant(f"{ranges:,} ranges", turn)


def measure(run: Run) -> None:
    run.alternate(variants)
