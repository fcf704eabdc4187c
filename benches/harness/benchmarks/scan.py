"""The CPU time of a total by a scan.

Isotherm computes `count,sum,min,max` over 12 ranges. The RocksDB iterator only visits the rows of one node, which is the
lower bound. One etcd member sends all rows to a client, whose CPU time does not count.
"""

import json
from collections.abc import Iterator
from pathlib import Path

from harness import peers, rows
from harness.cluster import Json
from harness.process import output, require, wait_until
from harness.results import CURRENT, Figures
from harness.run import Run, Variant

FIGURE = "rows per CPU second of the servers"


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster, data = rows.filled(run, binary, run.count("BENCH_ROWS", 1_000_000), 12)

    def total() -> Figures:
        before = cluster.cpu_seconds()
        load = rows.totals(cluster, run.seconds(2), "--no-index", *rows.ALL)
        return {FIGURE: load["ops"] * data.count / (cluster.cpu_seconds() - before)}

    def iterate() -> Json:
        return dict(json.loads(output(run.tool("rocksdb-scan"), Path(cluster.nodes()[0]["data_dir"], "data"), 2)))

    for tool in ("rocksdb-scan", "etcd-sum"):
        require(run.tool(tool).exists(), f"{run.tool(tool)} is missing: `make bench` builds it")
    run.wait_for_idle(30)
    wait_until("all rows are flushed", lambda: iterate()["rows"] >= data.count, 120)
    yield Variant("Isotherm", total)
    yield Variant("RocksDB iterator", lambda: {FIGURE: iterate()["rows_per_s"]}, "Isotherm")
    if binary is run.binaries[CURRENT] and peers.available(run, "etcd"):
        read = peers.etcd(run, data)
        yield Variant("etcd", lambda: {FIGURE: read()}, "Isotherm")


def measure(run: Run) -> None:
    run.alternate(variants)
