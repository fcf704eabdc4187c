#!/usr/bin/env python3
"""Compares puts by 256 clients with and without TLS, in alternated rounds. Usage: BIN=isotherm bench-tls.py"""

import os
from statistics import median

from bench_cluster import PORT, Cluster, header, row

SECONDS = int(os.environ.get("BENCH_SECONDS", 5))
ROUNDS = 5


def puts_per_s(cluster):
    return int(cluster.run("bench", "put", "--presplit", 8, "--clients", 256, "--seconds", SECONDS)["ops_per_s"])


with Cluster() as plain, Cluster("--secure", port=PORT + 50) as secure:
    header("round", "puts/s without TLS", "with TLS", "ratio")
    ratios = []
    for number in range(1, ROUNDS + 1):
        without, with_tls = puts_per_s(plain), puts_per_s(secure)
        ratios.append(with_tls / without)
        row(number, without, with_tls, f"{ratios[-1]:.2f}")
    row("median", "", "", f"{median(ratios):.2f}")
