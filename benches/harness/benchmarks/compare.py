"""The same loads on Isotherm, etcd and other systems.

One load generator drives all systems. Each has 1,000,000 rows, of which gets and puts use 100,000. "Isotherm" is the Rust
client, which sends batches to the leaders. "Isotherm, unary" is one `isotherm.v1` call per operation, over the same
connections as for etcd, and is the like-for-like figure. The description of each system says how it
confirms its reads. A single gRPC client uses another server in each round.

Isotherm has its default settings, unless a variant names its ranges.
The sums run first and without writers, and come from cached columns.
`merging` measures puts without earlier sums, and `totals` measures scans.

The CPU time of each process is read in whole clock ticks. PostgreSQL has one process per client, so its CPU time is
unreliable with many clients, and can be far too low.
"""

import json
import os
from pathlib import Path

from harness import peers
from harness.cluster import Json
from harness.process import COMMAND_MAX_S, Skipped, background, require
from harness.results import BASELINE, CURRENT, Series
from harness.run import Run


def series(row: Json) -> Series:
    """Converts a row of the file that the load generator writes."""
    load = f"{row['workload']}, {row['clients']:,} client{'s' if row['clients'] > 1 else ''}"
    build = BASELINE if row["system"].startswith("baseline") else CURRENT
    rounds = [
        {
            "operations/s": round(measured["ops_per_s"], 4),
            "p50, ms": measured["p50_us"] / 1000,
            "p99, ms": measured["p99_us"] / 1000,
            "CPU of the servers, µs per operation": round(1e6 / measured["ops_per_server_cpu_s"], 4),
        }
        | ({"ranges afterwards": measured["ranges"]} if measured.get("ranges") else {})
        for measured in row["rounds"]
    ]
    return Series(f"{load}: {row['system'].replace('baseline', 'Isotherm')}", build, f"{load}: etcd", rounds)


def measure(run: Run) -> None:
    tool, out = run.tool("compare"), Path(run.env.get("OUT") or "compare.json")
    require(tool.exists(), f"{tool} is missing: `make bench` builds it")
    wanted = run.text("PEERS", ",".join(peers.PEERS)).replace(",", " ").split()
    found = [peer for peer in wanted if peers.available(run, peer)]
    if not found:
        raise Skipped("none of PEERS is installed")
    flags = ["--isotherm", run.binaries[CURRENT], "--peers", ",".join(found), "--port", run.count("BENCH_PORT", 27_000)]
    flags += ["--rounds", run.count("BENCH_ROUNDS", 3 if run.text("QUICK", "") else 5), "--seconds", run.seconds()]
    flags += ["--warm-up", run.count("BENCH_WARM_UP", 20)]
    flags += ["--out", out, "--chart", run.env.get("CHART") or "compare.svg"]
    if BASELINE in run.binaries:
        flags += ["--baseline", run.binaries[BASELINE]]
    if workloads := run.text("BENCH_WORKLOADS", ""):
        flags += ["--workloads", workloads]
    unset = [f"--unset={name}" for name in os.environ if name.startswith("ISOTHERM_")]
    with background("env", *unset, tool, *flags, quiet=False) as generator:
        require(generator.wait(COMMAND_MAX_S) == 0, "the load generator failed")
    report = json.loads(out.read_text(encoding="utf-8"))
    require("warm_up" in report, f"{tool} is out of date: `make bench` builds it")
    run.notes += [f"{name}: {promise}" for name, promise in report["systems"] if not name.startswith("baseline")]
    run.notes.append(report["warm_up"])
    run.series += map(series, report["rows"])
