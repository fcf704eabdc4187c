"""Totals by a scan and from an index.

One client asks for `count,sum,min,max` of decimals in 64 ranges, without writers; all files are in memory. PostgreSQL, if
installed, is one server without replicas, with its default parallel workers. Ratios are of times: lower is faster.
"""

import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from statistics import median

from harness import chart, peers, rows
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
    lines: dict[str, list[tuple[float, float]]] = {}
    for series in run.series:
        if series.build == CURRENT and (match := re.fullmatch(r"([\d,]+) rows, (\w+)", series.variant)):
            lines.setdefault(match[2], []).append((int(match[1].replace(",", "")), median(series.values())))
    svg = chart.draw("Total over all rows, p50", "rows", "ms", lines)
    Path(run.env.get("OUT") or "totals.svg").write_text("\n".join(svg) + "\n", encoding="utf-8")
