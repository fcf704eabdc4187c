"""1,000 puts per second beside an import of 4 KiB values.

Each round measures the puts alone and then beside the import, in a new cluster. The import alone gets another one. The
import has no flags. Its keys are unsorted and go to all eight ranges, unless a variant calls them ascending: then they go
to one. The puts go to all ranges, and their latency counts from the scheduled start.
"""

import base64
import os
import random
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads, rows
from harness.cluster import Cluster
from harness.process import require
from harness.results import Figures
from harness.run import Run, Variant

VALUE_BYTES, PUTS_PER_S, WARM_UP_S = 4096, 1000, 1
# Syncs are slow for some seconds after the last cluster was deleted, which would raise the base and flatter the ratio.
SETTLE_S = 6


def generate(folder: Path, count: int, order: str) -> Path:
    path, rng = folder / "rows.tsv", random.Random(7)
    with path.open("w") as file:
        for n in range(count):
            value = base64.b64encode(rng.randbytes(VALUE_BYTES * 3 // 4)).decode()
            prefix = "row/" if order == "ascending" else "".join(rng.choices(rows.LETTERS, k=4))
            file.write(f"{prefix}{n:08}\t{value}\n")
    return path


def import_mb_per_s(cluster: Cluster, path: Path, count: int) -> float:
    imported = cluster.run("import", path, "--timeout", "60s")
    require(imported["rows"] == count, f"{imported['rows']} rows were imported instead of {count}")
    return float(imported["rows_per_s"]) * VALUE_BYTES / 1e6


def turn(run: Run, binary: Path, path: Path, count: int) -> Figures:
    os.sync()
    with run.new_cluster(binary) as cluster:
        loads.bench(cluster, SETTLE_S, *loads.paced(PUTS_PER_S))
        alone = loads.bench(cluster, run.seconds(), *loads.paced(PUTS_PER_S))
        puts = loads.start(cluster, *loads.paced(PUTS_PER_S), *loads.UNTIL_INTERRUPTED)
        time.sleep(WARM_UP_S)
        rate = import_mb_per_s(cluster, path, count)
        beside = loads.interrupt(puts)
    figures: Figures = {
        "p99 of puts, ms": loads.ms(beside, "p99"),
        "p99 alone, ms": loads.ms(alone, "p99"),
        "ratio of the p99": loads.ms(beside, "p99") / loads.ms(alone, "p99"),
        "puts/s": beside["ops_per_s"],
        "import, MB/s": rate,
    }
    if run.text("BENCH_ONLY_BESIDE", ""):
        return figures
    os.sync()
    with run.new_cluster(binary) as cluster:
        rate_alone = import_mb_per_s(cluster, path, count)
        rows.check_count(cluster, count)
    return figures | {"import alone, MB/s": rate_alone, "share of its rate alone": rate / rate_alone}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    count = run.count("BENCH_ROWS", 75_000)
    for order in run.choices("BENCH_PARTS", ("ascending", "unsorted")):
        path = generate(run.folder(), count, order)
        yield Variant(f"{count:,} rows, {order}", partial(turn, run, binary, path, count))


def measure(run: Run) -> None:
    run.alternate(variants)
