"""The time until the keys of a killed coordinator are free.

256 clients transfer between 10,000 accounts. The node with the most leaders gets SIGKILL, and so do the clients, so that
no retry finishes a transaction. The time ends when a scan of all accounts, which waits for every intent, returns the
opening total. It includes the elections. A machine that stops responding takes longer to detect.
"""

import os
import signal
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import banks, loads, rows
from harness.cluster import metric, result
from harness.process import require, wait_until
from harness.results import Figures
from harness.run import Run, Variant

RECOVERIES, RECOVERED = "isotherm_transaction_recoveries_total", "transactions finished by other nodes"


def turn(run: Run, binary: Path) -> Figures:
    with run.new_cluster(binary, ranges=1) as cluster:
        transfers = ["transfer", *banks.PREFIX, *banks.flags(hot=False)]
        load = loads.start(cluster, *transfers, *loads.UNTIL_INTERRUPTED)

        def is_under_load() -> bool:
            if load.poll() is not None:
                result(load)
            return cluster.metric("isotherm_transactions_total", "committed") > 10_000

        wait_until("transfers commit", is_under_load, 60)
        leaders = [part["leader"] for part in cluster.run("range", "list")]
        *others, victim = sorted(cluster.nodes(), key=lambda node: leaders.count(node["id"]))

        def recovered() -> float:
            return sum(metric(node, RECOVERIES, outcome) for node in others for outcome in ("committed", "aborted"))

        before, killed = recovered(), time.monotonic()
        os.kill(victim["pid"], signal.SIGKILL)
        load.kill()
        banks.check_total(rows.aggregate(cluster, *banks.PREFIX, "--no-index")["sum"])
        took = time.monotonic() - killed
        # Every account can be written again.
        loads.bench(cluster, 1, *transfers, "--overwrite", "--presplit", 1)
        return {"until all keys are free, ms": took * 1000, RECOVERED: recovered() - before}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    yield Variant("8 ranges", partial(turn, run, binary))


def measure(run: Run) -> None:
    run.alternate(variants)
    require(all(any(series.values(RECOVERED)) for series in run.series), "no kill left a transaction unfinished")
