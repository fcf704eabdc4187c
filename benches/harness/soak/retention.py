"""Events that expire all the time, in the table and the ranges of the others.

`bench meter` counts even the refused events, before and after it sends. So these are written after its first count, and have
expired before its second. That count then also shows that none has outlived its deadline.

They come in transactions, because the nodes slow an import down to far below the rate of the load.
"""

import itertools
import sys
import time

from harness.cluster import Cluster, Command
from harness.intervals import Samples
from harness.process import COMMAND_MAX_S
from harness.sql import history
from harness.sql.history import MONTH_MS, History

WRITTEN, PERIOD_S = "rows given a deadline", 2
# The most keys of a transaction.
ROWS_EACH = 1000
# A slow turn makes the next larger, to keep the rate. Without a limit, a stall would end in a burst of its own.
CATCH_UP_MAX_S = 4


class Retention:
    def __init__(self, cluster: Cluster, samples: Samples, earlier: History, rate: float, ttl_s: int) -> None:
        self.cluster, self.samples, self.rate, self.ttl_s = cluster, samples, rate, ttl_s
        # Each start is another seed, and so gives other keys.
        self.starts_ms = itertools.count(earlier.start_ms - MONTH_MS, -1)
        self.written_until_s, self.expired_at = float(-PERIOD_S), 0.0

    def puts(self, rows: int) -> list[str]:
        """Puts of refused events, which no panel counts, from the month before the history, ordered by customer."""
        start_ms, found = next(self.starts_ms), []
        for customer, count in history.shares(rows).items():
            for event in history.events_of(customer, count, start_ms):
                key, value = history.line(customer, event._replace(is_counted=False)).split()
                found.append(f"put {key} '{value}' --ttl {self.ttl_s}s\n")
        return found

    def start(self, number: int, puts: list[str]) -> Command:
        path = self.cluster.dir / f"expiring-{number}.txt"
        path.write_text("".join(puts))
        return self.cluster.start("txn", path, "--timeout", "30s")

    def write(self) -> None:
        before, self.written_until_s = self.written_until_s, self.samples.now()
        puts = self.puts(round(self.rate * min(CATCH_UP_MAX_S, self.written_until_s - before)))
        batches = [puts[at : at + ROWS_EACH] for at in range(0, len(puts), ROWS_EACH)]
        for batch, command in [(batch, self.start(number, batch)) for number, batch in enumerate(batches)]:
            _, errors = command.communicate(timeout=COMMAND_MAX_S)
            # A fault may cost a batch, as it may an event. Its rows can still exist.
            self.expired_at = time.monotonic() + self.ttl_s + 1
            if command.returncode:
                print(f"a batch of expiring events has failed: {errors.strip()}", file=sys.stderr)
            else:
                self.samples.add({WRITTEN: len(batch)})
