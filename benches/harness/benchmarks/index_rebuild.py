"""The rebuild of indexes after a node is killed.

Times count from the restart. Skewed puts run in an open loop during the rebuild, and for as long afterwards.
"""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads, rows
from harness.cluster import Cluster, kill, metric
from harness.process import wait_until
from harness.results import Figures
from harness.run import Run, Variant


def rebuild(cluster: Cluster, rate: int) -> Figures:
    node = cluster.nodes()[0]
    indexes = metric(node, "isotherm_indexes", "ready")
    puts = [*loads.paced(rate), "--numbers", *rows.ALL, "--dist", "hotspot", *loads.UNTIL_INTERRUPTED]

    def has_all() -> bool:
        return metric(node, "isotherm_indexes", "ready") == indexes

    kill(node)
    time.sleep(3)
    started = time.monotonic()
    cluster.up()
    served = time.monotonic()
    # The total must read ranges of this node whose indexes are not built yet.
    for key in ("row/M", "row/O", "row/Q"):
        cluster.lead(key, node)
    rows_read, exact = rows.check_index(cluster, "--from", "row/L", "--to", "row/S"), time.monotonic()
    writers = loads.start(cluster, *puts)
    wait_until("the indexes are rebuilt", has_all)
    rebuilt = time.monotonic()
    # The writers must outlast their warm-up.
    window = max(rebuilt - exact, 3)
    time.sleep(max(exact + window - rebuilt, 0))
    during = loads.interrupt(writers)
    writers, end = loads.start(cluster, *puts), time.monotonic() + window
    # Reading the metrics delays writers as well, so it goes on.
    wait_until("the indexes stay", lambda: has_all() and time.monotonic() > end)
    return {
        "all indexes, s": rebuilt - started,
        "node ready, s": served - started,
        "exact total, s": exact - started,
        "rows scanned for it": rows_read,
        "p99 of puts meanwhile, ms": loads.ms(during, "p99"),
        "afterwards, ms": loads.ms(loads.interrupt(writers), "p99"),
    }


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster, data = rows.filled(run, binary, rows.sizes(run)[-1])
    rows.index(cluster, "total")
    yield Variant(f"{data.count:,} rows", partial(rebuild, cluster, run.count("BENCH_RATE", 5000)))


def measure(run: Run) -> None:
    run.alternate(variants)
