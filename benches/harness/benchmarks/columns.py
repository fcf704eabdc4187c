"""What the column cache costs a put, and how it behaves beyond its budget.

Each cluster has one range. 64 clients put plain numbers, in bursts of a second. A total after each burst keeps the rows
cached, as its share from columns shows; its CPU time is listed apart. The queries read TPC-H's `lineitem`, with a budget
of 2 bytes per row, about a tenth of what its columns need. Memory is that of the node with the most, after a turn.
No columns are stored on disk; `column-writes` and `tpch` measure those. Ratios are of times: lower is faster.
"""

from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial

from harness import loads, stored
from harness.cluster import Cluster, metric
from harness.process import output, require, resident_mib
from harness.results import CURRENT, Figures
from harness.run import Run, Variant
from harness.sql import duck, isotherm, lineitem, queries
from harness.sql.isotherm import COLUMN_BYTES, COLUMN_ROWS, FROM_COLUMNS
from harness.sql.queries import Query

BUDGET_BYTES_PER_ROW = 2
TOTAL = "select count(*), sum(_value) from cached"


def start(run: Run, stack: ExitStack, budget: str | None) -> Cluster:
    env = stored.NO_KEPT_TOTALS | stored.SETTINGS[stored.OFF] | ({stored.MEMORY_BUDGET: budget} if budget else {})
    return stack.enter_context(run.new_cluster(run.binaries[CURRENT], ranges=1, env=env))


def puts(cluster: Cluster, count: int, bursts: int, *keys: object) -> Figures:
    """The bursts are short, because a chunk is dropped after about 1,000 changes without a query."""
    written, writing, reading = 0, 0.0, 0.0
    cached = cluster.metric(COLUMN_ROWS)
    with isotherm.connect(cluster) as shell:
        for _ in range(bursts):
            before = cluster.cpu_seconds()
            written += loads.bench(cluster, 1, "put", "--numbers", "--clients", 64, *keys)["ops"]
            between = cluster.cpu_seconds()
            answer = shell.ask(TOTAL)
            writing += between - before
            reading += cluster.cpu_seconds() - between
            with isotherm.connect(cluster, "--no-index") as scan:
                queries.compare(shell.rows(answer), scan.rows(scan.ask(TOTAL)), "a scan")
    return {
        "CPU of the nodes, µs per put": writing * 1e6 / written,
        "puts/s": written / bursts,
        "CPU of the next total, ms": reading * 1000 / bursts,
        FROM_COLUMNS: 100 * (cluster.metric(COLUMN_ROWS) - cached) / (count * bursts),
    }


def put_variants(run: Run, stack: ExitStack) -> Iterator[Variant]:
    count = run.count("BENCH_ROWS", 300_000)
    clusters = {"cache on": start(run, stack, None), "cache off": start(run, stack, "0")}
    cached, other = ("--prefix", "cached/", "--keys", count), ("--prefix", "other/", "--keys", min(count, 100_000))
    for cluster in clusters.values():
        for keys in (cached, other):
            # This load first writes a number to every key.
            loads.bench(cluster, 1, "aggregate", "--no-index", "--clients", 1, *keys)
        filled = cluster.run("sql", TOTAL, "--timeout", "60s")["rows"][0][0]
        require(filled == count, f"wrong total: {filled} rows instead of {count}")
    for load, keys in (("puts into cached rows", cached), ("puts into other rows", other)):
        for name, cluster in clusters.items():
            yield Variant(f"{load}: {name}", partial(puts, cluster, count, run.seconds(2), *keys), f"{load}: cache off")


def budget_variants(run: Run, stack: ExitStack) -> Iterator[Variant]:
    data = lineitem.generate(run, run.amount("BENCH_SCALE", 0.1))
    reference, kib = duck.start(run, data), data.count * BUDGET_BYTES_PER_ROW // 1024
    clusters = {"ten times the budget": start(run, stack, str(kib * 1024)), "cache off": start(run, stack, "0")}
    run.note(f"The budget is {kib / 1024:.2f} MiB, for {data.count:,} rows.")

    def turn(cluster: Cluster, query: Query) -> Figures:
        figures = isotherm.measure(cluster, data.count, query, 0.5)
        return figures | {
            "columns, % of the budget": 100 * max(metric(node, COLUMN_BYTES) for node in cluster.nodes()) / (kib * 1024),
            "resident, MiB": max(resident_mib(node["pid"]) for node in cluster.nodes()),
        }

    for cluster in clusters.values():
        data.import_into(cluster)
    for query in (reference.query(name, data.scale) for name in queries.OFFICIAL):
        for name, cluster in clusters.items():
            yield Variant(f"{query.name}: {name}", partial(turn, cluster, query), f"{query.name}: cache off")


def measure(run: Run) -> None:
    if "--column-memory-bytes" not in output(run.binaries[CURRENT], "node", "--help"):
        run.note("This binary has no column cache, so the ratios show only noise.")
    run.keeps_going = True
    parts = {"puts": put_variants, "budget": budget_variants}
    for name in run.choices("BENCH_PARTS", list(parts)):
        with run.surviving(name), ExitStack() as stack:
            run.take_turns({CURRENT: parts[name](run, stack)}, run.count("BENCH_ROUNDS", 5))
