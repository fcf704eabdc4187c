"""The benchmarks, in the order of the page. The docstring of each is printed above its table."""

from typing import Protocol

from harness.benchmarks import (
    backup,
    billing,
    column_writes,
    compare,
    cpu,
    dashboard_faults,
    event_bytes,
    events,
    failover,
    growth,
    hot_key,
    hotspot,
    imports,
    large_joins,
    merging,
    meter,
    old_table,
    overload,
    postgres_port,
    ranges,
    redis_multiplexed,
    redis_pipelines,
    scans,
    soak,
    steady,
    steady_leaders,
    syncs,
    tables,
    totals,
    tpch,
    transfers,
    zone_faults,
    zone_latency,
)
from harness.run import Run


class Benchmark(Protocol):
    def measure(self, run: Run) -> None: ...


BENCHMARKS: dict[str, Benchmark] = {
    "meter": meter,
    "tables": tables,
    "event-bytes": event_bytes,
    "compare": compare,
    "tpch": tpch,
    "events": events,
    "billing": billing,
    "large-joins": large_joins,
    "postgres-port": postgres_port,
    "column-writes": column_writes,
    "dashboard-faults": dashboard_faults,
    "soak": soak,
    "old-table": old_table,
    "overload": overload,
    "merging": merging,
    "redis-pipelines": redis_pipelines,
    "redis-multiplexed": redis_multiplexed,
    "totals": totals,
    "transfers": transfers,
    "ranges": ranges,
    "growth": growth,
    "hotspot": hotspot,
    "hot-key": hot_key,
    "failover": failover,
    "zone-faults": zone_faults,
    "zone-latency": zone_latency,
    "steady-leaders": steady_leaders,
    "cpu": cpu,
    "scans": scans,
    "import": imports,
    "backup": backup,
    "steady": steady,
    "syncs": syncs,
}
DESCRIPTIONS = {name: str(module.__doc__).strip() for name, module in BENCHMARKS.items()}
