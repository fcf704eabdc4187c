"""The CPU time per row of sums by a scan, as a quick comparison with BASELINE.

One node has all rows, and is restarted after the import. An order is a JSON record of 8 fields and about 140 bytes, and a
row of TPC-H's `lineitem` has 16 fields and about 370 bytes. A baseline without SQL answers the variants of SQL with
`aggregate`. Ratios are of times: lower is faster.
"""

import csv
import random
from collections import defaultdict
from collections.abc import Callable, Iterator
from decimal import Decimal
from functools import partial
from pathlib import Path

from harness import rows
from harness.cluster import Cluster
from harness.process import require
from harness.results import CURRENT, Figures
from harness.rows import Rows
from harness.run import Run, Variant
from harness.sql import isotherm, lineitem
from harness.sql.lineitem import Lineitem

TURN_CPU_S, GROUP_BYTES = 0.3, len("row/A")
SUM = ("aggregate", "--no-index", "--fn", "count,sum", "--number-strings", "--timeout", "60s")


def write_orders(path: Path, count: int) -> Path:
    rng = random.Random(7)
    with path.open("w") as file:
        file.write("order_id,customer,region,item,day,qty,amount,status\n")
        file.writelines(
            f"{1_000_000 + n},c{rng.randrange(100_000):06},region-{n % 8},item-{rng.randrange(1000)},"
            f"2024-{n % 12 + 1:02}-{n % 28 + 1:02},{rng.randrange(1, 20)},{rng.randrange(100_000) / 100:.2f},shipped\n"
            for n in range(count)
        )
    return path


def summed(path: Path, column: str) -> Rows:
    with path.open() as file:
        values = [Decimal(row[column]) for row in csv.DictReader(file)]
    return Rows(path, len(values), sum(values, Decimal(0)))


def group_sums(plain: Rows) -> dict[str, Decimal]:
    sums = defaultdict[str, Decimal](Decimal)
    for line in plain.path.read_text().splitlines():
        sums[line[:GROUP_BYTES]] += Decimal(line.partition("\t")[2])
    return sums


def cost(cluster: Cluster, data: Rows, scan: Callable[[], None]) -> Figures:
    before, read = cluster.cpu_seconds(), 0
    while (used := cluster.cpu_seconds() - before) < TURN_CPU_S or not read:
        scan()
        read += data.count
    return {"CPU of the node, ns per row": used * 1e9 / read}


def by_aggregate(cluster: Cluster, data: Rows, *query: object) -> Figures:
    def scan() -> None:
        total = cluster.run(*SUM, *query)
        data.check(total["count"], total["sum"])

    return cost(cluster, data, scan)


def in_groups(cluster: Cluster, data: Rows, expected: dict[str, Decimal]) -> Figures:
    def scan() -> None:
        groups = cluster.run(*SUM, *rows.ALL, "--group-by", f"prefix:{GROUP_BYTES}")["groups"]
        require({group["key"]: Decimal(group["sum"]) for group in groups} == expected, "wrong totals of groups")

    return cost(cluster, data, scan)


def by_sql(cluster: Cluster, data: Rows, statement: str) -> Figures:
    with isotherm.connect(cluster, "--no-index") as shell:
        return cost(cluster, data, lambda: data.check(*shell.rows(shell.ask(statement))[0]))


def variants(plain: Rows, orders: Path, items: Lineitem, run: Run, binary: Path) -> Iterator[Variant]:
    cluster = run.cluster(binary, "--nodes", 1, "--replicas", 1, ranges=1)
    cluster.run("import", plain.path, "--presplit", 8, "--timeout", "60s")
    cluster.run("import", orders, "--record", "--prefix", "orders/", "--key", "order_id", "--timeout", "60s")
    items.import_into(cluster)
    # A restart flushes the memtables, so that every run reads all rows from files.
    cluster.down()
    cluster.up()
    cluster.run("index", "create", "total", *rows.ALL, *rows.FUNCTIONS)
    rows.wait_for_indexes(cluster, 1, replicas=1)
    for table, path, field in (("orders", orders, "amount"), ("lineitem", items.path, "l_extendedprice")):
        data = summed(path, field)
        aggregate = partial(by_aggregate, cluster, data, "--prefix", f"{table}/", "--value", f"json:{field}")
        sql = partial(by_sql, cluster, data, f"select count(*), sum({field}) from {table}")
        may_use_sql = binary is run.binaries[CURRENT] or isotherm.has_sql(binary)
        yield Variant(f"{table}: aggregate", aggregate)
        yield Variant(f"{table}: SQL", sql if may_use_sql else aggregate, f"{table}: aggregate")
    yield Variant("plain values", partial(by_aggregate, cluster, plain, *rows.ALL))
    yield Variant("plain values, by key prefix", partial(in_groups, cluster, plain, group_sums(plain)))
    yield Variant("plain values, from an index", partial(rows.by_index, cluster, 1, *rows.ALL))


def measure(run: Run) -> None:
    count, folder = run.count("BENCH_ROWS", 200_000), run.folder()
    items = lineitem.generate(run, count / lineitem.ROWS_PER_SCALE)
    run.alternate(partial(variants, rows.generate(folder, count), write_orders(folder / "orders.csv", count), items))
