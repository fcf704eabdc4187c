"""Latencies with 1, 10 and 80 ms between three zones.

Each zone has a member, a node and the leaders of two of the 6 ranges. All settings have their defaults. In a zone without
the meta leader, 30 clients use the Redis port of the local node, with pauses of 200 ms on average. A turn has 120 requests,
equally many for each range, so its p99 is the second slowest. A put is a `SET`. A transaction is a `MULTI` block that
changes two counters, whose leaders are in different zones. A total is an `ISO.AGGREGATE` of 600 rows in all ranges.
"""

import asyncio
import itertools
import math
import random
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from statistics import median

from harness.process import require
from harness.results import Figures
from harness.run import Run, Variant
from harness.zones.client import Client
from harness.zones.cluster import PREFIXES, ZonedCluster, zoned_cluster

CLIENTS, REQUESTS_EACH, ROWS_PER_RANGE = 30, 4, 100
PAUSE_MAX_S, REPLY_MAX_S = 0.4, 10
Commands = list[Sequence[str]]


def key(part: int, row: int) -> str:
    return f"{PREFIXES[part % len(PREFIXES)]}{row}"


def put(client: int) -> Commands:
    return [("SET", key(client, CLIENTS + client), "1")]


def transaction(client: int) -> Commands:
    return [("MULTI",), ("DECR", key(client, client)), ("INCR", key(client + 1, client)), ("EXEC",)]


def total(_: int) -> Commands:
    return [("ISO.AGGREGATE", "k", "sum")]


async def fill(cluster: ZonedCluster) -> None:
    """Every row starts at 1, and no request changes the sum."""
    with closing(Client(cluster.network, cluster.home)) as client:
        for part in range(len(PREFIXES)):
            rows = ((key(part, row), "1") for row in range(ROWS_PER_RANGE))
            await client.call(REPLY_MAX_S, ("MSET", *itertools.chain(*rows)))


async def latencies_ms(cluster: ZonedCluster, request: Callable[[int], Commands]) -> list[float]:
    async def one_client(number: int) -> list[float]:
        found = []
        with closing(Client(cluster.network, cluster.home)) as client:
            await client.call(REPLY_MAX_S, ("PING",))
            for _ in range(REQUESTS_EACH):
                await asyncio.sleep(random.uniform(0, PAUSE_MAX_S))
                began = time.monotonic()
                reply = await client.call(REPLY_MAX_S, *request(number))
                found.append((time.monotonic() - began) * 1000)
                if request is total:
                    require(reply[:2] == ["sum", str(ROWS_PER_RANGE * len(PREFIXES))], f"a wrong total: {reply}")
        return found

    return sorted(itertools.chain(*await asyncio.gather(*map(one_client, range(CLIENTS)))))


def turn(cluster: ZonedCluster, request: Callable[[int], Commands]) -> Figures:
    cluster.spread()
    cluster.home = cluster.zones_from_meta_leader()[1]
    times = asyncio.run(latencies_ms(cluster, request))
    cluster.verify()
    return {"p50, ms": median(times), "p99, ms": times[math.ceil(len(times) * 0.99) - 1]}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    for round_trip_ms in run.counts("BENCH_ROUND_TRIPS_MS", "1 10 80"):
        cluster = run.stack.enter_context(zoned_cluster(binary, round_trip_ms))
        asyncio.run(fill(cluster))
        for request in (put, transaction, total):
            yield Variant(f"{round_trip_ms} ms: {request.__name__}", partial(turn, cluster, request))


def measure(run: Run) -> None:
    run.alternate(variants)
