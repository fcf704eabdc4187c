"""Bursts above the top rate, and events beside other work.

Operations are offered whatever has been answered. Each has three tries of two seconds. A burst lies between two loads of
half the top rate, which each turn measures in its own new cluster. If the cluster does not recover, the time until 99 %
succeed is the whole time after the burst. [The method](README.md#overload) has the details.
"""

import itertools
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from statistics import mean

from harness import loads
from harness.overload import neighbours, statements
from harness.overload.nodes import FAULT_S, Nodes
from harness.overload.offers import RANGES, Load, finish, percent, recovery
from harness.process import require
from harness.results import Figures
from harness.run import Run, Variant

# These parts need no CPU quota, so they run once and not in each layout.
STATEMENTS = {"memory": ("statements in 512 MiB", statements.memory), "cancel": ("cancelled joins", statements.cancel)}
PARTS = ("burst", "kill", "stall", "quiet", "analysts", "joins", "import", *STATEMENTS)
WORKLOADS = ("events", "puts", "gets", "transfers", "redis")
BEFORE_S, SECONDS, AFTER_S = 3, 15, 35
QUIET_RATE, LOUD_FACTOR = 10, 4
TOP, VOTES = "top rate", "votes requested"


def votes_since(nodes: Nodes, before: dict[int, float]) -> float:
    return sum(count - before.get(pid, 0) for pid, count in nodes.votes().items())


def burst(run: Run, binary: Path, has_quota: bool, workload: str, is_rust: bool, factor: int) -> Figures:
    nodes = Nodes(run, binary, 1 if workload == "events" else RANGES, has_quota)
    load, length = Load(run, nodes.cluster, workload, is_rust), run.seconds(SECONDS)
    top, votes = load.prepare(), nodes.votes()
    steps = [(top / 2, BEFORE_S), (top * factor, length), (top / 2, run.count("BENCH_AFTER_SECONDS", AFTER_S))]
    started, cpu, loader = time.monotonic(), nodes.cluster.cpu_seconds(), loads.client_cpu_seconds()
    _, seconds = finish(load.start(steps))
    took = time.monotonic() - started
    # In the first third the queues still fill, and few calls are repeats.
    during = seconds[BEFORE_S + length // 3 : BEFORE_S + length]
    figures = {
        TOP: top,
        "offered, × top rate": mean(second["offered"] for second in during) / top,
        "successes, × top rate": mean(second["ops_per_s"] for second in during) / top,
        **recovery(seconds[BEFORE_S + length :]),
        VOTES: votes_since(nodes, votes),
        "cores of the nodes": (nodes.cluster.cpu_seconds() - cpu) / took,
        "of the load generator": (loads.client_cpu_seconds() - loader) / took,
    }
    if workload == "transfers":
        total = nodes.cluster.run("aggregate", "--fn", "sum", "--timeout", "120s")["sum"]
        require(total == 0, f"the accounts add up to {total} instead of 0")
    return figures


def fault(run: Run, binary: Path, has_quota: bool, part: str) -> Figures:
    nodes = Nodes(run, binary, 1, has_quota, can_stall=part == "stall")
    load = Load(run, nodes.cluster)
    top, votes = load.prepare(), nodes.votes()
    events = load.start([(top * 0.7, BEFORE_S + FAULT_S + run.count("BENCH_AFTER_SECONDS", AFTER_S))])
    time.sleep(BEFORE_S)
    (nodes.stall_first if part == "stall" else nodes.kill_first)()
    _, seconds = finish(events)
    return {TOP: top, **recovery(seconds[BEFORE_S + FAULT_S :]), VOTES: votes_since(nodes, votes)}


def quiet(run: Run, binary: Path, has_quota: bool) -> Figures:
    load, length = Load(run, Nodes(run, binary, 1, has_quota).cluster), run.seconds(SECONDS)
    top = load.prepare()
    # The quiet client begins first, because its preparation needs answers. Its keys lie in the first range of the loud client.
    events = load.start([(QUIET_RATE, BEFORE_S + length)], "--prefix", "a-quiet/", "--clients", 1, "--tries", 1)
    loud, _ = finish(load.start([(top * LOUD_FACTOR, BEFORE_S + length)], "--clients", 3))
    total, seconds = finish(events)
    return {
        TOP: top,
        "offered, × top rate": loud["offered_per_s"] / top,
        "successes of the quiet client, %": mean(map(percent, seconds[BEFORE_S:])),
        "p99, ms": loads.ms(total, "p99"),
    }


def beside(run: Run, binary: Path, has_quota: bool, part: str) -> Figures:
    load, length = Load(run, Nodes(run, binary, 1, has_quota).cluster), run.seconds(SECONDS)
    top = load.prepare()
    alone, _ = finish(load.start([(top / 3, length)]))
    neighbour = neighbours.prepare(run, load.cluster, part, length)
    idle_rate, idle_failures = neighbour()
    require(idle_rate and alone["succeeded"], "nothing has succeeded on the idle cluster")
    run.wait_for_idle()
    events = load.start([(top / 3, 86_400)])
    with ThreadPoolExecutor(1) as pool:
        # A full pipe would stop the load.
        finished = pool.submit(finish, events)
        try:
            rate, failures = neighbour()
        finally:
            events.send_signal(signal.SIGINT)
        total, _ = finished.result()
    return {
        TOP: top,
        "successes, %": percent(total),
        "p99, ms": loads.ms(total, "p99"),
        "p99, × alone": loads.ms(total, "p99") / loads.ms(alone, "p99"),
        "statements or rows/s": rate,
        "× their rate alone": rate / idle_rate,
        "failed statements": idle_failures + failures,
    }


def cases(run: Run) -> Iterator[tuple[str, Callable[[Run, Path, bool], Figures]]]:
    for part in run.choices("BENCH_PARTS", PARTS):
        if part == "burst":
            workloads, clients = run.choices("BENCH_WORKLOADS", WORKLOADS), run.choices("BENCH_CALLERS", ("grpc", "rust"))
            for workload, factor in itertools.product(workloads, run.counts("BENCH_FACTORS", "2 10")):
                for client in ["resp"] if workload == "redis" else clients:
                    case = partial(burst, workload=workload, is_rust=client == "rust", factor=factor)
                    yield f"{workload} × {factor}, {client}", case
        elif part == "quiet":
            yield "a quiet client", quiet
        elif part in ("kill", "stall"):
            yield f"a {part} at 70 %", partial(fault, part=part)
        elif part not in STATEMENTS:
            yield f"beside {part}", partial(beside, part=part)


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    def turn(case: Callable[[], Figures]) -> Figures:
        with run.stack:
            return case()

    for layout in run.choices("BENCH_LAYOUTS", ("quotas", "cores"), "quotas"):
        for name, case in cases(run):
            yield Variant(f"{name}: {layout}", partial(turn, partial(case, run, binary, layout == "quotas")))
    for part in run.choices("BENCH_PARTS", PARTS):
        if part in STATEMENTS:
            name, once = STATEMENTS[part]
            yield Variant(name, partial(turn, partial(once, run, binary)))


def measure(run: Run) -> None:
    if any(cases(run)):
        run.required_tool("open-load")
    run.keeps_going = True
    builds = run.choices("BENCH_BUILDS", list(run.binaries))
    run.take_turns({build: variants(run, run.binaries[build]) for build in builds}, run.count("BENCH_ROUNDS", 1))
