"""Queries, watches, scripts, pipelines and imports at once, on one node under an enforced limit of 512 MiB.

The node may refuse large requests as busy, which is counted. The run fails if the node is killed, if an answer is wrong,
if a load never succeeds, or if one small request of a probe fails. Most loads pause between requests, so the counts
are not the node's capacity. No load waits for columns to be stored, so any such builds count towards the peak.
"""

import random
import sys
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import mixed, peaks, players, quota, resp, rows
from harness.cluster import Cluster, Command, result
from harness.process import has_ended, require, wait_until
from harness.results import Figures
from harness.run import Run, Variant

MEMORY_MIB = 512
# The imports overwrite each other, so their pace and the retention bound the space on disk.
IMPORT_PERIOD_S, RETENTION = 10, "3m"


class Imports:
    """Imports the same rows of 1 KB again and again."""

    def __init__(self, cluster: Cluster, count: int) -> None:
        path, rng = cluster.dir / "bulk.tsv", random.Random(7)
        with path.open("w") as file:
            file.writelines(f"{mixed.IMPORTED}{n:09}\t{rng.randbytes(500).hex()}\n" for n in range(count))
        self.start = partial(cluster.start, "import", path, "--timeout", "60s")
        self.running: Command | None = None
        self.completed, self.due = 0, 0.0

    def is_idle(self) -> bool:
        if self.running and self.running.poll() is not None:
            result(self.running)
            self.running, self.completed = None, self.completed + 1
        return not self.running

    def advance(self) -> None:
        if self.is_idle() and time.monotonic() >= self.due:
            self.running, self.due = self.start(), time.monotonic() + IMPORT_PERIOD_S


def load(run: Run, cluster: Cluster) -> Figures:
    seconds, count = run.seconds(600), run.count("BENCH_IMPORT_ROWS", 30_000)
    sizes = {"clients": run.count("BENCH_CLIENTS", 16), "watches": run.count("BENCH_WATCHES", 300)}
    cluster.run("config", "set", "history.retention", RETENTION)
    resp.call_when_ready(cluster.nodes()[0]["redis"], "EVAL", "return 1", "0")
    best, imports = players.fill(cluster, run.count("BENCH_ROWS", 400_000)), Imports(cluster, count)
    before = cluster.run("sql", "SELECT 1")["at"]
    result(imports.start())

    programs = {
        "the probe": mixed.start(cluster, "probe", seconds=seconds),
        "the loads": mixed.start(cluster, "loads", seconds=seconds, answer=best, backlog_after=int(before), **sizes),
    }
    figures: Figures = {}
    earlier = len(run.failures)
    with run.surviving("an import"):
        while all(program.poll() is None for program in programs.values()):
            imports.advance()
            time.sleep(0.2)
    has_failed = run.failures[earlier:] or any(program.returncode for program in programs.values())
    for name, program in programs.items():
        if has_failed:
            program.terminate()
        with run.surviving(name):
            figures |= mixed.figures(program)
    print(f"imports: {imports.completed}", file=sys.stderr)
    require(not run.failures[earlier:], "the node did not sustain the load")
    figures["imports"] = imports.completed
    require(imports.completed, "no import was completed beside the other loads")
    wait_until("the last import ends", imports.is_idle)
    rows.check_count(cluster, count, "--prefix", mixed.IMPORTED)
    return figures


def turn(run: Run, binary: Path) -> Figures:
    group, env = quota.create_memory(run, MEMORY_MIB << 20), {"ISOTHERM_MEMORY_BYTES": str(MEMORY_MIB << 20)}
    with run.new_cluster(binary, "--nodes", 1, "--replicas", 1, "--redis", env=env) as cluster:
        quota.restart_in(cluster, [group])
        node = cluster.nodes()[0]
        require(str(node["pid"]) in (group / "cgroup.procs").read_text().split(), "the node is not in its control group")
        try:
            with peaks.sampled(node) as memory:
                figures = load(run, cluster)
        finally:
            # This cause replaces the error of a client that has lost its connection.
            require(not quota.oom_kills(group), f"the kernel killed the node at its limit of {MEMORY_MIB} MiB")
            require(not has_ended(node["pid"]), f"the node has ended: {Path(node['log']).read_text()[-2000:]}")
    return {peaks.ANONYMOUS: memory[peaks.ANONYMOUS]} | figures


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    yield Variant(f"{MEMORY_MIB} MiB for {run.seconds(600)} s", partial(turn, run, binary))


def measure(run: Run) -> None:
    run.keeps_going = True
    run.alternate(variants, rounds=1)
