"""A continuous backup: its lag, its size and its restore."""

import json
import sys
import threading
import time
from collections.abc import Iterable

from harness import sizing
from harness.cluster import PANIC, Cluster, Json
from harness.process import require, wait_until
from harness.results import Figures
from harness.run import Run
from harness.upkeep.backup import PATIENCE, sizes

LAG = "backup lag, s"
LOGICAL_BITS = 18


def content(cluster: Cluster) -> Json:
    found = cluster.run("aggregate", "--fn", "count,digest", *PATIENCE)
    return {name: found[name] for name in ("count", "digest")}


class Backup:
    """A running `backup follow` that has caught up."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.place = cluster, cluster.dir / "backup"
        require(cluster.succeeds("backup", "follow", self.place, "--compact", "--once", *PATIENCE), "the first backup has failed")
        self.base_bytes = self.size()
        self.follower = cluster.start("backup", "follow", self.place, "--compact")
        self.has_panicked = False
        # The follower would block on a full pipe.
        for pipe in (self.follower.stdout, self.follower.stderr):
            threading.Thread(target=self.relay, args=(pipe or (),), daemon=True).start()

    def relay(self, lines: Iterable[str]) -> None:
        for line in lines:
            if PANIC in line:
                self.has_panicked = True
            sys.stderr.write(f"backup: {line}")

    def size(self) -> int:
        return sum(sizes(self.place).values())

    def end(self) -> float:
        """The newest instant that can be restored, in seconds since 1970."""
        out, errors = self.cluster.start("backup", "list", self.place).communicate(timeout=600)
        require(out, f"no backup is listed: {errors}")
        newest = json.loads(out.splitlines()[-1])
        return (int(newest.get("restorable_until") or newest["at"]) >> LOGICAL_BITS) / 1000

    def lag(self) -> float:
        """The clock is read last, so that a slow listing cannot hide a lag."""
        end = self.end()
        return max(0, time.time() - end)

    def verify(self) -> int:
        """Stops the follower, and returns the number of segments."""
        require(self.follower.poll() is None, f"the follower has ended with {self.follower.returncode}")
        now = time.time()
        wait_until("the backup has the last event", lambda: self.end() >= now)
        self.follower.terminate()
        require(self.follower.wait(60) == 0, f"the follower has stopped with {self.follower.returncode}")
        found = self.cluster.run("backup", "verify", self.place, "--deep")
        require(found["ok"] and not found["gaps"], f"the backup is not intact: {found}")
        require(not self.has_panicked, "a panic in the follower")
        return int(found["segments"])

    def restore(self, run: Run, expected: Json) -> Figures:
        with run.new_cluster(self.cluster.binary, *PATIENCE, ranges=None) as target:
            begun = time.monotonic()
            target.run("restore", self.place, "--latest", "--yes", *PATIENCE)
            seconds, found = time.monotonic() - begun, content(target)
        require(found == expected, f"the restored cluster has {found} instead of {expected}")
        return {sizing.RESTORED: seconds, sizing.ROWS: found["count"]}
