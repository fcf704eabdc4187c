#!/usr/bin/env python3
"""Measures import, backup and restore of random values of 4 KiB, and the latency of writers meanwhile.

Usage: BIN=isotherm [BENCH_MB=1000] bench-backup.py [--gentle [--max-rate MB]]

The flags are for import and restore. Backups are made with and without --gentle in turns.
"""

import base64
import os
import shutil
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from bench_cluster import Cluster, header, interrupt, ms, row, turns, wait_for_idle

MB = int(os.environ.get("BENCH_MB", 1000))
VALUE_BYTES = 4096
WRITES_PER_S = 2000
ROUNDS = 3


def beside_writers(cluster, work):
    """Seconds that `work` takes, and the p99 of writers meanwhile."""
    rate = ["--rate", WRITES_PER_S, "--accept-delays", "--clients", 256, "--timeout", "60s"]
    writers = cluster.start("bench", "put", "--prefix", "w/", *rate, "--warm-up", 1, "--seconds", 3600)
    time.sleep(1)
    started = time.monotonic()
    work()
    return time.monotonic() - started, ms(interrupt(writers), "p99")


def measure(cluster, what, *command):
    seconds, p99 = beside_writers(cluster, lambda: cluster.run(*command))
    row(what, round(seconds, 1), round(MB / seconds, 1), p99)
    return seconds


def alone(cluster, seconds):
    row("writers alone", round(seconds, 1), "", beside_writers(cluster, partial(time.sleep, seconds))[1])


with tempfile.TemporaryDirectory(prefix="isotherm-bench.") as work:
    rows, backup = Path(work, "rows.tsv"), Path(work, "backup")
    with rows.open("wb") as file:
        for n in range(MB * 10**6 // VALUE_BYTES):
            file.write(b"row/%08d\t%s\n" % (n, base64.b64encode(os.urandom(VALUE_BYTES * 3 // 4))))
        os.fsync(file)
    header(f"{MB:,} MB", "seconds", "MB/s", f"p99 of {WRITES_PER_S:,} puts/s, ms")
    with Cluster() as source:
        measure(source, "import", "import", rows, "--presplit", 16, *sys.argv[1:])
        rows.unlink()
        wait_for_idle([source], 60)
        for pace in turns([[], ["--gentle"]], ROUNDS):
            shutil.rmtree(backup, ignore_errors=True)
            os.sync()
            command = ["backup", "create", backup, "--prefix", "row/", *pace]
            alone(source, measure(source, " ".join(["backup", *pace]), *command))
    with Cluster() as target:
        restore_seconds = measure(target, "restore, with its checks", "restore", backup, *sys.argv[1:])
    # The compactions of the writers' own history grow with the age of a cluster, so both must have the same age.
    with Cluster() as control:
        alone(control, restore_seconds)
