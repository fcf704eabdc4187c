"""The same work on few and on many JSON records, with default settings and 2 GiB of memory for each node.

The gets read 10,000 keys, which fit the caches. The total sums a field of all rows, without an index. Its first round
is the slowest, and later ones use columns. If the binary stores those on disk, each round waits for that,
and the later parts include their cost. A restart follows a
kill during puts, and a node is idle once all nodes use less than 0.2 cores. A replaced node begins with an empty disk.
`double` imports as many rows again, while a node is killed and misses 10 seconds. Then all replicas must have equal
checksums, both totals must be those of the files, and a backup must have the digest that the cluster computes.
"""

import shutil
import time
from collections.abc import Iterator
from functools import partial

from harness import loads, rows, stored
from harness.benchmarks.failover import kill_a_leader
from harness.cluster import Cluster, kill, result
from harness.process import (
    cpu_seconds,
    has_ended,
    peak_mib,
    read_bytes,
    require,
    wait_until,
)
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

PARTS = ("put", "get", "scan", "total", "size", "failover", "restart", "replace", "double")
KEYS = (*rows.ALL, "--keys", 10_000)
# The garbage collector looks at every range in this time.
GARBAGE_SCAN_S = 7
MEMORY_BYTES, OUTAGE_S = 2 << 30, 10
# The rows of the puts are not JSON.
TOTAL = ("--fn", "count,sum", "--value", "json:amount", "--where", "json:amount >= 0", "--timeout", "10m")
TIMESTAMP_REQUESTS = "isotherm_timestamp_requests_total"


def speed(cluster: Cluster, seconds: int, *args: object) -> Figures:
    return loads.speed(loads.bench(cluster, seconds, *args))


def put(cluster: Cluster, seconds: int) -> Figures:
    requests, cpu = cluster.metric(TIMESTAMP_REQUESTS), cpu_of_members(cluster)
    figures = speed(cluster, seconds, *loads.PUTS, *KEYS)
    requests = cluster.metric(TIMESTAMP_REQUESTS) - requests
    used = max(after - before for before, after in zip(cpu, cpu_of_members(cluster), strict=True))
    return figures | {"timestamp requests/s": requests / seconds, "CPU of the oracle, µs each": used * 1e6 / requests}


def cpu_of_members(cluster: Cluster) -> list[float]:
    return [cpu_seconds(member["pid"]) for member in cluster.nodes("meta")]


def total(cluster: Cluster, imported: rows.Rows, prefix: str = "row/") -> Figures:
    begun = time.monotonic()
    found = cluster.run("aggregate", "--prefix", prefix, *TOTAL)
    imported.check(found["count"], found["sum"])
    return {"total, s": time.monotonic() - begun}


def total_then_wait(run: Run, cluster: Cluster, imported: rows.Rows) -> Figures:
    figures = total(cluster, imported)
    stored.wait(run, cluster, limit_s=1800)
    return figures


def wait_for_health(cluster: Cluster) -> None:
    wait_until("the cluster is healthy", lambda: cluster.succeeds("status"), 3600)


def failover(cluster: Cluster) -> Figures:
    figures = kill_a_leader(cluster, *KEYS)
    cluster.up()
    wait_for_health(cluster)
    return figures


def restart(run: Run, cluster: Cluster) -> Figures:
    kill_a_leader(cluster, *KEYS)
    [index] = [n for n, node in enumerate(cluster.nodes()) if has_ended(node["pid"])]
    begun = time.monotonic()
    cluster.up()
    ready = time.monotonic() - begun
    run.wait_for_idle(600)
    idle = time.monotonic() - begun
    time.sleep(max(0, GARBAGE_SCAN_S - idle))
    read = read_bytes(cluster.nodes()[index]["pid"]) / 1e6
    return {"ready, s": ready, "idle, s": idle, "MB read": read, "% of its disk": 100 * read / cluster.disk_mb()}


def replace(cluster: Cluster) -> Figures:
    node = cluster.nodes()[0]
    kill(node)
    shutil.rmtree(node["data_dir"])
    begun = time.monotonic()
    cluster.up()
    cluster.run("node", "decommission", node["id"], "--wait")
    wait_for_health(cluster)
    return {"replaced, s": time.monotonic() - begun}


def size(cluster: Cluster) -> Figures:
    memory = max(peak_mib(node["pid"]) for node in cluster.nodes())
    return {"peak memory, MiB": memory, "disk, MB": cluster.disk_mb(), "ranges": len(cluster.run("range", "list"))}


def double(cluster: Cluster, imported: rows.Rows) -> Figures:
    more = rows.records(cluster.dir / "more.tsv", imported.count, "more/")
    running = cluster.start("import", more.path, "--timeout", "60s")
    time.sleep(imported.count / 500_000)
    require(running.poll() is None, "the import has ended before a node was killed")
    kill(cluster.nodes()[1])
    time.sleep(OUTAGE_S)
    cluster.up()
    rate = result(running)["rows_per_s"]
    more.path.unlink()
    wait_for_health(cluster)
    require(cluster.succeeds("range", "checksum", "--all", "--timeout", "10m"), "the replicas differ")
    total(cluster, imported)
    total(cluster, more, "more/")
    folder, begun = cluster.dir / "backup", time.monotonic()
    # The backup fails unless its rows have the digest that the cluster computes.
    cluster.run("backup", "create", folder, "--timeout", "60s")
    seconds = time.monotonic() - begun
    shutil.rmtree(folder)
    return {"imported rows/s": rate, "backup, s": seconds} | size(cluster)


def filled(run: Run, count: int) -> tuple[Cluster, rows.Rows]:
    env = {"ISOTHERM_MEMORY_BYTES": str(MEMORY_BYTES)}
    cluster = run.stack.enter_context(run.new_cluster(run.binaries[CURRENT], ranges=None, env=env))
    imported = rows.records(cluster.dir / "rows.tsv", count)
    cluster.run("import", imported.path, "--timeout", "60s")
    imported.path.unlink()
    loads.bench(cluster, 1, "get", *KEYS)
    run.wait_for_idle(600)
    time.sleep(GARBAGE_SCAN_S)
    return cluster, imported


def measure(run: Run) -> None:
    sizes, parts, seconds = run.counts("BENCH_SIZES", "5000000 50000000"), run.choices("BENCH_PARTS", PARTS), run.seconds(2)
    clusters = {count: filled(run, count) for count in sizes}
    run.keeps_going = True

    def variants(part: str, has_ratio: bool) -> Iterator[Variant]:
        for count, (cluster, imported) in clusters.items():
            turns = {
                "put": partial(put, cluster, seconds),
                "get": partial(speed, cluster, seconds, "get", "--no-load", *KEYS),
                "scan": partial(speed, cluster, seconds, "scan", "--no-load", *KEYS),
                "total": partial(total_then_wait, run, cluster, imported),
                "failover": partial(failover, cluster),
                "restart": partial(restart, run, cluster),
                "replace": partial(replace, cluster),
                "size": partial(size, cluster),
                "double": partial(double, cluster, imported),
            }
            yield Variant(f"{part}, {count:,} rows", turns[part], f"{part}, {sizes[0]:,} rows" if has_ratio else "")

    for part in parts:
        is_once = part in ("replace", "size", "double")
        run.take_turns({CURRENT: variants(part, has_ratio=not is_once)}, 1 if is_once else run.count("BENCH_ROUNDS", 5))
