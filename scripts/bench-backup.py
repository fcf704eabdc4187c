#!/usr/bin/env python3
"""Measures import, backup and restore of random values of 4 KiB, and the latency of writers during the backup.

Usage: BIN=isotherm [BENCH_MB=1000] bench-backup.py
"""

import base64
import os
import tempfile
import time
from pathlib import Path

from bench_cluster import Cluster, header, interrupt, ms, row

MB = int(os.environ.get("BENCH_MB", 1000))
VALUE_BYTES = 4096
WRITES_PER_S = 2000


def timed(cluster, *command):
    """Seconds that a command takes, and its MB/s."""
    started = time.monotonic()
    cluster.run(*command)
    seconds = time.monotonic() - started
    return round(seconds, 1), round(MB / seconds, 1)


def start_writers(cluster):
    return cluster.start("bench", "put", "--rate", WRITES_PER_S, "--accept-delays", "--clients", 256, "--seconds", 3600)


with tempfile.TemporaryDirectory(prefix="isotherm-bench.") as work:
    rows, backup = Path(work, "rows.tsv"), Path(work, "backup")
    with rows.open("wb") as file:
        for n in range(MB * 10**6 // VALUE_BYTES):
            file.write(b"row/%08d\t%s\n" % (n, base64.b64encode(os.urandom(VALUE_BYTES * 3 // 4))))
    header(f"{MB:,} MB", "seconds", "MB/s", f"p99 of {WRITES_PER_S:,} puts/s, ms")
    with Cluster() as source:
        row("import", *timed(source, "import", rows, "--presplit", 16), "")
        rows.unlink()
        # The compactions that follow the import are not part of the measurement.
        time.sleep(10)
        writers = start_writers(source)
        row("backup", *timed(source, "backup", "create", backup, "--prefix", "row/"), ms(interrupt(writers), "p99"))
        writers = start_writers(source)
        time.sleep(10)
        row("writers alone", "", "", ms(interrupt(writers), "p99"))
    with Cluster() as target:
        row("restore, with its checks", *timed(target, "restore", backup), "")
