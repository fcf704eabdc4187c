"""The repeated total of `growth` on few and on many records, with 2 GiB of memory for each node.

Only leaders answer totals, so by default a range has one replica, which shortens the import. The ranges have at most
1.4 million rows, and each node leads a third of them. A scheduler can spread them less evenly, which `growth` measures.
If the binary stores columns on disk, the rounds wait for that, and read from there what does not fit into memory.
The time is taken inside the command, and includes connecting. Ratios are of times: lower is faster.
"""

import math
import sys
import time
from functools import partial
from statistics import median

from harness import rows, stored
from harness.benchmarks.growth import MEMORY_BYTES, TOTAL
from harness.cluster import Cluster, metric
from harness.process import require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant
from harness.sql.isotherm import COLUMN_BYTES, COLUMN_ROWS, FROM_COLUMNS, FROM_DISK

RANGE_ROWS, TURN_S = 1_400_000, 1


def filled(run: Run, count: int) -> tuple[Cluster, rows.Rows]:
    replicas, env = run.count("BENCH_REPLICAS", 1), {"ISOTHERM_MEMORY_BYTES": str(MEMORY_BYTES)}
    require(replicas in (1, 3), "BENCH_REPLICAS takes 1 or 3")
    cluster = run.stack.enter_context(run.new_cluster(run.binaries[CURRENT], "--replicas", replicas, ranges=1, env=env))
    ids = [node["id"] for node in cluster.nodes()]
    ranges = len(ids) * math.ceil(count / RANGE_ROWS / len(ids))
    for n in range(1, ranges):
        first = n * count // ranges
        cluster.run("range", "split", f"row/{rows.record_letter(first, count)}{first:09}")
    cluster.place([[ids[(n + copy) % len(ids)] for copy in range(replicas)] for n in range(ranges)])
    imported = rows.records(cluster.dir / "rows.tsv", count)
    rate = cluster.run("import", imported.path, "--timeout", "60s")["rows_per_s"]
    print(f"imported {count:,} rows at {rate:,.0f} per second", file=sys.stderr)
    imported.path.unlink()
    return cluster, imported


def turn(cluster: Cluster, imported: rows.Rows) -> Figures:
    times: list[float] = []
    counts, deadline = stored.Counts(cluster), time.monotonic() + TURN_S
    while not times or time.monotonic() < deadline:
        found = cluster.run("aggregate", *rows.ALL, *TOTAL, "--trace")
        imported.check(found["count"], found["sum"])
        times.append(found["trace"]["ms"])
    counts.sample()
    columns, disk = (counts.increase(name) / len(times) for name in (COLUMN_ROWS, stored.DISK_ROWS))
    cached = columns - disk
    sizes = [metric(node, COLUMN_BYTES) for node in cluster.nodes()]
    return {
        "time, ms": median(times),
        FROM_COLUMNS: 100 * columns / imported.count,
        FROM_DISK: 100 * disk / imported.count,
        "columns of the fullest node, MiB": max(sizes) / (1 << 20),
    } | ({"bytes per cached row": sum(sizes) / cached} if cached else {})


def measure(run: Run) -> None:
    sizes = run.counts("BENCH_SIZES", "5000000 50000000")
    variants = [Variant(f"{count:,} rows", partial(turn, *filled(run, count)), f"{sizes[0]:,} rows") for count in sizes]
    run.keeps_going = True
    # The first total fills the cache. The second finds the room that dropped columns have left.
    for _ in range(2):
        for variant in variants:
            print(f"warm-up, {variant.name}: {variant.measure()}", file=sys.stderr)
        for cluster in run.clusters:
            stored.wait(run, cluster, replicas=run.count("BENCH_REPLICAS", 1), limit_s=1800)
        run.wait_for_idle(300)
    run.take_turns({CURRENT: variants}, run.count("BENCH_ROUNDS", 5))
