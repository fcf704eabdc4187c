"""Groupings of millions of players, on one node that is told to use 8 GiB.

A player's name is a UUID. Each has one JSON record, and every hundredth has two. The statements go to the node's gRPC
API, so the node also merges the groups. Every answer is checked. The limit is not enforced, but a higher peak fails the run.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import mixed, peaks, players
from harness.process import require
from harness.results import Figures
from harness.run import Run, Variant

MEMORY_MIB = 8 << 10


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    count, env = run.count("BENCH_ROWS", 5_000_000), {"ISOTHERM_MEMORY_BYTES": str(MEMORY_MIB << 20)}
    cluster = run.stack.enter_context(run.new_cluster(binary, "--nodes", 1, "--replicas", 1, ranges=1, env=env))
    node, best = cluster.nodes()[0], players.fill(cluster, count)

    def turn(statement: str, answer: list[list[str]]) -> Figures:
        with peaks.sampled(node) as memory:
            figures = mixed.figures(mixed.start(cluster, "query", statement=statement, answer=answer))
        peak = memory[peaks.ANONYMOUS]
        require(peak <= MEMORY_MIB, f"the node took {peak:,.0f} MiB of {MEMORY_MIB:,}")
        return figures | {peaks.ANONYMOUS: peak}

    yield Variant(f"{count:,} players, top ten by sum", partial(turn, players.TOP_TEN, best))
    yield Variant(f"{count:,} players, count(DISTINCT)", partial(turn, players.COUNT, [[str(count)]]))


def measure(run: Run) -> None:
    run.keeps_going = True
    run.alternate(variants, rounds=3)
