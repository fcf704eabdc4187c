"""Figures over time, from activities that run beside each other."""

import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from harness.results import Figures
from harness.run import Run

# By the heading of a column: what makes its figure of the samples.
Summaries = Mapping[str, Callable[[list[float]], float]]


class Samples:
    """Any thread may add some."""

    def __init__(self, summaries: Summaries) -> None:
        self.summaries, self.lock = summaries, threading.Lock()
        self.values: dict[str, list[float]] = defaultdict(list)

    def add(self, figures: Figures) -> None:
        with self.lock:
            for name, value in figures.items():
                self.values[name].append(value)

    def take(self) -> Figures:
        """Ends an interval. Without samples a sum is zero, and any other figure is missing."""
        with self.lock:
            values, self.values = self.values, defaultdict(list)
        return {name: summary(values[name]) for name, summary in self.summaries.items() if values[name] or summary is sum}


@contextmanager
def repeated(run: Run, what: str, action: Callable[[], object], period_s: float, first_s: float = 0) -> Iterator[None]:
    """Calls `action` during the block. A slow call delays the next, and the end of the block waits for it."""
    done = threading.Event()

    def repeat() -> None:
        due = time.monotonic() + first_s
        while not done.wait(due - time.monotonic()):
            with run.surviving(what):
                action()
            due = max(due + period_s, time.monotonic())

    with ThreadPoolExecutor(1) as pool:
        repeating = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        repeating.result()
