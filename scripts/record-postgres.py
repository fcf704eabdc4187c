"""A part of record-load.sh: totals and streamed rows through the PostgreSQL port, from the tables of record-sql.sh.

Usage: PYTHONPATH=benches python3 record-postgres.py ROUNDS ADDRESS
"""

import sys
from contextlib import closing
from functools import partial

from harness.process import require
from harness.sql.sockets import Port, messages

SMALL = "select count(*), sum(units) from events where _key between 'events/n' and 'events/n0000000200'"
TOTALS = (
    "select date_trunc('day', ts), sum(units), avg(amount) from events group by 1 order by 1",
    "select floor(extract(epoch from ts) / 3600) * 3600, count(*) from events where ts >= '2026-03-20' group by 1 order by 1",
    "select customer, sum(amount), max(ts) from events where paid group by 1 order by 2 desc",
    "select region, state, count(*), sum(price * qty) from orders where state <> 's1' group by 1, 2",
)
CATALOG = "select column_name, data_type from information_schema.columns where table_name = 'events' order by ordinal_position"
STREAMS = ("select * from events limit 5000", "select * from orders limit 5000")


def load(port: Port) -> None:
    for statement in (CATALOG, *TOTALS, *[SMALL] * 50, *STREAMS):
        replies = dict(messages(port.ask(statement).unparsed, 1))
        require(b"D" in replies and b"E" not in replies, f"no rows for {statement}: {replies.get(b'E')!r}")
    for query in STREAMS:
        counts = {port.count(f"copy ({query}) to stdout (format {name})") for name in ("text", "csv")}
        for kind in ("cursor", "binary cursor"):
            port.count(f"begin; declare c {kind} for {query}")
            counts.add(sum(iter(partial(port.count, "fetch 1000 from c"), 0)))
            port.count("commit")
        require(len(counts) == 1, f"different numbers of rows for {query}: {counts}")


def main() -> None:
    rounds, address = sys.argv[1:]
    for zone, is_extended in [("UTC", False), ("Europe/Berlin", True)] * int(rounds):
        with closing(Port(address, zone, is_extended=is_extended)) as port:
            load(port)
        with closing(Port(address, zone, is_extended=True, parameter="events/n")) as port:
            for _ in range(20):
                require(port.rows(port.ask(SMALL.replace("'events/n'", "$1"))), "no rows with a parameter")


if __name__ == "__main__":
    main()
