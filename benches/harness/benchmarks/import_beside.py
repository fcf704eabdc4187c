"""1,000 puts per second beside an import of 4 KiB values.

Each round measures the import alone in one new cluster, then the puts alone and both together in another. The import has
no flags, and its unsorted keys go to all eight ranges. Latency counts from the scheduled start of a put.
"""

import base64
import os
import random
import time
from collections.abc import Iterator
from pathlib import Path

from harness import loads, rows
from harness.cluster import Cluster
from harness.process import require
from harness.results import Figures
from harness.run import Run, Variant

VALUE_BYTES, PUTS_PER_S, WARM_UP_S = 4096, 1000, 1


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    count, path, rng = run.count("BENCH_ROWS", 75_000), run.folder() / "rows.tsv", random.Random(7)
    with path.open("w") as file:
        for n in range(count):
            value = base64.b64encode(rng.randbytes(VALUE_BYTES * 3 // 4)).decode()
            file.write(f"{''.join(rng.choices(rows.LETTERS, k=4))}{n:08}\t{value}\n")
    os.sync()

    def import_mb_per_s(cluster: Cluster) -> float:
        imported = cluster.run("import", path, "--timeout", "60s")
        require(imported["rows"] == count, f"{imported['rows']} rows were imported instead of {count}")
        return float(imported["rows_per_s"]) * VALUE_BYTES / 1e6

    def turn() -> Figures:
        with run.new_cluster(binary) as cluster:
            rate_alone = import_mb_per_s(cluster)
            rows.check_count(cluster, count)
        os.sync()
        with run.new_cluster(binary) as cluster:
            alone = loads.bench(cluster, run.seconds(), *loads.paced(PUTS_PER_S))
            puts = loads.start(cluster, *loads.paced(PUTS_PER_S), *loads.UNTIL_INTERRUPTED)
            time.sleep(WARM_UP_S)
            rate = import_mb_per_s(cluster)
            beside = loads.interrupt(puts)
        return {
            "p99 of puts, ms": loads.ms(beside, "p99"),
            "p99 alone, ms": loads.ms(alone, "p99"),
            "puts/s": beside["ops_per_s"],
            "import, MB/s": rate,
            "import alone, MB/s": rate_alone,
            "share of its rate alone": rate / rate_alone,
        }

    yield Variant(f"{count:,} rows", turn)


def measure(run: Run) -> None:
    run.alternate(variants)
