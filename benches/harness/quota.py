"""Clusters whose nodes each have a CPU quota, so that more nodes have more CPU, as on separate machines."""

import signal
import tempfile
from pathlib import Path

from harness.cluster import Cluster, kill
from harness.process import Skipped, require, wait_until
from harness.run import Run

GROUPS = Path("/sys/fs/cgroup")
# Short, so that a node that has used its quota waits for milliseconds, not for a tenth of a second.
PERIOD_US = 20_000
# The kernel refuses a smaller quota.
QUOTA_MIN_US = 1000


def remove(group: Path) -> None:
    wait_until("the control group is empty", lambda: not (group / "cgroup.procs").read_text(), 30)
    group.rmdir()


def create(run: Run, percent: int, period_us: int) -> Path:
    is_v1, quota_us = (GROUPS / "cpu").is_dir(), period_us * percent // 100
    require(quota_us >= QUOTA_MIN_US, f"BENCH_QUOTA takes at least {QUOTA_MIN_US * 100 // period_us}")
    try:
        root = GROUPS / "cpu" if is_v1 else GROUPS
        (root / "cgroup.procs").stat()
        group = Path(tempfile.mkdtemp(prefix="isotherm-bench-", dir=root))
        run.stack.callback(remove, group)
        if is_v1:
            (group / "cpu.cfs_period_us").write_text(str(period_us))
            (group / "cpu.cfs_quota_us").write_text(str(quota_us))
        else:
            (group / "cpu.max").write_text(f"{quota_us} {period_us}")
    except OSError as error:
        raise Skipped(f"cannot make control groups with a CPU quota; run it as root ({error})") from error
    return group


def limited(run: Run, binary: Path, nodes: int, percent: int, period_us: int = PERIOD_US) -> Cluster:
    """Restarts each node inside of its group, as in a container, so that it detects its limit."""
    groups = [create(run, percent, period_us) for _ in range(nodes)]
    cluster = run.cluster(binary, "--nodes", nodes, ranges=1)
    for node, group in zip(cluster.nodes(), groups, strict=True):
        kill(node, signal.SIGTERM)
        cluster.up(["sh", "-c", 'echo $$ >"$0" && exec "$@"', group / "cgroup.procs"])

    def knows_limits() -> bool:
        return all(round(node["capacity_cores"] * 100) <= percent for node in cluster.run("status")["nodes"])

    # Right after a restart the cluster may not be healthy yet, and `status` fails until it is.
    wait_until("the cluster is healthy", lambda: cluster.succeeds("status"), 30)
    wait_until("the nodes report their limits", knows_limits, 30)
    return cluster
