"""Totals by a scan and from an index.

One client asks for `count,sum,min,max` of decimals in 64 ranges, without writers; all files are in memory. PostgreSQL, if
installed, is one server without replicas, with its default parallel workers. Ratios are of times: lower is faster.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import peers, rows
from harness.results import CURRENT
from harness.run import Run, Variant

GROUPS = ("--group-by", "split: :2")


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    seconds, sizes = run.seconds(1), rows.sizes(run)
    for size in sizes:
        cluster, data = rows.filled(run, binary, size)
        rows.index(cluster, "total")
        name = f"{size:,} rows"
        queries: dict[str, tuple[str, ...]] = {name: rows.ALL}
        if size == sizes[-1]:
            rows.index(cluster, "groups", *GROUPS)
            queries[f"{name}, 1 % of them"] = ("--prefix", "row/M")
            queries[f"{name}, 1,000 groups"] = (*rows.ALL, *GROUPS)
        if binary is run.binaries[CURRENT] and peers.available(run, "postgres", install=False):
            yield Variant(f"{name}, PostgreSQL", peers.postgres(run, data))
        for what, query in queries.items():
            yield Variant(f"{what}, scan", partial(rows.by_scan, cluster, seconds, *query), f"{what}, PostgreSQL")
            yield Variant(f"{what}, index", partial(rows.by_index, cluster, seconds, *query))


def measure(run: Run) -> None:
    run.alternate(variants)
