#!/usr/bin/env python3
"""Measures totals from an index: their latency beside that of a scan, the cost for writes, and a rebuild.

Draws the latency against the number of rows into OUT, with that of PostgreSQL if it is installed.

Usage: BIN=isotherm [BENCH_SIZES="10000 1000000"] [BENCH_SECONDS=5] [OUT=totals.svg] bench-index.py [PART...]
"""

import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path
from statistics import median

from bench_cluster import PORT, Cluster, header, interrupt, metric, ms, row, turns, wait_for_idle, wait_until

SIZES = [int(rows) for rows in os.environ.get("BENCH_SIZES", "10000 100000 1000000 10000000").split()]
SECONDS = int(os.environ.get("BENCH_SECONDS", 5))
OUT = Path(os.environ.get("OUT", "totals.svg"))
SCRIPTS = Path(__file__).parent
FUNCTIONS = ["--fn", "count,sum,min,max"]
GROUPS = ["--group-by", "split: :2"]
ALL = ["--prefix", "row/"]
WRITES_PER_S = 5000
WRITERS = {
    "one": ("all to one range", ["put", "--prefix", "row/M/"]),
    "hotspot": ("90 % of them to 1 % of the keys", ["put", *ALL, "--dist", "hotspot"]),
    "uniform": ("evenly to all ranges", ["put", *ALL]),
}
ROUNDS = 5
RESTARTS = 3
# One index costs less than the noise of a round, so the cost is also measured with many.
MANY_INDEXES = 32


def load(cluster, rows, ranges):
    """Imports rows whose keys are spread like those of `bench`. Each range has rows of all 1,000 groups."""
    path, rng = cluster.dir / "rows.tsv", random.Random(7)
    letters = [chr(letter) for letter in range(0x21, 0x7F) if chr(letter) != "\\"]
    with path.open("w") as file:
        for n in range(rows):
            file.write(f"row/{letters[n * len(letters) // rows]}{n:08} {n % 1000}\t{rng.uniform(-5000, 95000):.2f}\n")
    cluster.run("import", path, "--presplit", ranges)
    return path


def wait_for_indexes(cluster, count):
    """Waits until every replica has so many indexes."""
    replicas = cluster.run("aggregate", *ALL)["ranges"]
    wait_until(lambda: all(metric(node, "isotherm_indexes", "ready") == count * replicas for node in cluster.nodes()))


def totals(cluster, *query):
    """Latencies of totals by one client."""
    return cluster.run("bench", "aggregate", "--clients", 1, "--no-load", "--seconds", SECONDS, *FUNCTIONS, *query)


def check(cluster, *query):
    """Fails unless index and scan agree. Returns the number of rows that were read beside the index."""
    indexed = cluster.run("aggregate", "--explain", "--number-strings", *FUNCTIONS, *query)
    scanned = cluster.run("aggregate", "--no-index", "--at", indexed["at"], "--number-strings", *FUNCTIONS, *query)
    assert indexed["groups"] == scanned["groups"], "the index and the scan differ"
    return sum(part["rows_read"] for part in indexed["parts"])


def compare(cluster, rows, what, *query):
    """Prints a row of the table, and returns the median latencies of scan and index."""
    rows_read = check(cluster, *query)
    scan, index = totals(cluster, "--no-index", *query), totals(cluster, *query)
    row(rows, what, ms(scan, "p50"), ms(index, "p50"), ms(index, "p99"), rows_read)
    return ms(scan, "p50"), ms(index, "p50")


def start_writers(cluster, where):
    """Writes at a fixed rate, until they are interrupted."""
    rate = ["--rate", WRITES_PER_S, "--accept-delays", "--clients", 256, "--warm-up", 1, "--seconds", 3600]
    return cluster.start("bench", *WRITERS[where][1], "--numbers", *rate)


def beside_writers(cluster, rows):
    for where, (what, _) in WRITERS.items():
        writers = start_writers(cluster, where)
        time.sleep(2)
        index = totals(cluster, *ALL)
        puts = interrupt(writers)
        what = f"beside {puts['ops_per_s']:,.0f} puts/s (p50 {ms(puts, 'p50')} ms), {what}"
        row(rows, what, "", ms(index, "p50"), ms(index, "p99"), check(cluster, *ALL))


def restart(cluster):
    """Kills a node, and compares writers during the rebuild of its indexes with writers for as long afterwards."""
    node = cluster.nodes()[0]
    replicas = metric(node, "isotherm_indexes", "ready")
    os.kill(node["pid"], signal.SIGKILL)
    time.sleep(3)
    started = time.monotonic()
    cluster.up()
    served = time.monotonic()
    # The total must read ranges of this node whose indexes are not built yet.
    for key in ["row/M", "row/O", "row/Q"]:
        transfer = ["range", "transfer-leader", cluster.run("range", "show", key)["id"], "--to", node["id"]]
        wait_until(lambda: cluster.start(*transfer).wait() == 0)
    rows_read, exact = check(cluster, "--from", "row/L", "--to", "row/S"), time.monotonic()
    writers = start_writers(cluster, "hotspot")

    def has_all():
        return metric(node, "isotherm_indexes", "ready") == replicas

    wait_until(has_all)
    rebuilt, during = time.monotonic(), interrupt(writers)
    writers = start_writers(cluster, "hotspot")
    # Reading the metrics delays writers as well, so it goes on.
    wait_until(lambda: has_all() and time.monotonic() > rebuilt + (rebuilt - exact))
    times = [f"{moment - started:.1f} s" for moment in [served, exact, rebuilt]]
    row(*times, rows_read, ms(during, "p99"), ms(interrupt(writers), "p99"))


def rebuild():
    with Cluster() as cluster:
        load(cluster, SIZES[-1], 64)
        cluster.run("index", "create", "total", *ALL, *FUNCTIONS)
        wait_for_indexes(cluster, 1)
        wait_for_idle([cluster], 30)
        steps = ["restarted node serves after", "an exact total after", "has all indexes after"]
        header(*steps, "rows scanned for that total", "p99 of puts meanwhile, ms", "afterwards, ms")
        for _ in range(RESTARTS):
            restart(cluster)


def latencies():
    chart = []
    header("rows", "total", "scan p50 ms", "index p50 ms", "index p99 ms", "rows read")
    with Cluster() as cluster:
        load(cluster, 1_000_000, 1000)
        cluster.run("index", "create", "total", *ALL, *FUNCTIONS)
        wait_for_indexes(cluster, 1)
        compare(cluster, 1_000_000, "1,000 ranges", *ALL)
    for rows in SIZES:
        with Cluster() as cluster:
            arguments = map(str, [load(cluster, rows, 64), SECONDS, PORT + 99])
            postgres = subprocess.check_output([SCRIPTS / "postgres-totals.sh", *arguments], text=True).split()[:1]
            for p50 in postgres:
                row(rows, "PostgreSQL", p50, "", "", "")
            cluster.run("index", "create", "total", *ALL, *FUNCTIONS)
            wait_for_indexes(cluster, 1)
            points = zip(["scan", "index", "PostgreSQL"], [*compare(cluster, rows, "64 ranges", *ALL), *postgres])
            chart += [f"{series}\t{rows}\t{p50}\n" for series, p50 in points]
            if rows == SIZES[-1]:
                compare(cluster, rows, "a span that begins and ends inside of ranges", "--prefix", "row/M")
                cluster.run("index", "create", "groups", *ALL, *FUNCTIONS, *GROUPS)
                wait_for_indexes(cluster, 2)
                compare(cluster, rows, "1,000 groups in each range", *ALL, *GROUPS)
                cluster.run("index", "drop", "groups")
                beside_writers(cluster, rows)
    draw = [SCRIPTS / "chart.py", "Total over all rows in Isotherm and PostgreSQL, p50", "rows", "ms"]
    OUT.write_text(subprocess.check_output(draw, input="".join(chart), text=True))


def sleeping_ranges():
    with Cluster(ranges=10_000) as cluster:

        def of_all(name):
            return int(sum(metric(node, name) for node in cluster.nodes()))

        cluster.run("index", "create", "total", *FUNCTIONS)
        wait_until(lambda: of_all("isotherm_replicas_asleep") == 30_000)
        wait_until(lambda: cluster.run("index", "list")[0]["state"] == "ready")
        wakes = of_all("isotherm_replica_wakes_total")
        latency = median(cluster.run("aggregate", "--explain", *FUNCTIONS)["ms"] for _ in range(ROUNDS))
        header("sleeping ranges", "total p50 ms", "replicas woken")
        row(10_000, round(latency), of_all("isotherm_replica_wakes_total") - wakes)


def cost_of_writes():
    rounds = {count: [] for count in [0, 1, MANY_INDEXES]}
    with Cluster() as cluster:
        cluster.run("bench", "aggregate", *ALL, "--presplit", 8, "--clients", 1, "--seconds", 1)
        cluster.run("bench", "put", "--numbers", *ALL, "--clients", 256, "--seconds", SECONDS)
        for count in turns(rounds, ROUNDS):
            for n in range(count):
                # Equal definitions would share one index.
                cluster.run("index", "create", f"i{n}", "--from", "row/", "--to", f"s{n}", *FUNCTIONS)
            wait_for_indexes(cluster, count)
            before = cluster.cpu_seconds()
            puts = cluster.run("bench", "put", "--numbers", *ALL, "--clients", 256, "--seconds", SECONDS)
            rounds[count].append((puts["ops_per_s"], (cluster.cpu_seconds() - before) * 1e6 / puts["ops"] / 3))
            for n in range(count):
                cluster.run("index", "drop", f"i{n}")
    header("indexes", "puts/s by 256 clients", "µs of CPU per put and replica", "of these per index")
    cpu = {count: median(cpu for _, cpu in results) for count, results in rounds.items()}
    for count, results in rounds.items():
        rates = ", ".join(f"{rate:,.0f}" for rate, _ in results)
        row(count, rates, f"{cpu[count]:.1f}", f"{(cpu[count] - cpu[0]) / count:.2f}" if count else "")


PARTS = {"latencies": latencies, "rebuild": rebuild, "writes": cost_of_writes, "sleeping": sleeping_ranges}

if __name__ == "__main__":
    for name in sys.argv[1:] or PARTS:
        PARTS[name]()
