"""Paced updates of `l_comment` in rows all over `lineitem`, which change no answer.

`isotherm bench` cannot write records, so these are `SET`s on the Redis port. A connection has one at a time, because a
pipeline would be one transaction.
"""

import itertools
import math
import select
import socket
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import TypeVar

from harness import resp
from harness.cluster import Cluster
from harness.process import require
from harness.results import Figures
from harness.sql import lineitem
from harness.sql.lineitem import Lineitem

T = TypeVar("T")
P99, RATE, COST = "p99 of updates, ms", "updates/s", "their generator, % of a core"
ROWS, CONNECTIONS_PER_NODE, REPLY_MAX_S = 100_000, 64, 60
# The first updates wake the ranges that hibernate.
WARM_UP_S = 0.5


def figures(times: list[tuple[float, float]], start: float, end: float) -> Figures:
    """The rate and the latencies of the updates. `times` has the due time and the reply time of each."""
    latencies = sorted(done - due for due, done in times if start <= due < end)
    require(latencies, "no update was due: raise BENCH_RATE or BENCH_SECONDS")
    return {
        P99: latencies[math.ceil(0.99 * len(latencies)) - 1] * 1000,
        RATE: sum(start <= done < end for _, done in times) / (end - start),
    }


class Updates:
    def __init__(self, cluster: Cluster, data: Lineitem, rate: int) -> None:
        self.addresses, self.rate = [node["redis"] for node in cluster.nodes()], rate
        self.end = math.inf
        sample = data.sample(ROWS)
        cluster.run("config", "set", "redis.prefixes", f"0={lineitem.PREFIX}")
        key, record = sample[0]
        for address in self.addresses:
            stored = resp.call_when_ready(address, "GET", key)
            require(stored == record, f"updates would write {record} over {stored}")
        # The comment is the last field, and has at least ten characters. A counter replaces its last eight.
        self.requests = (
            resp.encode("SET", key, f'{record[:-10]}{number:08}"}}')
            for number, (key, record) in enumerate(itertools.cycle(sample))
        )

    def beside(self, work: Callable[[], T]) -> tuple[T, Figures]:
        """`work` must mostly wait, because it shares the interpreter with the updates."""
        with ExitStack() as stack, ThreadPoolExecutor(1) as pool:
            idle = deque(stack.enter_context(resp.connect(to)) for to in self.addresses * CONNECTIONS_PER_NODE)
            self.end = math.inf
            sender = pool.submit(self.send, idle)
            try:
                time.sleep(WARM_UP_S)
                start, cpu = time.monotonic(), time.process_time() - time.thread_time()
                outcome = work()
            finally:
                self.end = time.monotonic()
            cores = (time.process_time() - time.thread_time() - cpu) / (self.end - start)
            return outcome, figures(sender.result(), start, self.end) | {COST: 100 * cores}

    def send(self, idle: deque[socket.socket]) -> list[tuple[float, float]]:
        """Sends every update that is due before the end, even late: those have the highest latencies."""
        busy: dict[socket.socket, float] = {}
        times, due = [], time.monotonic()
        for connection in idle:
            # With a timeout, every call would poll first.
            connection.settimeout(None)
        while busy or due < self.end:
            while idle and due < min(time.monotonic(), self.end):
                connection = idle.popleft()
                connection.sendall(next(self.requests))
                busy[connection] = due
                due += 1 / self.rate
            may_send = idle and due < self.end
            ready = select.select(busy, [], [], max(0, due - time.monotonic()) if may_send else 0.1)[0]
            now = time.monotonic()
            require(now - next(iter(busy.values()), now) < REPLY_MAX_S, "an update has no reply")
            for connection in ready:
                reply = connection.recv(1024)
                require(reply == b"+OK\r\n", f"an update failed: {reply!r}")
                times.append((busy.pop(connection), now))
                idle.append(connection)
        return times
