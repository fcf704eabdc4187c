"""Where the CPU time of a put goes.

Microseconds per put, sampled by `perf`. The part follows from the thread and the function of a sample, so time in general
functions, such as copying memory, is not that of their callers.
"""

import re
import shutil
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import REPLICAS, Cluster
from harness.process import output, require
from harness.results import Figures
from harness.run import Run, Variant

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

# The first pattern that matches wins.
THREADS = [("rocksdb:low", "compaction"), ("rocksdb:high", "flush"), ("log-writer", "log")]
FUNCTIONS = [
    (r"rocksdb::.*(Get|MayMatch)", "RocksDB, reads"),
    (r"rocksdb::.*(Insert|Splice|WriteBatch|WriteImpl|MemTable::Add)", "RocksDB, writes"),
    (r"rocksdb::", "RocksDB, other"),
    (r"isotherm_(node|meta)::oracle", "timestamp"),
    (r"isotherm_storage::log", "log"),
    (r"isotherm_rangestore::replica::proposer", "proposer"),
    (r"isotherm_(rangestore|rangestate|storage|index)", "range store"),
    (r"openraft|isotherm_raft::|base2histogram", "consensus"),
    (r"h2::|hyper|tonic|prost|http::|tower", "gRPC"),
    (r"isotherm_(transport|raft_transport|net|proto|codec)", "messages between nodes"),
    (r"isotherm_(client|gateway|node|meta)", "requests"),
    (r"tokio|futures|mio::", "tasks"),
    (r"memmove|memcpy|memset|memcmp|malloc|free|_rjem|arena|alloc", "memory"),
]


def part(thread: str, function: str, module: str) -> str:
    if "kernel" in module:
        return "kernel"
    for prefix, name in THREADS:
        if thread.startswith(prefix):
            return name
    return next((name for pattern, name in FUNCTIONS if re.search(pattern, function)), "other")


def sample(cluster: Cluster, seconds: int, *args: object) -> Figures:
    load = loads.start(cluster, *args, "--warm-up", 1, *loads.UNTIL_INTERRUPTED)
    roles = {node["pid"]: role for role in ("nodes", "meta") for node in cluster.nodes(role)} | {load.pid: "client"}
    data = cluster.dir / "perf.data"
    time.sleep(1)
    appends, started = cluster.metric(loads.APPENDS), time.monotonic()
    pids = ",".join(map(str, roles))
    output(
        "perf", "record", "-B", "-N", "-p", pids, "-e", "cpu-clock", "-F", SAMPLES_PER_S, "-o", data, "sleep", seconds
    )
    entries_per_s = (cluster.metric(loads.APPENDS) - appends) / REPLICAS / (time.monotonic() - started)
    rate = loads.interrupt(load)["ops_per_s"]
    # Parts without a sample count as zero in the median.
    parts = ["all", "kernel", *(name for _, name in THREADS + FUNCTIONS), "other"]
    costs = dict.fromkeys([*(f"nodes: {name}" for name in parts), "meta: all", "client: all"], 0.0)
    for line in output("perf", "script", "-i", data, "-F", "comm,pid,ip,sym,dso").splitlines():
        # log-writer  4711  7f10aa isotherm_storage::log::append (/usr/bin/isotherm)
        found = re.match(r"\s*(.+?)\s+(\d+)\s+[0-9a-f]+ (.*) \((.*)\)$", line)
        if found and (role := roles.get(int(found[2]))):
            for name in costs.keys() & {f"{role}: all", f"{role}: {part(found[1], found[3], found[4])}"}:
                costs[name] += 1e6 / SAMPLES_PER_S / seconds / rate
    require(costs["nodes: all"], "perf recorded no sample of the nodes")
    return costs | {"puts/s": rate, "puts per entry": rate / entries_per_s}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    require(shutil.which("perf"), "perf is not installed (Debian's package linux-perf)")
    wanted = run.counts("BENCH_RANGES", "8 64 512")
    require(set(wanted) <= {ranges for ranges, _ in LOADS.values()}, "BENCH_RANGES takes some of 8, 64 and 512")
    clusters = {ranges: run.cluster(binary, ranges=ranges) for ranges in wanted}
    for name, (ranges, args) in LOADS.items():
        if ranges in clusters:
            yield Variant(name, partial(sample, clusters[ranges], run.seconds(), *args))


def measure(run: Run) -> None:
    run.alternate(variants)
