"""Generates RESULTS.md, the figures of the README and the manual, and the list of benchmarks without a result."""

import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import median

from harness import results, sizing
from harness.figures import SET
from harness.process import require
from harness.results import BASELINE, CURRENT, Figures, Result, Series

BEGIN, END = "<!-- figures -->\n", "<!-- /figures -->"
PRODUCTION, SIZING = "docs/book/operating/production.md", "docs/book/operating/sizing.md"
INTRODUCTION = """# Benchmark results

`benches/run --pages` generates this page; do not edit it. A cell shows the median of the rounds, with the lowest and the
highest in parentheses. A ratio compares the first figures of two rows within each round, so it can differ from the ratio
of their medians. Servers and clients share one machine. Unless a section says otherwise, a cluster has three nodes, three
meta members and 8 ranges with the scheduler off, and 256 clients use 100,000 keys of 16 bytes with values of 128 bytes.

Compare figures only within a section. Each section is a run of its own, and names its [build](README.md#builds). Even the
same load on the same build can differ widely between runs. A section begins with a warning if its code is older than the last
release, or was not built as for production. Where a command has `BASELINE`, an older binary took turns with the measured one.
Its figures, and the minor ones of wide tables, are only in the [JSON files](results).
A description covers all parts and peers of its benchmark, and the parameters say which of them ran.
The [method](README.md#method) applies to all sections."""
# A label, a variant of Isotherm, and the variant of the other system in the same run.
Case = tuple[str, str, str]
# The rows of the README: the benchmark, the load, the system that the row is compared with, a good case and a bad one.
HEADLINES = [
    (
        "meter",
        "single usage events against quotas",
        "PostgreSQL",
        ("with 256 clients, in one range", "256 clients: one-range", "256 clients: PostgreSQL"),
        ("with one client, across two ranges", "1 client: spread", "1 client: PostgreSQL"),
    ),
    (
        "meter",
        "batches of 250 events",
        "PostgreSQL",
        ("in one range", "4 clients with batches of 250: one-range", "4 clients with batches of 250: PostgreSQL"),
        ("across two ranges", "4 clients with batches of 250: spread", "4 clients with batches of 250: PostgreSQL"),
    ),
    (
        "merging",
        "puts of 64 clients",
        "etcd",
        ("batched from Rust, in {ranges}", "64 clients: default cluster", "64 clients: etcd"),
        ("by single gRPC calls, in {ranges}", "64 clients: 8 kept ranges, unary", "64 clients: etcd"),
    ),
    (
        "tpch",
        "query 1, derived from TPC-H",
        "DuckDB",
        ("from cached columns", "query 1: repeated", "query 1: DuckDB"),
        ("after updates and a restart", "query 1: first after a restart with patches", "query 1: DuckDB"),
    ),
]
IN_README = list(dict.fromkeys(name for name, *_ in HEADLINES))
# The figures that only the JSON file and the output of a run have. Most would make a table too wide to read.
UNPUBLISHED = {
    # This difference to a new node includes the Raft log, whose size varies so much that the figure can be negative.
    "expiry": {"MB after"},
    "meter": {"timestamp requests", "TCP packets", "of meta, µs", "of the load generator, µs", "ranges afterwards"},
    "column-writes": {"chunks built", "rows from memory", "from disk", "scanned"},
    "dashboard-faults": {"answers", "rows from memory", "patches", "chunks built", "chunks merged", "chunks dropped"},
    "soak": {"max, ms", "other nodes, MiB", "meta member, MiB", "follower, MiB", "disk of a node, MB", "of the backup"}
    | {"CPU of the nodes, s", "rows given a deadline", "lag of the sweeps, s"},
    "redis-multiplexed": {"timestamps per operation", "oracle rounds per operation"},
    "steady-leaders": {"operations/s", "p50, ms", "p99, ms"},
}
# How `make dist` describes the build for production.
SHIPPED = "dist, with the recorded profile"
# The dates of the changelog, oldest first. A result of that day or earlier counts as older than the release.
RELEASE_DATES = {3: "2026-12-31", 4: "2027-01-02"}


def number(value: float) -> str:
    digits = 0 if abs(value) >= 100 or value == int(value) else 1 if abs(value) >= 10 else 2
    return f"{value:.2g}" if abs(value) < 0.1 else f"{value:,.{digits}f}"


def spread(values: Sequence[float]) -> str:
    if not values:
        return ""
    low, high = number(min(values)), number(max(values))
    return low if low == high else f"{number(median(values))} ({low}–{high})"


def ratios(series: Series, reference: Series | None) -> list[float]:
    if reference is None or reference is series:
        return []
    if len(series.rounds) != len(reference.rounds):
        # They did not take turns, so no two rounds belong together.
        base = median(reference.values())
        return [own / base for own in series.values() if base]
    return [own / other for own, other in zip(series.values(), reference.values(), strict=True) if other]


def table(rows: Iterable[Mapping[str, str]], transposed: bool = False) -> str:
    """Has the columns in which some row has a value."""
    rows = list(rows)
    head = [name for name in dict.fromkeys(name for row in rows for name in row) if any(row.get(name) for row in rows)]
    cells = [head, *([row.get(name, "") for name in head] for row in rows)]
    if transposed:
        cells = list(map(list, zip(*cells, strict=True)))
    lines = [f"| {' | '.join(line)} |" for line in cells]
    return "\n".join([lines[0], "|---" * len(cells[0]) + "|", *lines[1:]])


def row(result: Result, series: Series) -> dict[str, str]:
    first, *others = dict.fromkeys(name for figures in series.rounds for name in figures)
    bases = (result.find(series.reference, build) for build in (series.build, CURRENT, BASELINE))
    ratio = spread(ratios(series, next(filter(None, bases), None)))
    return {
        "variant": series.variant + (" (baseline)" if series.build == BASELINE else ""),
        first: spread(series.values()),
        "ratio": ratio and f"{ratio} × {short(series.reference, series.variant)}",
        "ratio to the baseline": spread(ratios(series, result.find(series.variant, BASELINE))),
    } | {name: spread(series.values(name)) for name in others}


def so_far(series: list[Series]) -> str:
    """The table of a run that has no result yet."""
    result = Result("", "", "", {}, {}, {}, [], series)
    return table(row(result, own) for own in series) if series else ""


def short(reference: str, variant: str) -> str:
    """The name of a reference without the parts that it shares with the variant."""
    shared = re.split("[,:] ", variant)
    return ", ".join(part for part in re.split("[,:] ", reference) if part not in shared) or reference


def hardware(result: Result) -> str:
    return "{cores} cores ({cpu}), {memory_gib} GiB".format_map(result.machine)


def built(result: Result, build: str = CURRENT) -> str:
    return "commit {commit} ({built})".format_map(result.builds[build])


def next_release(result: Result) -> int | None:
    """The first release after a result was measured."""
    return next((release for release, date in RELEASE_DATES.items() if result.date <= date), None)


def with_warnings(result: Result, description: str) -> str:
    """The description, after the reasons why a binary that is installed today may give other figures."""
    warnings = []
    if release := next_release(result):
        warnings.append(f"**The measured code is older than release {release}.**")
    if (how := result.builds[CURRENT]["built"]) != SHIPPED:
        warnings.append(f'**The [build](README.md#builds) is not the one for production**, but "{how}".')
    return f"> {' '.join(warnings)}\n\n{description}" if warnings else description


def section(result: Result, description: str) -> str:
    sync = result.machine.get("sync_p50_us")
    facts = [
        f"Command: `{result.command}`",
        "Parameters: " + ", ".join(f"`{name}={value}`" for name, value in sorted(result.parameters.items()) if value),
        f"{result.date}, {built(result)}; {hardware(result)}" + (f", {sync} µs per sync" if sync else ""),
        *([f"Baseline: {built(result, BASELINE)}"] if BASELINE in result.builds else []),
        *result.notes,
    ]
    # Variants that measure different quantities share few columns, so each quantity gets its own table.
    by_quantity: dict[str, list[dict[str, str]]] = {}
    for series in result.series:
        by_quantity.setdefault(next(iter(series.rounds[0])), []).append(row(result, series))
    figures = "\n\n".join(table(rows, transposed=len(rows[0]) > max(12, len(rows))) for rows in by_quantity.values())
    return "\n\n".join([f"## {result.benchmark}", description, figures, "\n".join(f"* {fact}" for fact in facts)])


def published(result: Result) -> Result:
    """What the pages show of a result. A baseline matters only to the author of a change, who sees it in the terminal."""

    def shown(figures: Figures) -> Figures:
        return {name: value for name, value in figures.items() if name not in UNPUBLISHED.get(result.benchmark, ())}

    series = [replace(own, rounds=list(map(shown, own.rounds))) for own in result.series if own.build == CURRENT]
    return replace(result, builds={CURRENT: result.builds[CURRENT]}, series=series)


def page(descriptions: Mapping[str, str], found: Mapping[str, Result]) -> str:
    sections = [
        section(published(found[name]), with_warnings(found[name], text)) for name, text in descriptions.items() if name in found
    ]
    return "\n\n".join([INTRODUCTION, *sections]) + "\n"


def unmeasured(descriptions: Mapping[str, str], found: Mapping[str, Result]) -> str:
    rows = [
        {"command": f"`benches/run {name}`", "what it measures": text.splitlines()[0].rstrip(".")}
        for name, text in descriptions.items()
        if name not in found
    ]
    return table(rows) if rows else "Every benchmark has a result."


def headline_cell(result: Result, label: str, variant: str, reference: str) -> str:
    series = result.find(variant)
    factors = ratios(series, result.find(reference)) if series else []
    if not series or not factors:
        return f"not measured: {variant}"
    is_time = next(iter(series.rounds[0])).endswith(", ms")
    # A ratio of times is inverted, so that a higher factor is better in every row.
    speed = median(1 / factor if is_time else factor for factor in factors)
    ranges = spread(series.values("ranges afterwards"))
    label = label.format(ranges="one range" if ranges == "1" else f"{ranges} ranges")
    figure = number(median(series.values())) + (" ms" if is_time else "/s")
    return f"**{number(speed)}×** {label} ({figure}{', one round' if len(factors) == 1 else ''})"


def headline(result: Result, load: str, base: str, good: Case, bad: Case) -> dict[str, str]:
    return {
        "load": f"[{load}](benches/RESULTS.md#{result.benchmark})",
        "compared with": base,
        "good case": headline_cell(result, *good),
        "bad case": headline_cell(result, *bad),
    }


def origins(used: Iterable[Result]) -> str:
    """Names the build and the machine once if all results share them, and otherwise those of each benchmark."""
    names: dict[str, list[str]] = {}
    for result in used:
        names.setdefault(f"{built(result)} on {hardware(result)}", []).append(f"`{result.benchmark}`")
    if len(names) == 1:
        return f"All figures are from {next(iter(names))}."
    lines = [f"* {', '.join(benchmarks)}: {origin}" for origin, benchmarks in names.items()]
    return "\n".join(["The benchmarks ran with different builds or machines:\n", *lines])


def headlines(found: Mapping[str, Result]) -> str:
    rows = [headline(found[name], load, base, good, bad) for name, load, base, good, bad in HEADLINES if name in found]
    if not rows:
        return "No figures are recorded. The [benchmarks](benches/README.md) list their commands."
    used = [found[name] for name in IN_README if name in found]
    members = " or ".join(sorted({result.parameters.get("BENCH_META_NODES", "3") for result in used}))
    method = "Each factor is Isotherm's speed divided by that of the other system, so higher is better.\n"
    method += f"Here 3 nodes, {members} meta members and the clients share one machine."
    if all(releases := [next_release(result) or 0 for result in used]):
        method += f" The measured code is older than release {max(releases)}."
    return f"{method}\n{origins(used)}\n\n{table(rows)}"


def zone_latencies(result: Result | None) -> str:
    if result is None:
        return "No figures are recorded. `benches/run zone-latency` measures them."
    rows: dict[str, dict[str, str]] = {}
    for series in published(result).series:
        case, _, load = series.variant.partition(": ")
        round_trip, _, request = case.partition(", ")
        cells = rows.setdefault(case, {"request": request, "round trip between zones": round_trip})
        cells[load] = f"{number(median(series.values()))} (p99 {number(median(series.values('p99, ms')))} ms)"
    return f"{table(rows.values())}\n\n`{result.command}` measured {built(result)} on {hardware(result)}."


def source(result: Result) -> str:
    return f"[`{result.benchmark}`](../../../benches/RESULTS.md#{result.benchmark}) measured {built(result)} on {hardware(result)}"


def event_costs(found: Mapping[str, Result]) -> str:
    parts = []
    if "meter" in found and (rows := sizing.cpu_times(published(found["meter"]))):
        parts += [f"{source(found['meter'])}. These are the CPU times of an event on all three replicas together:", table(rows)]
    if "soak" not in found or not (cost := sizing.costs(found["soak"])):
        return "\n\n".join([*parts, "The other costs are not recorded. `benches/run soak` measures them."])
    parts += [f"{source(found['soak'])}, with single events beside a dashboard, a backup and expiry:", table(sizing.measured(cost))]
    needs = table(sizing.needs(cost, *service) for service in sizing.SERVICES)
    return "\n\n".join([*parts, "**The next table is calculated from those costs**, for three nodes:", needs])


def with_generated(path: Path, generated: str) -> str:
    """The text of a page, with `generated` between its markers."""
    before, _, rest = path.read_text(encoding="utf-8").partition(BEGIN)
    _, end, after = rest.partition(END)
    require(end, f"{path} needs the lines {BEGIN.strip()} and {END}")
    return f"{before}{BEGIN}\n{generated}\n\n{END}{after}"


def current(found: Mapping[str, Result]) -> dict[str, Result]:
    """Without the results of other builds, once the whole set is of one. The soak takes too long to be repeated with each."""
    builds = {built(found[name]) if name in found else None for name in SET}
    if len(builds) > 1 or None in builds:
        return dict(found)
    return {name: result for name, result in found.items() if built(result) in builds or name == "soak"}


def update(root: Path, descriptions: Mapping[str, str], check: bool = False) -> None:
    """Writes the pages, or with `check` fails if that would change one."""
    recorded = {path.stem: results.read(path) for path in (root / "benches/results").glob("*.json")}
    unknown = sorted(recorded.keys() - descriptions.keys())
    require(not unknown, f"benches/results has files of no benchmark; remove them: {', '.join(unknown)}")
    found = current(recorded)
    for name in sorted(recorded.keys() - found.keys()):
        print(f"The pages leave out {name}, because its build is not that of the set of figures.", file=sys.stderr)
    texts = {
        "benches/RESULTS.md": page(descriptions, found),
        "benches/README.md": with_generated(root / "benches/README.md", unmeasured(descriptions, found)),
        "README.md": with_generated(root / "README.md", headlines(found)),
        PRODUCTION: with_generated(root / PRODUCTION, zone_latencies(found.get("zone-latency"))),
        SIZING: with_generated(root / SIZING, event_costs(found)),
    }
    for name, text in texts.items():
        path = root / name
        if not path.exists() or path.read_text(encoding="utf-8") != text:
            require(not check, f"{name} does not match benches/results: run benches/run --pages")
            path.write_text(text, encoding="utf-8")
