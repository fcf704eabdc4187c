"""The writes that a continuous backup loses with all disks.

`backup follow` runs with its defaults, while one client adds numbered rows. Then all processes get SIGKILL, and a new
cluster restores the last instant that `backup list` names. The rounds spread their kills over the ten seconds of a
segment. A round fails unless the restored rows are the first ones, without a gap.
"""

import itertools
import time
from collections.abc import Iterator
from pathlib import Path

from harness import resp
from harness.cluster import kill
from harness.process import require, wait_until
from harness.results import Figures
from harness.run import Run, Variant

# After the first segment with writes.
KILLS_S = (19.5, 11.5, 13.5, 15.5, 17.5)
PAUSE_S = 0.005


def lose_everything(run: Run, binary: Path, seconds: float) -> Figures:
    acknowledged: list[float]
    folder, acknowledged = run.folder(), []
    with run.new_cluster(binary, "--redis") as lost, resp.connect(lost.nodes()[0]["redis"]) as port:
        follower = lost.start("backup", "follow", folder)
        wait_until("the first backup is complete", lambda: any(folder.glob("*/manifest.json")), 60)
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            resp.send(port, "SET", f"row/{len(acknowledged):09}", str(len(acknowledged)))
            acknowledged.append(time.monotonic())
            time.sleep(PAUSE_S)
        follower.kill()
        for process in lost.nodes() + lost.nodes("meta"):
            kill(process)
    with run.new_cluster(binary) as new:
        new.run("restore", folder, "--at", new.run("backup", "list", folder)["restorable_until"])
        total = new.run("aggregate", "--fn", "count,max")
    restored = total["count"]
    require(restored and total["max"] == restored - 1, f"the restored rows have a gap: {total}")
    return {"lost, s": acknowledged[-1] - acknowledged[restored - 1], "rows lost": len(acknowledged) - restored}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    kills = itertools.cycle(KILLS_S)
    yield Variant("all processes and disks", lambda: lose_everything(run, binary, next(kills)))


def measure(run: Run) -> None:
    run.alternate(variants)
