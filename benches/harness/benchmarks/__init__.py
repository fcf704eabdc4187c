"""The benchmarks, in the order of the page. The docstring of each is printed above its table."""

from typing import Protocol

from harness.benchmarks import (
    aggregates,
    append,
    backup,
    compare,
    cpu,
    deleted_space,
    failover,
    get_bytes,
    hotspot,
    import_beside,
    import_formats,
    import_memory,
    imports,
    increments,
    index_cost,
    index_ranges,
    index_rebuild,
    index_sleeping,
    index_writers,
    keys,
    load,
    messages,
    profile,
    ranges,
    recover_meta,
    restart,
    scan,
    scheduler,
    steady,
    syncs,
    tls,
    totals,
    values,
)
from harness.run import Run


class Benchmark(Protocol):
    def measure(self, run: Run) -> None: ...


BENCHMARKS: dict[str, Benchmark] = {
    "compare": compare,
    "load": load,
    "totals": totals,
    "ranges": ranges,
    "scheduler": scheduler,
    "hotspot": hotspot,
    "failover": failover,
    "recover-meta": recover_meta,
    "cpu": cpu,
    "scan": scan,
    "aggregates": aggregates,
    "index-writers": index_writers,
    "index-ranges": index_ranges,
    "index-sleeping": index_sleeping,
    "index-cost": index_cost,
    "index-rebuild": index_rebuild,
    "values": values,
    "keys": keys,
    "increments": increments,
    "append": append,
    "tls": tls,
    "import": imports,
    "import-beside": import_beside,
    "import-formats": import_formats,
    "import-memory": import_memory,
    "get-bytes": get_bytes,
    "deleted-space": deleted_space,
    "backup": backup,
    "restart": restart,
    "steady": steady,
    "syncs": syncs,
    "messages": messages,
    "profile": profile,
}
DESCRIPTIONS = {name: str(module.__doc__).strip() for name, module in BENCHMARKS.items()}
