"""A dashboard of the events of `bench meter`, through the PostgreSQL ports."""

import itertools
import sys
import time
from collections.abc import Sequence

from harness.intervals import Samples
from harness.process import FAILURES, require
from harness.sql.dashboard import PAUSE_S, RETRIES_MAX_S
from harness.sql.history import COUNTERS_TABLE, EVENTS_TABLE
from harness.sql.queries import Table
from harness.sql.session import Answer, Client
from harness.sql.sockets import Port
from harness.sql.usage import Usage

TYPICAL, SLOWEST, FAILED = "median refresh, ms", "slowest refresh, ms", "failed queries"
BALANCE = f"select (select sum(units) from {EVENTS_TABLE} where counted), (select sum(_value) from {COUNTERS_TABLE})"


class Pool(Client):
    """Keeps a connection to each node, and uses them in turn, as a pool behind a load balancer does."""

    def __init__(self, addresses: Sequence[str], samples: Samples) -> None:
        self.addresses, self.samples = itertools.cycle(addresses), samples
        self.ports: dict[str, Port] = {}

    def close(self) -> None:
        for port in self.ports.values():
            port.close()

    def ask(self, statement: str) -> Answer:
        deadline, printed = time.monotonic() + RETRIES_MAX_S, set()
        while True:
            address = next(self.addresses)
            try:
                port = self.ports[address] = self.ports.get(address) or Port(address, is_extended=True)
                answer, self.answering = port.ask(statement), port
                # An error shows only when the reply is parsed.
                port.rows(answer)
                return answer
            except FAILURES as error:
                self.samples.add({FAILED: 1})
                if address in self.ports:
                    self.ports.pop(address).close()
                if address not in printed:
                    printed.add(address)
                    print(f"a query at {address} has failed: {error}", file=sys.stderr)
                require(time.monotonic() < deadline, f"no answer to {statement}: {error}")
                time.sleep(PAUSE_S)

    def rows(self, answer: Answer) -> Table:
        return self.answering.rows(answer)


class Panels:
    """The panels of `usage` beside writers, whose units the counters tell."""

    def __init__(self, client: Client, usage: Usage, samples: Samples) -> None:
        self.client, self.usage, self.samples = client, usage, samples
        self.units = usage.by_feature.total()

    def balance(self) -> int:
        """Returns the units since the history."""
        [[units, counted]] = self.client.rows(self.client.ask(BALANCE))
        before, self.units = self.units, int(units)
        # An event and its counter change in one transaction, and a statement reads one snapshot.
        require(units == counted, f"the events have {units} units, but the counters {counted}")
        require(self.units >= before, f"the total has fallen from {before} to {units}")
        return self.units - self.usage.by_feature.total()

    def refresh(self) -> None:
        """Without writers, the check of a second refresh is exact."""
        least, started = self.units - self.usage.by_feature.total(), time.monotonic()
        refresh = self.usage.refresh(self.client)
        self.samples.add(dict.fromkeys((TYPICAL, SLOWEST), 1000 * (time.monotonic() - started)))
        self.usage.check(self.client, refresh, least, self.balance())
