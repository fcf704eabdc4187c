"""An import of unsorted rows.

The rows have 112 bytes. Each round has a new cluster without other clients; later compactions do not count.
"""

import base64
import os
import random
from collections.abc import Iterator
from pathlib import Path

from harness import rows
from harness.results import Figures
from harness.run import Run, Variant


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    count, path, rng = run.count("BENCH_ROWS", 3_000_000), run.folder() / "rows.tsv", random.Random(7)
    with path.open("w") as file:
        for n in range(count):
            file.write(
                f"{''.join(rng.choices(rows.LETTERS, k=4))}{n:08}\t{base64.b64encode(rng.randbytes(75)).decode()}\n"
            )
    os.sync()

    def turn() -> Figures:
        with run.new_cluster(binary) as cluster:
            imported = cluster.run("import", path, "--timeout", "60s")
            rows.check_count(cluster, count)
        return {"rows/s": imported["rows_per_s"]}

    yield Variant(f"{count:,} rows", turn)


def measure(run: Run) -> None:
    run.alternate(variants, rounds=3)
