"""Rows with decimal numbers, their indexes, and checks of their totals."""

import random
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from harness import loads
from harness.cluster import REPLICAS, Cluster, Json
from harness.process import require, wait_until
from harness.results import Figures
from harness.run import Run

FUNCTIONS = ("--fn", "count,sum,min,max")
ALL = ("--prefix", "row/")
CHUNK_ROWS = 1000
LETTERS = [chr(letter) for letter in range(0x21, 0x7F) if chr(letter) not in '\\"']


@dataclass
class Rows:
    path: Path
    count: int
    total: Decimal

    def check(self, count: object, total: object) -> None:
        is_right = int(str(count)) == self.count and Decimal(str(total)) == self.total
        require(is_right, f"wrong total: {total} of {count} rows instead of {self.total} of {self.count}")


def sizes(run: Run) -> list[int]:
    return sorted(run.counts("BENCH_SIZES", "10000 1000000 5000000"))


def generate(folder: Path, count: int) -> Rows:
    """Writes rows whose keys are spread as `bench` spreads its keys. Each range has rows of all 1,000 groups."""
    path, rng, total = folder / "rows.tsv", random.Random(7), 0
    with path.open("w") as file:
        for n in range(count):
            hundredths = int(rng.random() * 10_000_000) - 500_000
            total += hundredths
            file.write(f"row/{LETTERS[n * len(LETTERS) // count]}{n:08} {n % 1000}\t{hundredths / 100:.2f}\n")
    return Rows(path, count, Decimal(total) / 100)


def filled(run: Run, binary: Path, count: int, ranges: int = 64) -> tuple[Cluster, Rows]:
    cluster = run.cluster(binary, ranges=1)
    rows = generate(cluster.dir, count)
    cluster.run("import", rows.path, "--presplit", ranges, "--timeout", "60s")
    total = aggregate(cluster, *ALL)
    rows.check(total["count"], total["sum"])
    return cluster, rows


def aggregate(cluster: Cluster, *query: object) -> Json:
    return dict(cluster.run("aggregate", "--number-strings", "--timeout", "60s", *FUNCTIONS, *query))


def check_count(cluster: Cluster, expected: int, *span: object) -> None:
    count = cluster.run("aggregate", "--fn", "count", "--timeout", "60s", *span)["count"]
    require(count == expected, f"wrong total: {count} rows instead of {expected}")


def wait_for_indexes(cluster: Cluster, count: int, replicas: int = REPLICAS) -> None:
    """Waits until every replica with rows has `count` indexes."""
    expected = aggregate(cluster, *ALL)["ranges"] * replicas * count
    wait_until("the indexes are ready", lambda: cluster.metric("isotherm_indexes", "ready") == expected)


def index(cluster: Cluster, name: str, *query: object) -> None:
    cluster.run("index", "create", name, *ALL, *FUNCTIONS, *query)
    wait_for_indexes(cluster, len(cluster.run("index", "list")))


def check_index(cluster: Cluster, *query: object) -> int:
    """Fails unless index and scan agree. Returns the number of rows that were read beside the index."""
    indexed = aggregate(cluster, "--explain", *query)
    scanned = aggregate(cluster, "--no-index", "--at", indexed["at"], *query)
    require(indexed["groups"] == scanned["groups"], "wrong total: the index and the scan differ")
    return sum(part["rows_read"] for part in indexed["parts"])


def totals(cluster: Cluster, seconds: int, *query: object) -> Json:
    return loads.bench(cluster, seconds, "aggregate", "--clients", 1, "--no-load", *FUNCTIONS, *query)


def by_scan(cluster: Cluster, seconds: int, *query: object) -> Figures:
    return {"p50, ms": loads.ms(totals(cluster, seconds, "--no-index", *query), "p50")}


def by_index(cluster: Cluster, seconds: int, *query: object) -> Figures:
    load = totals(cluster, seconds, *query)
    latencies = {"p50, ms": loads.ms(load, "p50"), "p99, ms": loads.ms(load, "p99")}
    return latencies | {"rows read beside the index": check_index(cluster, *query)}


def record_letter(n: int, count: int) -> str:
    """The letter that precedes the number `n` in the keys of `records`."""
    return LETTERS[(n - n % CHUNK_ROWS) * len(LETTERS) // count]


def records(path: Path, count: int, prefix: str = "row/") -> Rows:
    """Writes JSON records of about 100 bytes, spread as `bench` spreads its keys. The total is the sum of `amount`."""
    total = 0
    with path.open("w") as file:
        for begin in range(0, count, CHUNK_ROWS):
            letter = record_letter(begin, count)
            mixed = [(n, n * 0x9E3779B97F4A7C15 % (1 << 64)) for n in range(begin, min(begin + CHUNK_ROWS, count))]
            total += sum(bits % 100_000 for _, bits in mixed)
            file.writelines(
                f'{prefix}{letter}{n:09}\t{{"id":{n},"customer":"c{bits % 999_983}","amount":{bits % 100_000},'
                f'"status":"shipped","ref":"{bits:x}"}}\n'
                for n, bits in mixed
            )
    return Rows(path, count, Decimal(total))
