"""Runs a program, given by its name and its arguments in JSON, and prints its tally. SIGTERM ends it early."""

import asyncio
import json
import signal
import sys
import time
from collections.abc import Awaitable, Callable
from functools import partial

from harness import players
from harness.cluster import Json
from harness.mixed import grpc_loads, probe, redis_loads
from harness.mixed.tally import Busy, Tally
from harness.process import Failed


async def run_loads(tally: Tally, given: Json) -> None:
    address = given["node"]["address"]
    await grpc_loads.start_watches(tally, address, given["watches"], given["backlog_after"])
    for _ in range(given["clients"]):
        tally.repeat("leaderboards", partial(grpc_loads.Connection(address).query, players.TOP_TEN, given["answer"]), 0)
    redis_loads.start(tally, given["node"]["redis"])
    await tally.run(given["seconds"])


async def run_probe(tally: Tally, given: Json) -> None:
    tally.spawn(probe.REQUESTS, probe.run(tally, given["node"]))
    await tally.run(given["seconds"])


async def run_query(tally: Tally, given: Json) -> None:
    connection, started = grpc_loads.Connection(given["node"]["address"]), time.monotonic()
    await connection.query(given["statement"], given["answer"])
    tally.figures["time, ms"] = (time.monotonic() - started) * 1000


async def until_stopped(program: Callable[[Tally, Json], Awaitable[None]], tally: Tally, given: Json) -> None:
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, tally.stopped.set)
    await program(tally, given)


def main() -> None:
    program, tally = {"loads": run_loads, "probe": run_probe, "query": run_query}[sys.argv[1]], Tally()
    try:
        asyncio.run(until_stopped(program, tally, json.loads(sys.argv[2])))
    except (Failed, Busy) as error:
        sys.exit(str(error))
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        tally.details["CPU time of the generator, ms"] = time.process_time() * 1000
        print(json.dumps({"figures": tally.figures, "details": tally.details}))


if __name__ == "__main__":
    main()
