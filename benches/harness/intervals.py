"""Figures over time, from activities that run beside each other."""

import threading
import time
from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from harness.results import Figures
from harness.run import Run

# Maps the heading of a column to the function that computes its figure from the samples.
Summaries = Mapping[str, Callable[[list[float]], float]]


class Samples:
    """Any thread may add some. Each keeps its time, so that the seconds of a figure can be chosen afterwards."""

    def __init__(self, summaries: Summaries) -> None:
        self.summaries, self.lock, self.start = summaries, threading.Lock(), time.monotonic()
        self.values: dict[str, list[tuple[float, float]]] = defaultdict(list)

    def restart(self) -> None:
        with self.lock:
            self.values.clear()
            self.start = time.monotonic()

    def now(self) -> float:
        return time.monotonic() - self.start

    def add(self, figures: Figures) -> None:
        with self.lock:
            for name, value in figures.items():
                self.values[name].append((self.now(), value))

    def of(self, name: str) -> list[tuple[float, float]]:
        """The times and the values."""
        with self.lock:
            return list(self.values[name])

    def during(self, seconds: Container[int]) -> Figures:
        """Without samples a sum is zero, and any other figure is missing."""
        values = {name: [value for at, value in self.of(name) if int(at) in seconds] for name in self.summaries}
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
