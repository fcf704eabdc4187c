"""The restart of a node with much data.

The node is killed right after puts, so it has a log to replay. Its files stay in the page cache.
"""

import itertools
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster, kill
from harness.results import Figures
from harness.run import Run, Variant


def data_gib(cluster: Cluster) -> float:
    size = 0
    for path in Path(cluster.nodes()[0]["data_dir"], "data").iterdir():
        with suppress(FileNotFoundError):
            size += path.stat().st_size
    return size / (1 << 30)


def restart(cluster: Cluster, seconds: int) -> Figures:
    node = cluster.nodes()[0]
    loads.bench(cluster, seconds, *loads.PUTS)
    kill(node)
    time.sleep(3)
    size, started = data_gib(cluster), time.monotonic()
    cluster.up()
    ready = time.monotonic()
    cluster.lead("probe", node)
    cluster.run("put", "probe", "value")
    return {"ready, s": ready - started, "first put as a leader, s": time.monotonic() - started, "GiB": size}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    gib, cluster = run.amount("BENCH_GIB", 5), run.cluster(binary)
    # Appends to all ranges in turn need few compactions.
    prefixes = itertools.cycle("&2>JValx")
    while data_gib(cluster) < gib:
        loads.bench(cluster, run.seconds(), "append", "--prefix", next(prefixes), "--value-size", 16384)
        if data_gib(cluster) >= gib:
            # The files of a running compaction count twice.
            run.wait_for_idle(120)
    yield Variant("killed node", partial(restart, cluster, run.seconds()))


def measure(run: Run) -> None:
    run.alternate(variants)
