"""Import, backup and restore beside writers.

The rows have random values of 4 KiB, and the backup is on the disk of the nodes. `BENCH_RATE` puts per second run in an
open loop: beside each step, and then alone for as long. Import and restore get `BENCH_FLAGS` and a new cluster, and so do
the puts alone, because their own compactions grow with the age of a cluster.
"""

import base64
import os
import shutil
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from harness import loads, rows
from harness.cluster import Cluster
from harness.results import Figures
from harness.run import Run, Variant

VALUE_BYTES = 4096


def beside_writers(cluster: Cluster, rate: int, work: Callable[[], object]) -> tuple[float, float]:
    """Seconds that `work` takes, and the p99 of puts meanwhile."""
    writers = loads.start(cluster, *loads.paced(rate), "--prefix", "w/", *loads.UNTIL_INTERRUPTED)
    time.sleep(1.3)
    started = time.monotonic()
    work()
    return time.monotonic() - started, loads.ms(loads.interrupt(writers), "p99")


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    mb, rate, flags = run.count("BENCH_MB", 200), run.count("BENCH_RATE", 2000), run.text("BENCH_FLAGS", "").split()
    count, source = mb * 10**6 // VALUE_BYTES, run.cluster(binary, ranges=1)
    path, backup = source.dir / "rows.tsv", source.dir / "backup"
    with path.open("wb") as file:
        for n in range(count):
            file.write(b"row/%08d\t%s\n" % (n, base64.b64encode(os.urandom(VALUE_BYTES * 3 // 4))))
    load = ["import", path, "--presplit", 16]
    source.run(*load, "--timeout", "60s")

    def figures(control: Cluster, seconds: float, p99: float) -> Figures:
        _, alone = beside_writers(control, rate, partial(time.sleep, seconds))
        return {"MB/s": mb / seconds, "p99 of puts, ms": p99, "alone, ms": alone, "ratio of the p99": p99 / alone}

    def create(*pace: str) -> Figures:
        shutil.rmtree(backup, ignore_errors=True)
        os.sync()
        return figures(
            source, *beside_writers(source, rate, partial(source.run, "backup", "create", backup, *rows.ALL, *pace))
        )

    def write(*command: object) -> Figures:
        os.sync()
        with run.new_cluster(binary, ranges=1) as target:
            measured = beside_writers(target, rate, partial(target.run, *command, *flags, "--timeout", "60s"))
            rows.check_count(target, count, *rows.ALL)
        with run.new_cluster(binary, ranges=1) as control:
            return figures(control, *measured)

    yield Variant("import", partial(write, *load))
    yield Variant("backup", create)
    yield Variant("gentle backup", partial(create, "--gentle"))
    yield Variant("restore", partial(write, "restore", backup))


def measure(run: Run) -> None:
    run.alternate(variants, rounds=3)
