"""What stored columns cost a put, and a usage event beside a dashboard.

Two clusters with one range each run the same load at the same time, so each has about half of the machine. The rounds are
consecutive parts of one load. Merges come in waves that a median can miss, so prefer the rows of all rounds. Puts write plain
numbers, whose patches are small. Ratios are of CPU time: lower is cheaper. The [method](README.md#the-cost-of-stored-columns)
has the details.
"""

import itertools
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial

from harness import loads, meters, stored
from harness.cluster import Cluster, result
from harness.process import require
from harness.results import CURRENT, Figures, Series
from harness.run import Run
from harness.sql import dashboard, isotherm, queries

CPU, BUILDS, WRITES = "CPU of the nodes, µs per write", "of that for builds", "writes"
TOTAL = "select count(*), sum(_value) from queried"
# The loads begin at slightly different times, and neither may run alone in its last round.
OVERLAP_S = 2


def check(cluster: Cluster, total: str) -> None:
    with isotherm.connect(cluster) as shell, isotherm.connect(cluster, "--no-index") as scan:
        queries.compare(shell.rows(shell.ask(total)), scan.rows(scan.ask(total)), "a scan")


def observe(args: Sequence[object], bounds: Sequence[int], cluster: Cluster) -> list[Figures]:
    """Runs a load. Returns the counters at each of these seconds."""
    counts, samples = stored.Counts(cluster), []
    load = loads.start(cluster, *args, "--seconds", bounds[-1] + OVERLAP_S)
    if args[0] == "meter":
        meters.wait_for_line(load, meters.BEGIN)
    begun = time.monotonic()
    for second in bounds:
        time.sleep(max(0, begun + second - time.monotonic()))
        cpu = cluster.cpu_seconds() * 1e6
        counts.sample()
        samples.append({CPU: cpu, BUILDS: counts.increase(stored.BUILD_SECONDS) * 1e6} | counts.work() | counts.rows())
    measured = loads.checked(result(load))
    if "dashboard" in measured:
        loads.checked(measured["dashboard"])
    return [sample | {WRITES: sum(measured["timeline"][:second])} for sample, second in zip(samples, bounds, strict=True)]


def between(before: Figures, after: Figures) -> Figures:
    found = meters.increase(before, after)
    require(found[WRITES], "no write completed in a round")
    return found | {name: round(found[name] / found[WRITES], 4) for name in (CPU, BUILDS)}


def compare(run: Run, clusters: dict[str, Cluster], load: str, warm_up_s: int, *args: object) -> None:
    seconds = run.seconds(12)
    bounds = [warm_up_s + n * seconds for n in range(run.count("BENCH_ROUNDS", 5) + 1)]
    run.wait_for_idle(30)
    with ThreadPoolExecutor() as pool:
        observed = list(pool.map(partial(observe, args, bounds), clusters.values()))
    for setting, samples in zip(clusters, observed, strict=True):
        rounds = list(itertools.starmap(between, itertools.pairwise(samples)))
        for row, found in ((load, rounds), (f"{load}, all rounds", [between(samples[0], samples[-1])])):
            run.series.append(Series(f"{row}: {setting}", CURRENT, f"{row}: {stored.OFF}", found))
        if setting == stored.ON:
            alone = [{CPU: round(figures[CPU] - figures[BUILDS], 4)} for figures in rounds]
            run.series.append(Series(f"{load}: without builds", CURRENT, f"{load}: {stored.OFF}", alone))


def measure(run: Run) -> None:
    binary, count, warm_up_s = run.binaries[CURRENT], run.count("BENCH_ROWS", 500_000), run.count("BENCH_WARM_UP", 20)
    queried, puts = ("--prefix", "queried/", "--keys", count), (*loads.PUTS, "--numbers")
    # The load `aggregate` first writes a number to every key.
    numbers = ("aggregate", "--no-index", "--clients", 1, *queried)
    parts = {"puts": (numbers, TOTAL), "meter": (("meter", "--earlier-events", count), f"{dashboard.TOTAL} order by 1")}
    run.keeps_going = True
    for part in run.choices("BENCH_PARTS", list(parts)):
        fill, total = parts[part]
        with run.surviving(part), ExitStack() as stack:
            clusters = {
                name: stack.enter_context(run.new_cluster(binary, ranges=1, env=env)) for name, env in stored.SETTINGS.items()
            }
            for cluster in clusters.values():
                loads.bench(cluster, 1, *fill)
                check(cluster, total)
            stored.wait(run, clusters[stored.ON])
            if part == "puts":
                # First, while no patches wait for their merge.
                compare(run, clusters, "puts into other rows", min(warm_up_s, 5), *puts, "--prefix", "other/")
                compare(run, clusters, "puts into queried rows", warm_up_s, *puts, *queried)
            else:
                compare(run, clusters, "usage events", warm_up_s, "meter", "--resume", "--clients", 256, "--dashboard")
            for cluster in clusters.values():
                check(cluster, total)
