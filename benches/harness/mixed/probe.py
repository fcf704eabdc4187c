"""Small requests, none of which may fail or be refused."""

import asyncio
import itertools
import time
from collections.abc import Awaitable

from harness.cluster import Json
from harness.mixed import grpc_loads, redis_loads
from harness.mixed.tally import Busy, Tally
from harness.process import FAILURES, Failed, require

PAUSE_S, REQUEST_MAX_S = 0.2, 10
REQUESTS, SLOWEST = "probe requests", "slowest probe request, ms"


async def timed(tally: Tally, name: str, request: Awaitable[None]) -> None:
    started, task = time.monotonic(), asyncio.ensure_future(request)
    try:
        await asyncio.wait([task], timeout=REQUEST_MAX_S)
        require(task.done(), f"no answer within {REQUEST_MAX_S} s")
        task.result()
    except (*FAILURES, Busy, grpc_loads.package.IsothermError) as error:
        raise Failed(f"a small {name} failed: {error}") from error
    finally:
        # A request that still waits at the end of the run can be the slowest.
        ms, own = (time.monotonic() - started) * 1000, f"slowest small {name}, ms"
        tally.figures[SLOWEST] = max(tally.figures[SLOWEST], ms)
        tally.details[own] = max(tally.details[own], ms)
    tally.figures[REQUESTS] += 1


async def run(tally: Tally, node: Json) -> None:
    redis, queries = redis_loads.Connection(node["redis"]), grpc_loads.Connection(node["address"])
    db = grpc_loads.package.AsyncClient(node["address"])
    watch = db.watch("probe/", after=await db.timestamp())

    async def watched_put(n: int) -> None:
        await db.put("probe/row", {"n": n})
        seen = [change.entry.json() for change in await grpc_loads.next_changes(watch)]
        require(seen == [{"n": n}], f"the watch sent {seen} after the put of {n}")

    for n in itertools.count():
        value = str(n)
        await timed(tally, "SET", redis.expect((["SET", "probe", value], "OK")))
        await timed(tally, "GET", redis.expect((["GET", "probe"], value)))
        await timed(tally, "MGET", redis.expect((["MGET", "probe", "absent"], [value, None])))
        await timed(tally, "EVAL", redis_loads.small_script(redis, "probe:script"))
        await timed(tally, "watch", watched_put(n))
        await timed(tally, "query", queries.query("SELECT count(*), sum(n) FROM probe", [["1", value]]))
        await asyncio.sleep(PAUSE_S)
