"""What the tasks of a program have done, and the first failure among them."""

import asyncio
import re
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial

from harness.process import require
from harness.results import Figures

REFUSED_PAUSE_S = 0.5


class Busy(Exception):
    """The node has refused a request, and may take it later."""


class Tally:
    """`figures` go into the result, and `details` are only printed."""

    def __init__(self) -> None:
        self.figures: Figures = defaultdict(float)
        self.details: Figures = defaultdict(float)
        self.tasks: list[asyncio.Task[None]] = []
        self.stopped, self.failure, self.started = asyncio.Event(), "", time.monotonic()

    def spawn(self, name: str, work: Coroutine[None, None, None]) -> None:
        """`work` counts its successes under `name`."""
        self.figures.setdefault(name, 0)
        self.tasks.append(asyncio.create_task(work, name=name))
        self.tasks[-1].add_done_callback(partial(self.ended, name))

    def ended(self, name: str, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()) and not self.failure:
            why = "no answer in time" if isinstance(error, TimeoutError) else str(error) or repr(error)
            self.failure = f"{name}, after {time.monotonic() - self.started:.0f} s: {why}"
            self.stopped.set()

    def repeat(self, name: str, request: Callable[[], Awaitable[None]], pause_s: float) -> None:
        """Starts a client whose requests may be refused."""

        async def client() -> None:
            while True:
                try:
                    await request()
                    self.figures[name] += 1
                except Busy as why:
                    self.figures[f"{name} refused"] += 1
                    self.details[f"{name} refused ({re.sub('[0-9]+', 'N', str(why))})"] += 1
                    await asyncio.sleep(REFUSED_PAUSE_S)
                await asyncio.sleep(pause_s)

        self.spawn(name, client())
        self.figures.setdefault(f"{name} refused", 0)

    async def run(self, seconds: float) -> None:
        """Lets the tasks run for so long, unless one fails or `stopped` is set."""
        has_stopped, _ = await asyncio.wait([asyncio.create_task(self.stopped.wait())], timeout=seconds)
        for task in self.tasks:
            task.cancel()
        require(not self.failure, self.failure)
        starved = sorted({task.get_name() for task in self.tasks if not self.figures[task.get_name()]})
        require(has_stopped or not starved, f"no success in {seconds} s: {', '.join(starved)}")
