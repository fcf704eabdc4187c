"""The CPU time of pipelines and of a rate limiter on the Redis port, beside Redis.

Ratios are of CPU time: lower is cheaper. An operation is a command or a script, while a latency is that of a whole
pipeline. There are 20,000 users, each with a JSON record and a counter. The connections are spread over all nodes.
Redis is one server with `appendfsync always`: it keeps one copy, not three.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness import redis_port
from harness.redis_port import CPU, RANGES, USERS, Target
from harness.results import Figures
from harness.run import Run, Variant

DEPTH = 16
GETS, SETS = f"GET, pipelines of {DEPTH}", f"SET, pipelines of {DEPTH}"


def pipelines(workload: str, connections: int, keys: int, target: Target) -> Figures:
    target = replace(target, clients=connections, connections=connections, keys=keys)
    return target.with_flags("--pipeline", DEPTH).measure(workload)


# The name of each load, and what measures it.
LOADS: dict[str, tuple[str, Callable[[Target], Figures]]] = {
    "get": (GETS, partial(pipelines, "get", 64, USERS)),
    "get-default": (f"{GETS}, default cluster", partial(pipelines, "get", 64, USERS)),
    "set": (SETS, partial(pipelines, "set", 16, USERS)),
    "set-range": (f"{SETS}, one range", partial(pipelines, "set", 16, USERS // RANGES)),
    "set-plain": ("SET, no pipeline", lambda target: target.measure("set")),
    "limiter": ("limiter, one key", lambda target: replace(target, keys=1).limit_users()),
    "limiter-users": ("limiter, a key per user", Target.limit_users),
}


def cpu_first(turn: Callable[[Target], Figures], target: Target) -> Figures:
    figures = turn(target)
    return {CPU: figures[CPU]} | figures


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    parts = run.choices("BENCH_PARTS", list(LOADS))
    usual = redis_port.with_users(run, binary)
    port = usual["Isotherm"]
    assert port.cluster
    run.start_scheduler(port.cluster, lambda seconds: LOADS[parts[0]][1](replace(port, seconds=seconds)))
    for part in parts:
        (name, turn), targets = LOADS[part], dict(usual)
        if part == "get-default":
            cluster = run.cluster(binary, "--redis", ranges=None)
            targets["Isotherm"] = redis_port.port_of(run, cluster)
        for system, target in targets.items():
            yield Variant(f"{name}: {system}", partial(cpu_first, turn, target), f"{name}: Redis")


def measure(run: Run) -> None:
    run.required_tool("port-load")
    run.keeps_going = True
    run.alternate(variants, rounds=3 if run.text("QUICK", "") else 5)
