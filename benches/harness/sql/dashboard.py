"""The dashboard of `bench meter`, as a client that keeps every answer and outlasts faults."""

import json
import math
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from harness.cluster import Cluster
from harness.process import FAILURES, require
from harness.results import Figures
from harness.sql import isotherm

EVENTS, COUNTERS = "bench-meter/usage/", "bench-meter/used/"
TOTAL = f'select feature, sum(units) from "{EVENTS}" where counted group by feature'
PERIOD_S, PAUSE_S, RETRIES_MAX_S = 1, 0.1, 60
# The second answer shows a leader that changes only after the command has returned.
ANSWERS_AFTER = 2


class Dashboard:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.stack = cluster, ExitStack()
        self.shell: isotherm.Shell | None = None
        self.totals: dict[str, int] = {}
        self.failures, self.fault_end = 0, math.inf

    def close(self) -> None:
        self.stack.close()
        self.shell = None

    def ask(self) -> tuple[float, float]:
        """Returns when it first asked, and when it had an answer."""
        begun = time.monotonic()
        while True:
            try:
                self.shell = self.shell or self.stack.enter_context(isotherm.connect(self.cluster))
                answer = self.shell.ask(TOTAL)
                total = sum(int(units) for _, units in self.shell.rows(answer))
            except FAILURES as error:
                require(time.monotonic() < begun + RETRIES_MAX_S, f"the dashboard has no answer: {error}")
                self.failures += 1
                self.close()
                time.sleep(PAUSE_S)
            else:
                self.totals[json.loads(answer.unparsed)["at"]] = total
                return begun, time.monotonic()

    def keep_asking(self) -> list[tuple[float, float]]:
        times: list[tuple[float, float]] = []
        due = time.monotonic() + PAUSE_S
        while sum(answered > self.fault_end for _, answered in times) < ANSWERS_AFTER:
            time.sleep(max(0, due - time.monotonic()))
            times.append(self.ask())
            due = times[-1][0] + PERIOD_S
        return times

    def through(self, fault: Callable[[], object]) -> Figures:
        """The first query comes just after the fault begins, so that no election hides between two queries."""
        self.failures, self.fault_end, begun = 0, math.inf, time.monotonic()
        with ThreadPoolExecutor(1) as pool:
            asking = pool.submit(self.keep_asking)
            try:
                fault()
            finally:
                end = self.fault_end = time.monotonic()
            times = asking.result()
        return {
            "slowest answer, ms": 1000 * max(answered - asked for asked, answered in times),
            "longest wait after the fault, ms": 1000 * max(answered - max(asked, end) for asked, answered in times),
            "fault, s": end - begun,
            "answers": len(times),
            "failed queries": self.failures,
        }

    def check(self) -> None:
        """An event and its counter change in one transaction."""
        for at, total in self.totals.items():
            statement = f'select sum(_value) from "{COUNTERS}"'
            [[expected]] = self.cluster.run("sql", statement, "--no-index", "--at", at, "--timeout", "60s")["rows"]
            require(total == expected, f"wrong total at {at}: {total} units, but the counters have {expected}")
