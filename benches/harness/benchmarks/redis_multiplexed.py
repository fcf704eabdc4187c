"""Concurrent requests that share a Redis connection, as Node.js sends them.

Each shared connection has 100 requests in flight. The reference has the same requests on a connection each. The first
figure is the duration of a turn divided by its operations, so lower is faster. An operation is a script, a `MULTI` block,
a `GET` or a `SET`. One connection and its reference use one node, which does not lead the single key; four connections
and their reference use all nodes. Redis is one server with `appendfsync always`: it keeps one copy, not three.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness import redis_port
from harness.redis_port import Target
from harness.results import Figures
from harness.run import Run, Variant

IN_FLIGHT, SKEWED_CONNECTIONS = 100, 4


def mixed(target: Target) -> Figures:
    # Single commands would soon arrive as a run of reads and a run of writes, which is the easy case.
    return target.with_flags("--pipeline", 2).measure("mixed")


# The name of each load, and what measures it.
LOADS: dict[str, tuple[str, Callable[[Target], Figures]]] = {
    "limiter": ("limiter, one key", lambda target: replace(target, keys=1).limit_users()),
    "limiter-users": ("limiter, a key per user", Target.limit_users),
    "multi": ("MULTI, a key per user", Target.count_in_blocks),
    "mixed": ("GET between SETs", mixed),
    "limiter-skewed": ("limiter, skewed keys", Target.limit_users),
    "multi-skewed": ("MULTI, skewed keys", Target.count_in_blocks),
    "mixed-skewed": ("GET between SETs, skewed keys", mixed),
}


def multiplexed(target: Target, is_skewed: bool) -> Target:
    if is_skewed:
        target = target.with_flags("--skewed")
        return replace(target, clients=IN_FLIGHT * SKEWED_CONNECTIONS, connections=SKEWED_CONNECTIONS)
    return replace(target, servers=target.servers[-1:], clients=IN_FLIGHT, connections=1)


def time_first(turn: Callable[[Target], Figures], target: Target) -> Figures:
    figures = turn(target)
    return {"time, µs per operation": 1e6 / figures["operations/s"]} | figures


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    parts = run.choices("BENCH_PARTS", list(LOADS))
    targets = redis_port.with_users(run, binary)
    for part in parts:
        (name, turn), is_skewed = LOADS[part], part.endswith("-skewed")
        few = multiplexed(targets["Isotherm"], is_skewed)
        connections = f"{few.connections} connection{'s' if few.connections > 1 else ''}"
        own, reference = f"{name}: Isotherm, {connections}", f"{name}: Isotherm, {few.clients} connections"
        yield Variant(own, partial(time_first, turn, few), reference)
        yield Variant(reference, partial(time_first, turn, replace(few, connections=few.clients)))
        if "Redis" in targets:
            redis = multiplexed(targets["Redis"], is_skewed)
            yield Variant(f"{name}: Redis, {connections}", partial(time_first, turn, redis), own)


def measure(run: Run) -> None:
    run.required_tool("port-load")
    run.keeps_going = True
    run.alternate(variants, rounds=3 if run.text("QUICK", "") else 5)
