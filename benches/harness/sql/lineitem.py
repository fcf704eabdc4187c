"""The table `lineitem` of TPC-H, as a CSV file and as records."""

import csv
import json
import random
import sys
import time
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from harness.cluster import Cluster
from harness.process import ROOT, Failed, Skipped, output
from harness.run import Run

PREFIX, KEY = "lineitem/", "{l_orderkey}/{l_linenumber}"
ROWS_PER_SCALE = 6_000_000
NUMBERS = {
    **dict.fromkeys(["l_orderkey", "l_partkey", "l_suppkey", "l_linenumber"], "integer"),
    **dict.fromkeys(["l_quantity", "l_extendedprice", "l_discount", "l_tax"], "decimal(15, 2)"),
}
COLUMNS = {
    **NUMBERS,
    **dict.fromkeys(["l_returnflag", "l_linestatus"], "text"),
    **dict.fromkeys(["l_shipdate", "l_commitdate", "l_receiptdate"], "date"),
    **dict.fromkeys(["l_shipinstruct", "l_shipmode", "l_comment"], "text"),
}
DEFINITION = ", ".join(f"{name} {kind} not null" for name, kind in COLUMNS.items())


@cache
def tools() -> Path:
    """The folder with `tpchgen-cli`, and a `python` that has DuckDB."""
    script = ROOT / "scripts/deps.sh"
    try:
        output(script, "sql-tools")
    except Failed as error:
        raise Skipped(f"DuckDB and tpchgen-cli could not be installed: {error}") from error
    return Path(output(script, "--dir", "sql-tools").strip()) / "python/bin"


@dataclass
class Lineitem:
    path: Path
    scale: float
    count: int

    def import_into(self, cluster: Cluster) -> None:
        started = time.monotonic()
        cluster.run("import", self.path, "--record", "--prefix", PREFIX, "--key-template", KEY, "--timeout", "300s")
        print(f"imported {self.count:,} rows in {time.monotonic() - started:.0f} s", file=sys.stderr)

    def update(self, cluster: Cluster, count: int) -> None:
        """Changes the end of `l_comment`, the last field, in `count` scattered rows."""
        path = self.path.with_name("updates.tsv")
        path.write_text("".join(f'{PREFIX}{key}\t{row[:-9]}updated"}}\n' for key, row in sorted(self.sample(count))))
        cluster.run("import", path, "--timeout", "300s")
        path.unlink()

    def sample(self, count: int) -> list[tuple[str, str]]:
        """Keys without the prefix, and records, from all over the table and in random order."""
        rng = random.Random(7)
        chosen = set(rng.sample(range(1, self.count + 1), min(count, self.count)))
        with self.path.open() as file:
            lines = [line for number, line in enumerate(file) if number in chosen]
        rng.shuffle(lines)
        return [(KEY.format_map(row), record(row)) for row in csv.DictReader(lines, list(COLUMNS))]


def record(row: dict[str, str]) -> str:
    """The JSON that `import --record` stores for a row."""
    fields = (f'"{name}":{cell if name in NUMBERS else json.dumps(cell)}' for name, cell in row.items())
    return "{" + ",".join(fields) + "}"


def generate(run: Run, scale: float) -> Lineitem:
    path = run.folder() / "lineitem.csv"
    output(tools() / "tpchgen-cli", "csv", "--scale-factor", scale, "--tables", "lineitem", "--output-dir", path.parent)
    with path.open("rb") as file:
        return Lineitem(path, scale, sum(1 for _ in file) - 1)
