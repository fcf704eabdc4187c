"""Light clients and `status`. Attempts begin on a schedule, so that one that hangs does not hide a recovery."""

import asyncio
import itertools
import json
import math
import time
from collections.abc import Collection, Coroutine, Sequence
from pathlib import Path

from harness.process import FAILURES, require
from harness.zones.client import Client
from harness.zones.cluster import PREFIXES, ZonedCluster
from harness.zones.recovery import Attempt, names

KEY_EVERY_S, STATUS_EVERY_S, REPLY_MAX_S = 0.33, 1, 1


class Probes:
    def __init__(self, cluster: ZonedCluster, zones: Sequence[int]) -> None:
        self.cluster = cluster
        clients = [Client(cluster.network, zone) for zone in zones]
        self.clients = {f"{prefix}from-{client.zone}": client for prefix in PREFIXES for client in clients}
        self.keys: dict[str, list[Attempt]] = {key: [] for key in self.clients}
        self.statuses: list[Attempt] = []
        self.tasks: list[asyncio.Task[None]] = []

    def spawn(self, work: Coroutine[None, None, None]) -> None:
        self.tasks.append(asyncio.create_task(work))

    async def aclose(self) -> None:
        for task in self.tasks:
            task.cancel()
        outcomes = await asyncio.gather(*self.tasks, return_exceptions=True)
        for client in self.clients.values():
            client.close()
        for outcome in outcomes:
            if isinstance(outcome, Exception):
                raise outcome

    async def use_keys(self) -> None:
        for key in itertools.cycle(self.keys):
            self.spawn(self.use(key))
            await asyncio.sleep(KEY_EVERY_S / len(self.keys))

    async def use(self, key: str) -> None:
        attempt, client = Attempt(time.monotonic()), self.clients[key]
        self.keys[key].append(attempt)
        try:
            (written,) = await client.call(REPLY_MAX_S, ("INCR", key))
            attempt.write_s = time.monotonic() - attempt.began
            (read,) = await client.call(REPLY_MAX_S, ("GET", key))
        except FAILURES as error:
            attempt.text = str(error)
        else:
            require(int(read) >= int(written), f"{key} was {read} after an increment to {written}")
            attempt.is_good = True
        attempt.ended = time.monotonic()

    async def watch_status(self, faulty: Collection[int]) -> None:
        while True:
            await asyncio.sleep(STATUS_EVERY_S)
            self.spawn(self.status(faulty))

    async def status(self, faulty: Collection[int]) -> None:
        attempt = Attempt(time.monotonic())
        self.statuses.append(attempt)
        # The status of three nodes fits into the pipe.
        command = self.cluster.start("status")
        while command.poll() is None:
            await asyncio.sleep(0.05)
        out, error = command.communicate()
        status = json.loads(out or "{}")
        problems = [*status.get("problems", []), *status.get("warnings", [])]
        attempt.is_good = any(names(problem, faulty) for problem in problems)
        attempt.ended, attempt.text = time.monotonic(), " | ".join(problems) or error

    def complete_until(self) -> float:
        """All attempts on keys that began before this time have ended."""
        waiting = (one.began for attempts in self.keys.values() for one in attempts if one.ended == math.inf)
        return min(waiting, default=time.monotonic())

    def write(self, path: Path, start: float) -> None:
        """A line for each attempt, with times from `start`."""
        attempts = [(name, one) for name, some in (self.keys | {"status": self.statuses}).items() for one in some]
        with path.open("w", encoding="utf-8") as log:
            for name, one in sorted(attempts, key=lambda pair: pair[1].began):
                outcome = "unfinished" if one.ended == math.inf else "good" if one.is_good else "bad"
                detail = repr(one.text) if one.text or name == "status" else f"write {one.write_s * 1000:.1f} ms"
                print(f"{one.began - start:6.2f} {one.ended - start:6.2f} {name} {outcome} {detail}", file=log)
