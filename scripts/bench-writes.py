#!/usr/bin/env python3
"""Measures writes under the conditions that `make compare` leaves out. Each part prints a table with its targets.

Usage: BIN=isotherm [BASELINE=older-isotherm] bench-writes.py [PART...]

BASELINE is for the parts cpu and import; their targets refer to commit 6ef47fd. A trial run is shorter with lower values of
BENCH_SECONDS=5 BENCH_ROUNDS=5 BENCH_KEYS=10000000 BENCH_ROWS=3000000 BENCH_STEADY_SECONDS=600 BENCH_GIB=5.
"""

import base64
import itertools
import os
import random
import signal
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median

from bench_cluster import BIN, PORT, Cluster, header, interrupt, metric, ms, result, row, turns, wait_for_idle, wait_until

SECONDS = int(os.environ.get("BENCH_SECONDS", 5))
ROUNDS = int(os.environ.get("BENCH_ROUNDS", 5))
# For parts with long rounds.
FEW_ROUNDS = min(ROUNDS, 3)
KEYS = int(os.environ.get("BENCH_KEYS", 10_000_000))
ROWS = int(os.environ.get("BENCH_ROWS", 3_000_000))
STEADY_SECONDS = int(os.environ.get("BENCH_STEADY_SECONDS", 600))
GIB = float(os.environ.get("BENCH_GIB", 5))
BINARIES = ({"baseline": os.environ["BASELINE"]} if os.environ.get("BASELINE") else {}) | {"this build": BIN}
REPLICAS = 3
SYNC_DELAY_MS = 20
PUTS = ["put", "--clients", 256]
APPENDS, SYNCS = "isotherm_log_appends_total", "isotherm_log_syncs_total"


@contextmanager
def clusters(*options):
    """Clusters side by side, with 8 ranges unless their options differ."""
    with ExitStack() as stack:
        yield [stack.enter_context(Cluster(port=PORT + 20 * n, **{"ranges": 8} | own)) for n, own in enumerate(options)]


def measure(cluster, load, seconds=SECONDS):
    """The result of `bench`, and how much the counters of the cluster rose."""

    def counters():
        nodes, times = cluster.cpu_seconds(), os.times()
        return {
            "node_cpu_s": nodes,
            "cpu_s": nodes + cluster.cpu_seconds("meta") + times.children_user + times.children_system,
            "entries": sum(metric(node, APPENDS) for node in cluster.nodes()) / REPLICAS,
        }

    before = counters()
    measured = cluster.run("bench", *load, "--seconds", seconds)
    return measured | {name: count - before[name] for name, count in counters().items()}


def ratio(values, references):
    """The median of the ratios within a round."""
    return f"{median(value / reference for value, reference in zip(values, references)):.2f}"


def listed(rates):
    return ", ".join(f"{rate:,.0f}" for rate in rates)


def compare(what, *variants):
    """Prints a row for each (name, cluster, load, target), with ratios to the first."""
    rounds = {name: [] for name, *_ in variants}
    for name, cluster, load, _ in turns(variants, ROUNDS):
        wait_for_idle({cluster for _, cluster, *_ in variants})
        # Wakes the ranges. The counters would include a --warm-up.
        measure(cluster, load, 1 if rounds[name] else SECONDS)
        rounds[name].append(measure(cluster, load))
    rates = {name: [load["ops_per_s"] for load in loads] for name, loads in rounds.items()}
    per_cpu = {name: [load["ops"] / load["node_cpu_s"] for load in loads] for name, loads in rounds.items()}
    entries = ["writes per entry", "ms of CPU per entry, all processes"]
    header(what, "writes/s", "ratio", "per node CPU second", "ratio", *entries, "errors", "target")
    first = variants[0][0]
    for name, *_, target in variants:
        total = {key: sum(load[key] for load in rounds[name]) for key in ["ops", "entries", "cpu_s", "errors"]}
        speed = [listed(rates[name]), ratio(rates[name], rates[first])]
        cost = [round(median(per_cpu[name])), ratio(per_cpu[name], per_cpu[first])]
        entry = [f"{total['ops'] / total['entries']:.1f}", f"{total['cpu_s'] * 1000 / total['entries']:.2f}"]
        row(name, *speed, *cost, *entry, total["errors"], target)


def ranges():
    targets = {8: "", 64: "> 0.60", 512: "> 0.25; ≤ 0.4 ms per entry"}
    with clusters(*({"ranges": count} for count in targets)) as running:
        compare("ranges", *((count, cluster, PUTS, targets[count]) for count, cluster in zip(targets, running)))


def keys():
    with clusters({}, {}) as (few, many):
        variants = []
        for count, cluster, target in [(100_000, few, ""), (KEYS, many, "> 0.70")]:
            # Writes every key: the put of a new key would read no old row.
            cluster.run("bench", "get", "--keys", count, "--seconds", 1, "--timeout", "60s")
            variants.append((count, cluster, [*PUTS, "--keys", count], target))
        wait_for_idle([few, many], 120)
        compare("keys", *variants)


def values():
    with clusters({}, {}) as (small, large):
        compare("value", ("128 B", small, PUTS, ""), ("1 KiB", large, [*PUTS, "--value-size", 1024], "> 0.60"))


def increments():
    load, target = ["incr", "--clients", 256, "--keys", 1], "60,000/s, or 5 × the puts of etcd"
    with Cluster(ranges=8) as cluster:
        compare("load", ("puts", cluster, PUTS, ""), ("increments of one key", cluster, load, target))


def cpu():
    targets = {"baseline": "", "this build": "2.5 × the baseline per CPU second"}
    with clusters(*({"binary": binary} for binary in BINARIES.values())) as running:
        compare("binary", *((name, cluster, PUTS, targets[name]) for name, cluster in zip(BINARIES, running)))


def imports():
    rates, rng = {name: [] for name in BINARIES}, random.Random(7)
    letters = [letter for letter in range(0x21, 0x7F) if chr(letter) not in '\\"']
    with tempfile.NamedTemporaryFile(prefix="isotherm-bench.", suffix=".tsv") as file:
        for n in range(ROWS):
            file.write(b"%s%08d\t%s\n" % (bytes(rng.choices(letters, k=4)), n, base64.b64encode(rng.randbytes(75))))
        file.flush()
        os.fsync(file)
        for name in turns(BINARIES, FEW_ROUNDS):
            with Cluster(ranges=8, binary=BINARIES[name]) as cluster:
                imported = cluster.run("import", file.name, "--timeout", "60s")
                assert imported["rows"] == ROWS, imported
                rates[name].append(imported["rows_per_s"])
    header(f"import of {ROWS:,} unsorted rows of 112 B", "rows/s", "ratio to the baseline (target ≥ 2.5)")
    for name, own in rates.items():
        row(name, listed(own), ratio(own, rates["baseline"]) if "baseline" in rates else "")


def resident_mib(node):
    return int(Path(f"/proc/{node['pid']}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") >> 20


def probe(cluster, load):
    """Until a load ends: (second, ms for a sync of 4 KiB, MiB of the largest node), twenty times per second."""
    samples, nodes, started = [], cluster.nodes(), time.monotonic()
    with (cluster.dir / "probe").open("wb") as file:
        while load.poll() is None:
            before = time.monotonic()
            os.pwrite(file.fileno(), os.urandom(4096), 0)
            os.fdatasync(file)
            samples.append((before - started, (time.monotonic() - before) * 1000, max(map(resident_mib, nodes))))
            time.sleep(0.05)
    return samples


def steady():
    """Has no warm-up: the first second of a new cluster counts."""
    with ThreadPoolExecutor() as pool, Cluster(ranges=8) as cluster:
        load = cluster.start("bench", *PUTS, "--seconds", STEADY_SECONDS)
        probing = pool.submit(probe, cluster, load)
        puts, samples = result(load), probing.result()
    timeline = puts["timeline"]
    typical = median(timeline)
    header("minute", "median puts/s", "slowest second", "longest sync of the probe, ms", "largest node, MiB")
    for start in range(0, len(timeline), 60):
        rates = timeline[start : start + 60]
        _, syncs_ms, sizes = zip(*(sample for sample in samples if start <= sample[0] < start + 60))
        row(start // 60 + 1, round(median(rates)), min(rates), round(max(syncs_ms)), max(sizes))
    header(f"{STEADY_SECONDS} s of puts", "measured", "target")
    row("first second, of the median", f"{timeline[0] / typical:.2f}", "≥ 0.50")
    row("slowest second, of the median", f"{min(timeline) / typical:.2f}", "≥ 0.50")
    slow = {second for second, rate in enumerate(timeline) if rate < typical / 2}
    stalls = [range(int(at), int(at + took / 1000) + 1) for at, took, _ in samples if took > 250]
    row("seconds below half of the median", len(slow), 0)
    row("of these, while a sync of the probe took more than 250 ms", len(slow & set().union(*stalls)), "")
    row("longest put, ms", ms(puts, "max"), "≤ 250")
    row("errors", puts["errors"], 0)


def aggregates():
    totals = ["bench", "aggregate", "--prefix", "row/", "--keys", 1_000_000]
    puts = [*PUTS, "--prefix", "w/", "--warm-up", 1]
    alone, beside, scans = [], [], []
    with Cluster() as cluster:
        cluster.run(*totals, "--presplit", 12, "--clients", 1, "--seconds", 1)
        wait_for_idle([cluster])
        rate = round(measure(cluster, [*puts, "--presplit", 8])["ops_per_s"] / 2)
        writers = [*puts, "--rate", rate, "--accept-delays"]
        for with_aggregates in turns([False, True], ROUNDS):
            wait_for_idle([cluster])
            if with_aggregates:
                readers = cluster.start(*totals, "--no-load", "--clients", 100, "--seconds", 3600, "--timeout", "60s")
                beside.append(measure(cluster, writers))
                scans.append(interrupt(readers))
            else:
                alone.append(measure(cluster, writers))
    counts = ["puts failed or never begun", "aggregates/s", "aggregates failed"]
    header("round", f"p99 of {rate:,} puts/s, ms", "beside 100 aggregates", "ratio (target ≤ 2)", *counts)
    ratios = []
    for number, (quiet, busy, scan) in enumerate(zip(alone, beside, scans), 1):
        ratios.append(ms(busy, "p99") / ms(quiet, "p99"))
        unserved = sum(load["errors"] + load["never_begun"] for load in [quiet, busy])
        latencies = [ms(quiet, "p99"), ms(busy, "p99"), f"{ratios[-1]:.2f}"]
        row(number, *latencies, unserved, f"{scan['ops_per_s']:.1f}", scan["errors"])
    row("median", "", "", f"{median(ratios):.2f}", "", "", "")


def data_gib(node):
    size = 0
    for path in Path(node["data_dir"], "data").iterdir():
        with suppress(FileNotFoundError):
            size += path.stat().st_size
    return size / 2**30


def fill(cluster):
    """Appends to all ranges in turn, which needs few compactions, until the first node has GIB of data files."""
    prefixes = itertools.cycle("&2>JValx")
    while data_gib(cluster.nodes()[0]) < GIB:
        measure(cluster, ["append", "--prefix", next(prefixes), "--value-size", 16384, "--timeout", "60s"])
        if data_gib(cluster.nodes()[0]) >= GIB:
            # The files of a running compaction count twice.
            wait_for_idle([cluster], 120)


def succeeds(command):
    command.communicate()
    return command.returncode == 0


def restart():
    """Kills the node right after puts, so that it has a log to replay. Its files stay in the page cache."""
    with Cluster(ranges=8) as cluster:
        fill(cluster)
        header("GiB of the killed node", "ready after, s (target < 5)", "has served a put as a leader after, s")
        range_id = cluster.run("range", "show", "probe")["id"]
        for _ in range(FEW_ROUNDS):
            node = cluster.nodes()[0]
            measure(cluster, PUTS)
            os.kill(node["pid"], signal.SIGKILL)
            time.sleep(3)
            size, started = data_gib(node), time.monotonic()
            cluster.up()
            ready = time.monotonic()
            wait_until(lambda: succeeds(cluster.start("range", "transfer-leader", range_id, "--to", node["id"])), 60)
            cluster.run("put", "probe", "value")
            row(f"{size:.1f}", f"{ready - started:.1f}", f"{time.monotonic() - started:.1f}")


def failover():
    """The longest put is one that waited for the last of the new leaders."""
    header("round", "leaders on the killed node", "longest put, ms (target < 2,000)", "errors")
    for number in range(1, ROUNDS + 1):
        with Cluster(ranges=8) as cluster:
            load = cluster.start("bench", "put", "--clients", 64, "--warm-up", 2, "--seconds", 5, "--timeout", "30s")
            time.sleep(3)
            leaders, pid = max((metric(node, "isotherm_leaders"), node["pid"]) for node in cluster.nodes())
            os.kill(pid, signal.SIGKILL)
            puts = result(load)
            row(number, int(leaders), ms(puts, "max"), puts["errors"])


def syncs():
    """Puts of one client cannot share the syncs that they wait for, and none can be faster than a delayed sync."""
    columns = ["puts by one client", "syncs of each node", "per put (target ≥ 2)", "fastest put, ms (target ≥ delay)"]
    header("delay of each sync, ms", *columns)
    for delay_ms in [0, SYNC_DELAY_MS]:
        cluster = Cluster()
        cluster.env["ISOTHERM_LOG_SYNC_DELAY"] = f"{delay_ms}ms"
        with cluster:
            before = [metric(node, SYNCS) for node in cluster.nodes()]
            puts = measure(cluster, ["put", "--clients", 1])
            counts = [metric(node, SYNCS) - count for node, count in zip(cluster.nodes(), before)]
        # Further syncs of one node do not make a quorum.
        per_put = sum(min(count, puts["ops"]) for count in counts) / puts["ops"]
        fastest_ms = puts["percentiles_us"][0][1] / 1000
        row(delay_ms, puts["ops"], listed(counts), f"{per_put:.2f}", f"{fastest_ms:.1f}")
        assert per_put >= 2 and fastest_ms >= delay_ms, "puts were acknowledged without a sync on a quorum"


def context_switches(node):
    """How often the threads of a node have waited, and so were woken."""
    count = 0
    for status in Path(f"/proc/{node['pid']}/task").glob("*/status"):
        with suppress(OSError):
            count += int(status.read_text().partition("\nvoluntary_ctxt_switches:")[2].split()[0])
    return count


def messages():
    """A message between two nodes carries the frames of many groups."""

    def counters():
        links = [sum(metric(node, f"isotherm_link_{name}_total") for node in nodes) for name in ["frames", "messages"]]
        return [*links, sum(metric(node, SYNCS) for node in nodes), sum(map(context_switches, nodes))]

    header("clients", "per entry, in all nodes: writes", "frames", "messages", "syncs", "wake-ups of threads")
    with Cluster(ranges=8) as cluster:
        nodes = cluster.nodes()
        for clients in [1, 64, 256, 1024]:
            before = counters()
            load = measure(cluster, ["put", "--clients", clients])
            counts = [load["ops"], *(new - old for old, new in zip(before, counters()))]
            row(clients, *(f"{count / load['entries']:.1f}" for count in counts))


PARTS = {
    "messages": messages,
    "syncs": syncs,
    "failover": failover,
    "increments": increments,
    "values": values,
    "cpu": cpu,
    "ranges": ranges,
    "aggregates": aggregates,
    "import": imports,
    "keys": keys,
    "restart": restart,
    "steady": steady,
}


def main():
    names, failed = sys.argv[1:] or list(PARTS), []
    if not set(names) <= set(PARTS):
        sys.exit(f"{__doc__}\nParts: {' '.join(PARTS)}")
    # Stops the clusters, which are detached.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for name in names:
        try:
            PARTS[name]()
        except Exception:
            traceback.print_exc()
            failed.append(name)
    if failed:
        sys.exit(f"failed: {' '.join(failed)}")


if __name__ == "__main__":
    main()
