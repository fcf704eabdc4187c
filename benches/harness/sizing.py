"""The tables of the manual's page on sizing: what an event costs, and what a service therefore needs."""

from collections.abc import Mapping
from statistics import median

from harness.results import Result

Row = dict[str, str]
# The rows and figures that `soak` records. The page leaves out the CPU time, because that run can fall behind its load.
PER_EVENT, NEW_NODE, RESTORE = "per event", "a new node", "restore"
CPU, DISK, BASE, CHANGES = (
    "CPU of all nodes, µs",
    "disk of a node, bytes",
    "base of the backup, bytes",
    "changes in the backup, bytes",
)
REPLACED, RESTORED, ROWS = "replaced, s", "restored, s", "rows"

SENDERS = {
    "16 clients": "singly, 16 at a time",
    "256 clients": "singly, 256 at a time",
    "4 clients with batches of 250": "in batches of 250",
}
LAYOUTS = {"one-range": "counter beside its events", "spread": "counter in another range"}
# Events per second, and the months for which they are kept. Larger services would be too far from the measured table.
SERVICES = ((1, 6), (10, 3), (10, 12), (100, 3))
DAY_S = 86_400
MONTH_S = 30 * DAY_S
COUNTS = {"": 1, " thousand": 1e3, " million": 1e6, " billion": 1e9}
BYTES = {" bytes": 1, " kB": 1e3, " MB": 1e6, " GB": 1e9, " TB": 1e12}
TIMES = {" s": 1, " min": 60, " h": 3600}


def rounded(value: float, units: Mapping[str, float]) -> str:
    """Two digits, because more would claim a precision that no other machine repeats."""
    unit = max((unit for unit, size in units.items() if size <= max(1, value)), key=units.__getitem__)
    return f"{float(f'{value / units[unit]:.2g}'):,g}{unit}"


def figure(result: Result, variant: str, name: str) -> float | None:
    values = series.values(name) if (series := result.find(variant)) else []
    return median(values) if values else None


def cpu_times(meter: Result) -> list[Row]:
    rows = []
    for variant, label in SENDERS.items():
        times = {head: figure(meter, f"{variant}: {layout}", "CPU of the nodes, µs") for layout, head in LAYOUTS.items()}
        if cells := {head: rounded(time, {" µs": 1}) for head, time in times.items() if time}:
            rows.append({"events arrive": label} | cells)
    return rows


def costs(soak: Result) -> dict[str, float] | None:
    """The costs of one event, or None unless the soak has measured them all."""
    sources = dict.fromkeys((DISK, BASE, CHANGES), PER_EVENT) | {REPLACED: NEW_NODE, RESTORED: RESTORE, ROWS: RESTORE}
    found = {name: value for name, variant in sources.items() if (value := figure(soak, variant, name))}
    if len(found) < len(sources):
        return None
    return found | {name: found[name] / found[ROWS] for name in (REPLACED, RESTORED)}


def measured(cost: dict[str, float]) -> list[Row]:
    cells = {
        "disk space of one replica, with its columns": rounded(cost[DISK], BYTES),
        "in the base of a backup": rounded(cost[BASE], BYTES),
        "in the segments of a backup": rounded(cost[CHANGES], BYTES),
        "time to copy it to a new node": rounded(cost[REPLACED] * 1e6, {" µs": 1}),
        "time to restore it": rounded(cost[RESTORED] * 1e6, {" µs": 1}),
    }
    return [{"cost": name, "per event": cell} for name, cell in cells.items()]


def needs(cost: dict[str, float], rate: int, months: int) -> Row:
    events = rate * months * MONTH_S
    return {
        "events/s": f"{rate:,}",
        "months": str(months),
        "events": rounded(events, COUNTS),
        "disk of a node": rounded(events * cost[DISK], BYTES),
        "one base": rounded(events * cost[BASE], BYTES),
        "segments of a day": rounded(rate * DAY_S * cost[CHANGES], BYTES),
        "new node": rounded(events * cost[REPLACED], TIMES),
        "restore": rounded(events * cost[RESTORED], TIMES),
    }
