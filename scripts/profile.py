#!/usr/bin/env python3
"""Prints where the CPU time of a put goes: a column for each load, by process and part of the code.

Starts three nodes, a member of the meta service and the load on this machine, and samples all of them with `perf`
(Debian's package linux-perf). The parts follow from the thread and the function of each sample, so that time in general
functions, such as copying memory, is not that of their callers.

Usage: BIN=isotherm [OUT=RESULTS.md] profile.py [LOAD...]
"""

import collections
import os
import re
import shutil
import subprocess
import sys
import time
from statistics import mean

from bench_cluster import Cluster, interrupt, metric

# Ranges of the cluster, and arguments of `bench`.
LOADS = {
    "1 client": (8, ["put", "--clients", 1]),
    "64 clients": (8, ["put", "--clients", 64]),
    "256 clients": (8, ["put", "--clients", 256]),
    "1,024 clients": (8, ["put", "--clients", 1024]),
    "1 KiB": (8, ["put", "--clients", 256, "--value-size", 1024]),
    "64 ranges": (64, ["put", "--clients", 256]),
    "512 ranges": (512, ["put", "--clients", 256]),
    "increments": (8, ["incr", "--clients", 256, "--keys", 1]),
}
SAMPLES_PER_S = 499
WARM_UP_S, SAMPLED_S = 3, 6

# The first pattern that matches wins.
THREADS = [("rocksdb:low", "compaction"), ("rocksdb:high", "flush"), ("log-writer", "log")]
FUNCTIONS = [
    (r"rocksdb::.*(Get|MayMatch)", "RocksDB, reads"),
    (r"rocksdb::.*(Insert|Splice|WriteBatch|WriteImpl|MemTable::Add)", "RocksDB, writes"),
    (r"rocksdb::", "RocksDB, other"),
    (r"isotherm_(node|meta)::oracle", "timestamp"),
    (r"isotherm_storage::log", "log"),
    (r"isotherm_rangestore::replica::proposer", "proposer"),
    (r"isotherm_(rangestate|rangestore|storage|index)", "range store"),
    (r"openraft|isotherm_raft::|base2histogram", "consensus"),
    (r"h2::|hyper|tonic|prost|http::|tower", "gRPC"),
    (r"isotherm_(transport|raft_transport|net|proto|codec)", "messages between nodes"),
    (r"isotherm_(client|node|meta)", "requests"),
    (r"tokio|futures|mio::", "tasks"),
    (r"memmove|memcpy|memset|memcmp|malloc|free|_rjem|arena|alloc", "memory"),
]

# Microseconds per put with 256 clients. Commit 6ef47fd took 117 in the nodes: the target is 2.5 times less. The meta
# service and the client should take no more than they did then.
TARGETS = {"nodes": 47, "meta": 8, "client": 13}


def part(thread, function, module):
    if "kernel" in module:
        return "kernel"
    for prefix, name in THREADS:
        if thread.startswith(prefix):
            return name
    return next((name for pattern, name in FUNCTIONS if re.search(pattern, function)), "other")


def appends(cluster):
    """Number of log appends on all nodes so far."""
    return sum(metric(node, "isotherm_log_appends_total") for node in cluster.nodes())


def sample(cluster, client):
    """Samples a cluster and the process of its load. Returns appends per second, and cores by role and part."""
    roles = {node["pid"]: role for role in ["nodes", "meta"] for node in cluster.nodes(role)} | {client.pid: "client"}
    data = cluster.dir / "perf.data"
    before, started = appends(cluster), time.monotonic()
    record = ["perf", "record", "-a", "-e", "cpu-clock", "-F", str(SAMPLES_PER_S), "-o", data]
    subprocess.run([*record, "sleep", str(SAMPLED_S)], check=True, capture_output=True)
    appended = (appends(cluster) - before) / (time.monotonic() - started)
    script = ["perf", "script", "-i", data, "-F", "comm,pid,ip,sym,dso"]
    lines = subprocess.run(script, check=True, capture_output=True, text=True).stdout.splitlines()
    samples = collections.Counter()
    for line in lines:
        # log-writer  4711  7f10aa isotherm_storage::log::append (/usr/bin/isotherm)
        found = re.match(r"\s*(.+?)\s+(\d+)\s+[0-9a-f]+ (.*) \((.*)\)$", line)
        role = found and roles.get(int(found[2]))
        if role:
            samples[role, part(found[1], found[3], found[4])] += 1
    return appended, {key: count / SAMPLES_PER_S / SAMPLED_S for key, count in samples.items()}


def profile(ranges, arguments):
    """Samples one load on a new cluster. Returns its rate, appends per second, and microseconds per put by role and part."""
    with Cluster(ranges=ranges) as cluster:
        load = cluster.start("bench", *arguments, "--warm-up", WARM_UP_S, "--seconds", 3600)
        time.sleep(WARM_UP_S)
        appended, cores = sample(cluster, load)
        # The load has also run while `perf` wrote its results.
        rate = mean(interrupt(load)["timeline"][:SAMPLED_S])
    return rate, appended, {key: used * 1e6 / rate for key, used in cores.items()}


def report(names, results):
    """The lines of the report, in Markdown."""

    def line(role, name, cells, target=""):
        return f"| {role} | {name} | {' | '.join(cells)} | {target} |"

    def times(keys):
        for rate, appended, costs in results:
            per_put = sum(costs.get(key, 0) for key in keys)
            yield f"{per_put:.1f} ({per_put * rate * 3 / appended:.0f})"

    yield "# CPU time of a put\n"
    yield f"Written by `make profile` on {time.strftime('%Y-%m-%d')}, on {os.cpu_count()} cores."
    yield "Microseconds per put (and per log entry), over all processes with a role."
    yield "Unless a column says otherwise, 256 clients put values of 128 B to 8 ranges.\n"
    yield line("process", "part", names, "target per put, 256 clients")
    yield "|---" * (len(names) + 3) + "|"
    keys = {key for _, _, costs in results for key in costs}
    weight = lambda key: -max(costs.get(key, 0) for _, _, costs in results)
    for role, target in TARGETS.items():
        rows = sorted((key for key in keys if key[0] == role), key=weight)
        yield from (line(*key, times([key])) for key in rows)
        yield line(role, "**all**", times(rows), target)
    yield line("", "puts/s", (f"{rate:.0f}" for rate, _, _ in results))
    yield line("", "puts per entry", (f"{rate * 3 / appended:.1f}" for rate, appended, _ in results))


def main():
    if not shutil.which("perf"):
        sys.exit("perf is not installed (Debian's package linux-perf)")
    names = sys.argv[1:] or list(LOADS)
    if not set(names) <= set(LOADS):
        sys.exit(f"{__doc__}\nLoads: {'; '.join(LOADS)}")
    text = "\n".join(report(names, [profile(*LOADS[name]) for name in names]))
    print(text)
    if os.environ.get("OUT"):
        with open(os.environ["OUT"], "w", encoding="utf-8") as file:
            print(text, file=file)


if __name__ == "__main__":
    main()
