#!/usr/bin/env python3
"""Prints where the CPU time of a put goes: a table for each number of clients, by process and part of the code.

Starts three nodes, a member of the meta service and the load on this machine, and samples all of them with `perf`
(Debian's package linux-perf). The parts follow from the thread and the function of each sample, so that time in general
functions, such as copying memory, is not that of their callers.

Usage: BIN=isotherm [OUT=RESULTS.md] profile.py [CLIENTS...]
"""

import collections
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request

BIN = os.environ["BIN"]
PORT = int(os.environ.get("BENCH_PORT", 27300))
CLIENTS = [int(clients) for clients in sys.argv[1:]] or [1, 64, 256, 1024]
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
    (r"isotherm_(rangestore|storage|index)", "range store"),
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


def appends():
    """Number of log appends on all nodes so far."""
    total = 0
    for node in range(3):
        address = f"http://127.0.0.1:{PORT + 1010 + node}/metrics"
        text = urllib.request.urlopen(address, timeout=5).read().decode()
        total += int(re.search(r"^isotherm_log_appends_total (\d+)", text, re.M)[1])
    return total


def processes(cluster):
    """The role of each process of the cluster by its id."""
    roles = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/cmdline", encoding="utf-8", errors="replace") as file:
                command = file.read()
        except OSError:
            continue
        if cluster in command and "--data-dir" in command:
            roles[int(pid)] = "nodes" if f"{cluster}/node-" in command else "meta"
    return roles


def profile(folder, clients):
    """Samples one load. Returns its rate, appends per second, and microseconds per put by role and part."""
    seconds = WARM_UP_S + SAMPLED_S + 2
    command = [BIN, "bench", "put", "--clients", str(clients), "--seconds", str(seconds)]
    load = subprocess.Popen(
        [*command, "-o", "json"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
    )
    time.sleep(WARM_UP_S)
    roles = processes(f"{folder}/cluster") | {load.pid: "client"}
    before, data = appends(), f"{folder}/perf.data"
    record = ["perf", "record", "-a", "-e", "cpu-clock", "-F", str(SAMPLES_PER_S), "-o", data]
    subprocess.run([*record, "sleep", str(SAMPLED_S)], check=True, capture_output=True)
    appended = (appends() - before) / SAMPLED_S
    rate = json.loads(load.communicate()[0])["ops_per_s"]
    script = ["perf", "script", "-i", data, "-F", "comm,pid,ip,sym,dso"]
    lines = subprocess.run(script, check=True, capture_output=True, text=True).stdout.splitlines()
    samples = collections.Counter()
    for line in lines:
        # log-writer  4711  7f10aa isotherm_storage::log::append (/usr/bin/isotherm)
        found = re.match(r"\s*(.+?)\s+(\d+)\s+[0-9a-f]+ (.*) \((.*)\)$", line)
        role = found and roles.get(int(found[2]))
        if role:
            samples[role, part(found[1], found[3], found[4])] += 1
    cost = 1e6 / SAMPLES_PER_S / SAMPLED_S / rate
    return rate, appended, {key: count * cost for key, count in samples.items()}


def report(results):
    """The lines of the report, in Markdown."""

    def line(role, name, cells, target=""):
        return f"| {role} | {name} | {' | '.join(cells)} | {target} |"

    def times(keys):
        for rate, appended, costs in results:
            per_put = sum(costs.get(key, 0) for key in keys)
            yield f"{per_put:.1f} ({per_put * rate * 3 / appended:.0f})"

    yield "# CPU time of a put\n"
    yield f"Written by `make profile` on {time.strftime('%Y-%m-%d')}, on {os.cpu_count()} cores."
    yield "Microseconds per put (and per log entry), over all processes with a role.\n"
    yield line("process", "part", (f"{clients} clients" for clients in CLIENTS), "target per put, 256 clients")
    yield "|---" * (len(CLIENTS) + 3) + "|"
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
    with tempfile.TemporaryDirectory(prefix="isotherm-profile.") as folder:
        cluster = ["--dir", f"{folder}/cluster"]
        up = [BIN, "up", "--detach", *cluster, "--base-port", str(PORT), "--nodes", "3", "--ranges", "8"]
        subprocess.run(up, check=True, capture_output=True)
        os.environ["ISOTHERM_META"] = f"127.0.0.1:{PORT}"
        try:
            results = [profile(folder, clients) for clients in CLIENTS]
        finally:
            subprocess.run([BIN, "down", *cluster], check=False, capture_output=True)
    text = "\n".join(report(results))
    print(text)
    if os.environ.get("OUT"):
        with open(os.environ["OUT"], "w", encoding="utf-8") as file:
            print(text, file=file)


main()
