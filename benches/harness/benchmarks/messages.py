"""Frames, messages, syncs and wake-ups per log entry.

Sums over all nodes, with their heartbeats. A message between two nodes carries the frames of many ranges.
"""

from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from harness import loads
from harness.cluster import REPLICAS, Cluster
from harness.results import Figures
from harness.run import Run, Variant


def counters(cluster: Cluster) -> Figures:
    switches = 0
    for node in cluster.nodes():
        for status in Path(f"/proc/{node['pid']}/task").glob("*/status"):
            with suppress(OSError):
                switches += int(status.read_text().partition("\nvoluntary_ctxt_switches:")[2].split()[0])
    return {
        "frames": cluster.metric("isotherm_link_frames_total"),
        "messages": cluster.metric("isotherm_link_messages_total"),
        "syncs": cluster.metric(loads.SYNCS),
        "wake-ups of threads": switches,
    }


def per_entry(cluster: Cluster, seconds: int, clients: int) -> Figures:
    appends, before = cluster.metric(loads.APPENDS), counters(cluster)
    puts = loads.bench(cluster, seconds, "put", "--clients", clients)
    counts = {name: count - before[name] for name, count in counters(cluster).items()} | {"writes": puts["ops"]}
    entries = (cluster.metric(loads.APPENDS) - appends) / REPLICAS
    return {name: count / entries for name, count in counts.items()}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    cluster = run.cluster(binary)
    for clients in run.counts("BENCH_CLIENTS", "1 64 256 1024"):
        yield Variant(
            f"{clients:,} client{'s' if clients > 1 else ''}", partial(per_entry, cluster, run.seconds(2), clients)
        )


def measure(run: Run) -> None:
    run.alternate(variants)
