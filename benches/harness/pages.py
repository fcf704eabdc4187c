"""Generates RESULTS.md, the figures of the README and the list of benchmarks without a result from the JSON files."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import median

from harness import results
from harness.process import require
from harness.results import BASELINE, CURRENT, Figures, Result, Series

BEGIN, END = "<!-- figures -->\n", "<!-- /figures -->"
INTRODUCTION = """# Benchmark results

`benches/run --pages` generates this page; do not edit it. A cell shows the median of the rounds, with the lowest and the
highest in parentheses. A ratio compares the first figures of two rows within each round, so it can differ from the ratio
of their medians. Servers and clients share one machine. Unless a section says otherwise, a cluster has three nodes, three
meta members and 8 ranges with the scheduler off, and 256 clients use 100,000 keys of 16 bytes with values of 128 bytes.

Compare figures only within a section. Each section is a run of its own, and names its [build](README.md#builds). Even the
same load on the same build can differ widely between runs. Where a
command has `BASELINE`, an older binary took turns with the measured one; its figures are only in the JSON file.
The [method](README.md#method) applies to all sections."""
# The rows of the README's second table: the benchmark, the label, the variant, and the variant of the same run that it
# is compared with. The choice does not depend on the figures, so a loss is shown like a win.
HEADLINES = [
    ("merging", "put, 64 clients, default cluster, no totals", "64 clients: default cluster", "64 clients: etcd"),
    ("merging", "put, 64 clients, 8 kept ranges", "64 clients: 8 kept ranges", "64 clients: etcd"),
    ("ranges", "put, 256 clients, 512 kept ranges", "512 ranges", "8 ranges"),
    ("transfers", "transfer across two ranges, 256 clients", "transfer: Isotherm", "transfer: PostgreSQL"),
    ("transfers", "transfer across two ranges, 256 clients", "transfer: Isotherm", "transfer: etcd"),
    ("transfers", "the same with one hot account", "hot account: Isotherm", "hot account: PostgreSQL, 2 clients"),
    ("redis-pipelines", "GET in pipelines of 16", "GET, pipelines of 16: Isotherm", "GET, pipelines of 16: Redis"),
    ("redis-pipelines", "SET in pipelines of 16", "SET, pipelines of 16: Isotherm", "SET, pipelines of 16: Redis"),
    ("redis-pipelines", "rate limiter in Lua, one key", "limiter, one key: Isotherm", "limiter, one key: Redis"),
    (
        "redis-pipelines",
        "rate limiter in Lua, a key per user",
        "limiter, a key per user: Isotherm",
        "limiter, a key per user: Redis",
    ),
    ("totals", "total of 5,000,000 rows by a scan", "5,000,000 rows, scan", "5,000,000 rows, PostgreSQL"),
    ("totals", "total of 5,000,000 rows from an index", "5,000,000 rows, index", ""),
    ("scheduler", "put to a hot spot, 64 clients", "64 clients, scheduler on", "64 clients, scheduler off"),
    ("hotspot", "get of a spread hot spot, CPU quota per node", "reads, spread", "reads, one leader"),
    ("hot-key", "get of one key on three nodes, CPU quota per node", "three nodes", "one leader"),
    ("failover", "longest put when a node is killed, 8 ranges", "8 ranges", ""),
]
IN_README = list(dict.fromkeys(["compare", "tpch", *(name for name, *_ in HEADLINES)]))
# This difference to a new node includes the Raft log, whose size varies so much that the figure can be negative.
UNPUBLISHED = {("expiry", "MB after")}
OWN_COLUMNS = {"Isotherm": "Isotherm, Rust client", "Isotherm, unary": "Isotherm, unary gRPC"}
# The cases of `tpch` in the README, and the base of each.
SQL_COLUMNS = {
    "first after the import": "DuckDB",
    "repeated": "DuckDB",
    "beside updates": "DuckDB",
    "first after a restart": "PostgreSQL with `jsonb`",
}
# Columns whose figures would mislead without what their system leaves out.
CAVEATS = {
    "PostgreSQL": "PostgreSQL has no failover here.",
    "Redis": "Redis syncs only on its primary, so a failover can lose writes.",
    "NATS JetStream": "Before version 2.10, NATS replies without a sync, so a power failure can lose writes.",
}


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
    ratio = spread(ratios(series, result.find(series.reference, series.build) or result.find(series.reference)))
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
    figures = "\n\n".join(table(rows, transposed=len(rows[0]) > 12) for rows in by_quantity.values())
    return "\n\n".join([f"## {result.benchmark}", description, figures, "\n".join(f"* {fact}" for fact in facts)])


def published(result: Result) -> Result:
    """What the pages show of a result. A baseline matters only to the author of a change, who sees it in the terminal."""

    def shown(figures: Figures) -> Figures:
        return {name: value for name, value in figures.items() if (result.benchmark, name) not in UNPUBLISHED}

    series = [replace(own, rounds=list(map(shown, own.rounds))) for own in result.series if own.build == CURRENT]
    return replace(result, builds={CURRENT: result.builds[CURRENT]}, series=series)


def page(descriptions: Mapping[str, str], found: Mapping[str, Result]) -> str:
    sections = [section(published(found[name]), text) for name, text in descriptions.items() if name in found]
    return "\n\n".join([INTRODUCTION, *sections]) + "\n"


def unmeasured(descriptions: Mapping[str, str], found: Mapping[str, Result]) -> str:
    rows = [
        {"command": f"`benches/run {name}`", "what it measures": text.splitlines()[0].rstrip(".")}
        for name, text in descriptions.items()
        if name not in found
    ]
    return table(rows) if rows else "Every benchmark has a result."


def measure_of(series: Series) -> tuple[str, str]:
    """The quantity and the unit of its first figure."""
    name = next(iter(series.rounds[0]))
    if name.startswith("CPU"):
        return "CPU time", " µs"
    return ("time", " ms") if name.endswith(", ms") else ("rate", "/s")


def figure(series: Series) -> str:
    ranges = spread(series.values("ranges afterwards"))
    layout = ranges and f" in {ranges} range{'' if ranges == '1' else 's'}"
    return number(median(series.values())) + measure_of(series)[1] + layout


def comparison(result: Result) -> str:
    rows: dict[str, dict[str, str]] = {}
    for series in result.series:
        load, _, system = series.variant.partition(": ")
        if series.build == CURRENT and load.startswith(("put", "get", "sum")):
            ratio = ratios(series, result.find(series.reference))
            suffix = f" ({number(median(ratio))} × {short(series.reference, series.variant)})" if ratio else ""
            rows.setdefault(load, {})[OWN_COLUMNS.get(system, system)] = figure(series) + suffix
    if not rows:
        return ""
    caveats = [text for system, text in CAVEATS.items() if any(system in cells for cells in rows.values())]
    # The sum runs first, but has the fewest columns.
    loads = sorted(rows, key=lambda load: load.startswith("sum"))
    lines = [
        "[This comparison](benches/RESULTS.md#compare) uses a cluster with default settings, which answers the sums first.",
        f"\n{table({'load': load} | rows[load] for load in loads)}\n",
        "The Rust client sends batches, while unary gRPC makes one call per operation, as the client of etcd does.",
        "Isotherm reads by the leader's lease, while etcd confirms reads with a quorum.",
        "The sum is repeated without writers, so Isotherm answers it from cached columns. The client of etcd reads all rows.",
    ]
    return "\n".join(lines + caveats)


def sql_comparison(result: Result) -> str:
    rows: dict[str, dict[str, str]] = {}
    for series in result.series:
        query, _, case = series.variant.partition(": ")
        if case in SQL_COLUMNS:
            ratio = ratios(series, result.find(series.reference))
            suffix = f" ({number(median(ratio))} × {SQL_COLUMNS[case]})" if ratio else ""
            rows.setdefault(query, {"SQL": query})[case] = figure(series) + suffix
    lead = (
        "[These queries](benches/RESULTS.md#tpch) read TPC-H's `lineitem` at scale factor "
        f"{result.parameters['BENCH_SCALE']}.\n"
        "The rows are JSON records without an index, and leaders [cache their columns](docs/book/programming/columns.md).\n"
        "Ratios are of times, so lower is faster. The updates share the cores with the queries, while the peers have no\n"
        "writers. The first queries have fewer rounds."
    )
    return f"{lead}\n\n{table(rows.values())}"


def other_runs(found: Mapping[str, Result]) -> str:
    rows = []
    for name, label, variant, reference in HEADLINES:
        if (result := found.get(name)) and (series := result.find(variant)):
            base = result.find(reference)
            ratio, quantity = ratios(series, base), measure_of(series)[0]
            rows.append(
                {
                    "load": f"[{label}](benches/RESULTS.md#{name})",
                    "Isotherm": figure(series),
                    "base": f"{short(reference, variant)}: {figure(base)}" if base else "",
                    "Isotherm / base": f"{number(median(ratio))} × the {quantity}" if ratio else "",
                }
            )
    lead = "The next figures come from separate benchmarks. Compare each only with its base, with which it took turns."
    return f"{lead}\n\n{table(rows)}" if rows else ""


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
    tables = {"compare": comparison, "tpch": sql_comparison}
    parts = [render(found[name]) for name, render in tables.items() if name in found]
    parts = [part for part in (*parts, other_runs(found)) if part]
    if not parts:
        return "No figures are recorded. The [benchmarks](benches/README.md) list their commands."
    used = [found[name] for name in IN_README if name in found]
    members = " or ".join(sorted({result.parameters.get("BENCH_META_NODES", "3") for result in used}))
    method = (
        f"In these runs, 3 nodes, {members} meta members and the clients share one machine.\n"
        "A figure is the median of several rounds. A ratio is the median of the ratios within each round, so it can\n"
        "differ from the ratio of two figures. `make figures` runs the same benchmarks with the `dist` build.\n"
        f"{origins(used)}"
    )
    return "\n\n".join([method, *parts])


def with_generated(path: Path, generated: str) -> str:
    """The text of a page, with `generated` between its markers."""
    before, _, rest = path.read_text(encoding="utf-8").partition(BEGIN)
    _, end, after = rest.partition(END)
    require(end, f"{path} needs the lines {BEGIN.strip()} and {END}")
    return f"{before}{BEGIN}\n{generated}\n\n{END}{after}"


def update(root: Path, descriptions: Mapping[str, str], check: bool = False) -> None:
    """Writes the pages, or with `check` fails if that would change one."""
    found = {path.stem: results.read(path) for path in (root / "benches/results").glob("*.json")}
    unknown = sorted(found.keys() - descriptions.keys())
    require(not unknown, f"benches/results has files of no benchmark; remove them: {', '.join(unknown)}")
    texts = {
        "benches/RESULTS.md": page(descriptions, found),
        "benches/README.md": with_generated(root / "benches/README.md", unmeasured(descriptions, found)),
        "README.md": with_generated(root / "README.md", headlines(found)),
    }
    for name, text in texts.items():
        path = root / name
        if not path.exists() or path.read_text(encoding="utf-8") != text:
            require(not check, f"{name} does not match benches/results: run benches/run --pages")
            path.write_text(text, encoding="utf-8")
