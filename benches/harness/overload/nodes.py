"""A cluster with equal CPU quotas, and faults of its first node."""

import math
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

from harness import quota
from harness.cluster import REPLICAS, Cluster, kill, metric, metric_lines
from harness.process import require, wait_until
from harness.results import CURRENT
from harness.run import Run
from harness.zones.cluster import slow_sync_library

FAULT_S = 5


class Nodes:
    """A cluster whose nodes can have CPU quotas and faults. It runs until `run.stack` is closed."""

    def __init__(self, run: Run, binary: Path, ranges: int, has_quota: bool, can_stall: bool = False) -> None:
        self.wrappers: list[list[object]] = [[] for _ in range(REPLICAS)]
        if has_quota:
            percent = run.count("BENCH_QUOTA", 25)
            period_us = max(quota.PERIOD_US, math.ceil(quota.QUOTA_MIN_US * 100 / percent))
            self.wrappers = [quota.entering(quota.create(run, percent, period_us)) for _ in range(REPLICAS)]
        self.stall_file = run.folder() / "stall"
        if can_stall:
            library = slow_sync_library(run.folder(), FAULT_S * 1000)
            self.wrappers[0] += ["env", f"LD_PRELOAD={library}", f"SLOW_SYNC_FILE={self.stall_file}"]
        self.servers = run.cluster(binary, "--redis", "--postgres", ranges=ranges)
        # Both binaries get their load from the same generator.
        self.cluster = self.servers.driven_by(run.binaries[CURRENT])
        if logs := run.env.get("BENCH_LOGS"):
            run.stack.callback(keep_logs, self.cluster, Path(logs))
        for node, wrapper in zip(self.cluster.nodes(), self.wrappers, strict=True):
            if wrapper:
                kill(node, signal.SIGTERM)
                self.servers.up(wrapper)
        wait_until("the cluster is healthy", lambda: self.cluster.succeeds("status"), 30)

    def votes(self) -> dict[int, float]:
        """The votes that each process has requested, by its pid."""
        processes = self.cluster.nodes() + self.cluster.nodes("meta")
        return {process["pid"]: metric(process, "isotherm_vote_requests_total") for process in processes}

    def kill_first(self) -> None:
        kill(self.cluster.nodes()[0])
        time.sleep(FAULT_S)
        self.servers.up(self.wrappers[0])

    def stall_first(self) -> None:
        """The next sync of the node takes `FAULT_S`."""
        self.stall_file.touch()
        time.sleep(0.5)
        require(self.stall_file.stat().st_size, "no sync of the node was stalled")
        self.stall_file.unlink()


def keep_logs(cluster: Cluster, parent: Path) -> None:
    parent.mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix=time.strftime("%H%M%S-"), dir=parent))
    for log in cluster.log_files():
        shutil.copy(log, folder)
    for node in cluster.running():
        (folder / f"node-{node['id']}.metrics").write_text("\n".join(metric_lines(node)))
    print(f"logs and metrics: {folder}", file=sys.stderr)
