"""A dashboard of the events of `bench meter`, through the PostgreSQL ports."""

import itertools
import sys
import time
from collections.abc import Sequence

from harness.intervals import Samples
from harness.process import FAILURES, require
from harness.sql.dashboard import COUNTERS, EVENTS, PAUSE_S, RETRIES_MAX_S, TOTAL
from harness.sql.queries import Table
from harness.sql.sockets import Port

TYPICAL, SLOWEST, FAILED = "median refresh, ms", "slowest refresh, ms", "failed queries"
PANELS = (
    TOTAL,
    f'select floor(extract(epoch from "time") / 60) * 60, sum(units) from "{EVENTS}" where counted group by 1 order by 1',
    f'select count(*) from "{EVENTS}" where not counted',
    f'select _key, _value::numeric from "{COUNTERS}" order by 2 desc limit 10',
)
BALANCE = f'select (select sum(units) from "{EVENTS}" where counted), (select sum(_value::numeric) from "{COUNTERS}")'


class Panels:
    """Keeps a connection to each node, and uses them in turn, as a pool behind a load balancer does."""

    def __init__(self, addresses: Sequence[str], samples: Samples) -> None:
        self.addresses, self.samples = itertools.cycle(addresses), samples
        self.ports: dict[str, Port] = {}
        self.units = 0

    def close(self) -> None:
        for port in self.ports.values():
            port.close()

    def ask(self, statement: str) -> Table:
        deadline, printed = time.monotonic() + RETRIES_MAX_S, set()
        while True:
            address = next(self.addresses)
            try:
                port = self.ports[address] = self.ports.get(address) or Port(address, is_extended=True)
                return port.rows(port.ask(statement))
            except FAILURES as error:
                self.samples.add({FAILED: 1})
                if address in self.ports:
                    self.ports.pop(address).close()
                if address not in printed:
                    printed.add(address)
                    print(f"a query at {address} has failed: {error}", file=sys.stderr)
                require(time.monotonic() < deadline, f"no answer to {statement}: {error}")
                time.sleep(PAUSE_S)

    def refresh(self) -> None:
        started = time.monotonic()
        for statement in PANELS:
            require(self.ask(statement), f"no rows for {statement}")
        [[units, counted]] = self.ask(BALANCE)
        self.samples.add(dict.fromkeys((TYPICAL, SLOWEST), 1000 * (time.monotonic() - started)))
        before, self.units = self.units, int(units)
        # An event and its counter change in one transaction, and a statement reads one snapshot.
        require(units == counted, f"the events have {units} units, but the counters {counted}")
        require(self.units >= before, f"the total has fallen from {before} to {units}")
