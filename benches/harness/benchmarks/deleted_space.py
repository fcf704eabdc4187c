"""The disk space of a node two minutes after 400 MB are deleted, above that of a new node.

The values do not compress, `history.retention` is 1 s, and nothing is written afterwards.
The figures are those of the largest of three nodes. They count its whole directory, including the Raft log, and so
can exceed the size of the rows.
"""

import base64
import random
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import rows
from harness.results import Figures
from harness.run import Run, Variant


def turn(run: Run, binary: Path, value_bytes: int) -> Figures:
    count, rng = run.count("BENCH_MB", 400) * 1_000_000 // value_bytes, random.Random(7)
    with run.new_cluster(binary) as cluster:
        cluster.run("config", "set", "history.retention", "1s")
        new, path = cluster.disk_mb(), cluster.dir / "rows.tsv"
        with path.open("w") as file:
            for n in range(count):
                value = base64.b64encode(rng.randbytes(value_bytes))[:value_bytes].decode()
                file.write(f"{rows.LETTERS[n % len(rows.LETTERS)]}/{n}\t{value}\n")
        cluster.run("import", path, "--timeout", "60s")
        path.unlink()
        rows.check_count(cluster, count)
        written = cluster.disk_mb()
        cluster.run("delete", "--all", "--yes", "--timeout", "60s")
        time.sleep(run.seconds(120))
        left = cluster.disk_mb()
        rows.check_count(cluster, 0)
    return {"MB after the delete": left - new, "MB before it": written - new, "MB of a new node": new}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for size in run.counts("BENCH_VALUE_SIZES", "1000 10000"):
        yield Variant(f"values of {size:,} bytes", partial(turn, run, binary, size))


def measure(run: Run) -> None:
    run.alternate(variants, rounds=1)
