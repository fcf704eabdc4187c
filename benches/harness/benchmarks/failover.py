"""The longest put when a node is killed.

64 clients write to a new cluster, and the node with the most leaders gets SIGKILL. Its connections close at once; a
machine that stops responding takes longer to detect.
"""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import Cluster, kill
from harness.process import wait_until
from harness.results import Figures
from harness.run import Run, Variant


def leaders_of(cluster: Cluster) -> list[int | None]:
    return [part["leader"] for part in cluster.run("range", "list")]


def kill_a_leader(cluster: Cluster, *flags: object) -> Figures:
    """Kills the node that leads the most ranges during a load of puts, which gets `flags`."""
    loads.bench(cluster, 1, "put", "--clients", 64, *flags)
    leaders = leaders_of(cluster)
    node = max(cluster.nodes(), key=lambda node: leaders.count(node["id"]))
    load = loads.start(cluster, "put", "--clients", 64, *flags, *loads.UNTIL_INTERRUPTED)
    time.sleep(1)
    kill(node)
    wait_until("all ranges have new leaders", lambda: not {node["id"], None} & set(leaders_of(cluster)), 60)
    # The load completes the puts that still wait.
    puts = loads.interrupt(load)
    return {"longest put, ms": loads.ms(puts, "max"), "leaders on the killed node": leaders.count(node["id"])}


def longest_put(run: Run, binary: Path, ranges: int) -> Figures:
    with run.new_cluster(binary, ranges=ranges) as cluster:
        return kill_a_leader(cluster)


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for ranges in run.counts("BENCH_RANGES", "8 512"):
        yield Variant(f"{ranges} ranges", partial(longest_put, run, binary, ranges))


def measure(run: Run) -> None:
    run.alternate(variants)
