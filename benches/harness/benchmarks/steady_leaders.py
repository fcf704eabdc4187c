"""Whether saturating load without a fault moves leaders.

256 clients put for `BENCH_SECONDS`, with the scheduler on. Moves for health are `isotherm_health_transfers_total` of all
nodes and members since their start. The members are asked twice a second which of them leads.
"""

import itertools
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness import loads
from harness.benchmarks.steady import vote_requests
from harness.cluster import Cluster, Command, metric, metric_lines, result
from harness.results import Figures
from harness.run import Run, Variant

TRANSFERS = "isotherm_health_transfers_total"


def meta_leader_changes(cluster: Cluster, load: Command) -> int:
    members, seen = cluster.nodes("meta"), []
    while load.poll() is None:
        leaders = [member["id"] for member in members if metric(member, "isotherm_meta_is_leader")]
        if len(leaders) == 1:
            seen.append(leaders[0])
        time.sleep(0.5)
    return sum(old != new for old, new in itertools.pairwise(seen))


def saturate(run: Run, binary: Path) -> Figures:
    with ThreadPoolExecutor() as pool, run.new_cluster(binary) as cluster:
        cluster.schedule(True)
        processes, votes = cluster.nodes() + cluster.nodes("meta"), vote_requests(cluster)
        load = loads.start(cluster, *loads.PUTS, "--seconds", run.seconds(600))
        changes = pool.submit(meta_leader_changes, cluster, load)
        puts = loads.checked(result(load))
        if not any(TRANSFERS in line for process in processes for line in metric_lines(process)):
            run.note(f"A binary did not report `{TRANSFERS}`, which counts as 0.")
        return {
            "leaders moved for health": sum(metric(process, TRANSFERS) for process in processes),
            "changes of the meta leader": changes.result(),
            "votes requested": vote_requests(cluster) - votes,
        } | loads.speed(puts)


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    yield Variant("puts", partial(saturate, run, binary))


def measure(run: Run) -> None:
    run.alternate(variants, rounds=1)
