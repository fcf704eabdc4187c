"""The time from the start of a put until a live total includes it.

The rows are JSON records in 8 ranges. One client adds 100 of them per second, and a gRPC client follows an SQL statement.
An index answers the first statement. The second needs the cached columns, and pauses for nine times as long as it takes.
"""

import itertools
import random
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import rows
from harness.process import require
from harness.results import CURRENT, Figures
from harness.run import Run, Variant
from harness.watchers import Watched

STATEMENTS = {
    "from an index": 'SELECT count(*), sum(amount) FROM "row/"',
    "from columns": 'SELECT count(*), sum(amount * qty) FROM "row/" WHERE qty > 0',
}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    count, cluster, rng = run.count("BENCH_ROWS", 5_000_000), run.cluster(binary, ranges=1), random.Random(7)
    with (cluster.dir / "rows.tsv").open("w") as file:
        for n in range(count):
            record = f'{{"id":{n},"customer":"c{n % 1000:06}","amount":{rng.randrange(9000)},"qty":{1 + n % 5}}}'
            file.write(f"row/{n:09}\t{record}\n")
    cluster.run("import", file.name, "--presplit", 8, "--timeout", "60s")
    cluster.run("index", "create", "total", *rows.ALL, "--fn", "count,sum", "--value", "json:amount")
    rows.wait_for_indexes(cluster, 1)
    watched, turns = Watched.isotherm(run, cluster), itertools.count()

    def turn(statement: str) -> Figures:
        figures = watched.latency(100 * run.seconds(), 100, "--prefix", f"row/new{next(turns)}/", "--total", statement)
        return {"p99, ms": figures["p99, ms"]} | figures

    for name, statement in STATEMENTS.items():
        # The first runs fill the cache.
        plans = [cluster.run("sql", f"EXPLAIN ANALYZE {statement}", "--timeout", "60s") for _ in range(3)]
        plan = dict(plans[-1]["rows"])
        is_quick = plan["rows read"] == "0" if name == "from an index" else plan["bytes read"] == "0"
        require(is_quick, f"the total is not {name}: {plan}")
        yield Variant(f"{count:,} rows, {name}", partial(turn, statement))


def measure(run: Run) -> None:
    run.take_turns({CURRENT: variants(run, run.binaries[CURRENT])}, run.count("BENCH_ROUNDS", 5))
