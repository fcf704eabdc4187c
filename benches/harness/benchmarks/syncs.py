"""Whether each put waits for syncs on a quorum.

Puts of one client cannot share syncs. The run fails with fewer than two syncs per put, or if a put is faster than a
delayed sync. It cannot show that the disk honours a sync.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster, metric
from harness.process import require
from harness.results import Figures
from harness.run import Run, Variant


def count(cluster: Cluster, seconds: int, delay_ms: int) -> Figures:
    before = [(node, metric(node, loads.SYNCS)) for node in cluster.nodes()]
    puts = loads.bench(cluster, seconds, "put", "--clients", 1)
    # Further syncs of one node do not make a quorum.
    per_put = sum(min(metric(node, loads.SYNCS) - old, puts["ops"]) for node, old in before) / puts["ops"]
    fastest_ms = puts["percentiles_us"][0][1] / 1000
    require(per_put >= 2 and fastest_ms >= delay_ms, "puts were acknowledged without a sync on a quorum")
    return {"syncs per put": per_put, "fastest put, ms": fastest_ms}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for delay_ms in (0, 20):
        cluster = run.cluster(binary, ranges=1, sync_delay_ms=delay_ms)
        yield Variant(f"syncs delayed by {delay_ms} ms", partial(count, cluster, run.seconds(1), delay_ms))


def measure(run: Run) -> None:
    run.alternate(variants)
