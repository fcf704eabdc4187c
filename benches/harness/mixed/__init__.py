"""Loads on the gRPC and Redis ports of one node. They need the Python package, so they run as programs of their own.

| module | contents |
|---|---|
| __main__ | the programs `loads`, `probe` and `query` |
| grpc_loads, redis_loads | the loads |
| probe | small requests that must succeed |
| tally | counts, and what ends a program |
"""

import json
import sys
from functools import cache
from pathlib import Path

from harness.cluster import Cluster, Command
from harness.process import COMMAND_MAX_S, ROOT, output, require
from harness.results import Figures

IMPORTED = "bulk/"


@cache
def python() -> Path:
    script = ROOT / "scripts/deps.sh"
    output(script, "package-tools")
    return Path(output(script, "--dir", "package-tools").strip()) / "newest/bin/python"


def start(cluster: Cluster, program: str, **arguments: object) -> Command:
    wrapper = ["env", f"PYTHONPATH={ROOT / 'benches'}:{ROOT / 'client/python/src'}", "GRPC_VERBOSITY=NONE"]
    given = json.dumps(arguments | {"node": cluster.nodes()[0]})
    return cluster.driven_by(python()).start("-m", __name__, program, given, wrapper=wrapper)


def figures(program: Command) -> Figures:
    """Waits for a program. Prints what it has counted, also if it has failed."""
    out, err = program.communicate(timeout=COMMAND_MAX_S)
    report = json.loads(out) if out else {"figures": {}, "details": {}}
    for name, value in (report["figures"] | report["details"]).items():
        print(f"{name}: {value:,.0f}", file=sys.stderr)
    require(program.returncode == 0, err.strip() or f"it ended with {program.returncode}")
    return dict(report["figures"])
