"""The bytes that a continuous backup writes for a new event."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from harness.cluster import Cluster, Json
from harness.process import COMMAND_MAX_S, require
from harness.results import Figures

DAY_S = 86_400
PATIENCE = ("--timeout", "10min")
MEASURED, CALCULATED = "measured bytes per event", "calculated bytes per event"


@dataclass(frozen=True)
class Base:
    """A full backup. `size` is the bytes of its files, and `content` the bytes of its keys and values."""

    size: int
    content: int
    events: int

    def share(self, events_between: float) -> float:
        """The bytes of the next base for each event until then. That base also has these events."""
        return self.size / self.events * (self.events + events_between) / events_between

    def compact_share(self, events_per_day: float, content_per_event: float) -> float:
        """`--compact` waits for a day, and until the changes have more content than the base."""
        return self.share(max(events_per_day, self.content / content_per_event))


def sizes(folder: Path) -> dict[Path, int]:
    return {path: path.stat().st_size for path in folder.rglob("*") if path.is_file()}


class Backup:
    """A directory with one base. `send` writes events at `rate`, and the history has got `history_rate`, both per second."""

    def __init__(self, cluster: Cluster, send: Callable[[], Json], rate: float, history_rate: float) -> None:
        self.cluster, self.send, self.rate, self.history_rate = cluster, send, rate, history_rate
        self.place = cluster.dir / "backup"
        self.follow = ("backup", "follow", self.place, "--compact", *PATIENCE)
        first = cluster.start(*self.follow, "--once")
        out, errors = first.communicate(timeout=COMMAND_MAX_S)
        require(first.returncode == 0, f"the first base has failed: {errors}")
        self.manifest: Json = json.loads(out.splitlines()[0])
        self.new_events = 0

    def turn(self) -> dict[str, Figures]:
        before, follower = sizes(self.place), self.cluster.start(*self.follow)
        try:
            sent = self.send()
        finally:
            # The follower writes a last segment before it ends.
            follower.terminate()
            _, errors = follower.communicate(timeout=60)
        require(follower.returncode == 0, f"the follower has ended with {follower.returncode}: {errors}")
        written = {path: size for path, size in sizes(self.place).items() if path not in before}
        require(all(path.parent.name == "segments" for path in written), "the follower has made a base that was not due")
        segments = [json.loads(path.read_text()) for path in written if path.suffix == ".json" and path.stem.isdecimal()]
        objects = [entry for segment in segments for entry in segment["objects"]]
        changes, content, size = (sum(entry[field] for entry in objects) for field in ("rows", "bytes", "size"))
        events = sent["counted"] + sent["refused"]
        # A counted event also changes its counter, but the events of one log entry share that change.
        require(events < changes <= events + sent["counted"], f"the segments have {changes} changes for {events} events")
        copied = max(segments, key=lambda segment: segment["until"])["rows"]
        rows = self.cluster.run("aggregate", "--fn", "count", *PATIENCE)["count"]
        require(copied == rows, f"the backup ends with {copied} rows, and the cluster has {rows}")
        self.new_events += events
        base = Base(self.manifest["size"], self.manifest["bytes"], sent["verified"]["events"] - self.new_events)
        measured = {MEASURED: sum(written.values()) / events, "before compression": content / events, "events": events}
        measured |= {"segments": len(segments), "base, MB": base.size / 1e6, "events in the base": base.events}
        return {"backup segments": measured} | self.calculated(base, measured[MEASURED], size / events, content / events)

    def calculated(self, base: Base, segments: float, merges: float, content: float) -> dict[str, Figures]:
        """The arguments are bytes per event. A merge writes the files of rows once more."""
        fast, slow = self.rate * DAY_S, self.history_rate * DAY_S
        compact, daily = base.compact_share(fast, content), base.share(fast)
        return {
            "whole backup with --compact": {CALCULATED: segments + merges + compact, "of bases": compact, "of merges": merges},
            "whole backup with daily bases": {CALCULATED: segments + daily, "of bases": daily},
            # These rows leave out the segments, whose measured sizes do not apply at this low rate.
            "bases with --compact at the history's rate": {CALCULATED: base.compact_share(slow, content)},
            "daily bases at the history's rate": {CALCULATED: base.share(slow)},
        }

    def finish(self) -> None:
        # The history that the follower protects would burden the later parts.
        for name in self.cluster.run("config", "show"):
            if name.startswith("protected.follow-"):
                self.cluster.run("config", "set", name, "")
        found = self.cluster.run("backup", "verify", self.place, "--deep")
        require(found["ok"] and not found["gaps"], f"the backup is not intact: {found}")
