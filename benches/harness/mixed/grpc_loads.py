"""Queries, watches and a live total."""

import asyncio
import importlib
import itertools
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from harness.mixed import IMPORTED
from harness.mixed.tally import Busy, Tally
from harness.process import Failed, require

# The linters' environment does not have the packages.
grpc = importlib.import_module("grpc")
package = importlib.import_module("isotherm_client")
pb = importlib.import_module("isotherm_client._stubs.kv_pb2")

QUERY_MAX_S = 600
TOPICS, TICK_S, SILENCE_MAX_S = 20, 0.2, 60
# A node ends a stream that is not read for a minute.
STUCK_S, BACKLOG_S = 70, 20


class TooOld(Failed):
    """The history no longer has what a call asks for."""


class Connection:
    """Plain calls. The package would hide refusals by its retries, and would decode whole backlogs."""

    def __init__(self, address: str) -> None:
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        self.channel = grpc.aio.insecure_channel(address, options)

    @contextmanager
    def stream(self, method: str, request: Any) -> Iterator[Any]:
        call = self.channel.unary_stream(f"/isotherm.v1.Kv/{method}")(request.SerializeToString(), timeout=QUERY_MAX_S)
        try:
            yield call
        except grpc.aio.AioRpcError as error:
            if error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED:
                raise Busy(error.details()) from error
            kind = TooOld if error.code() == grpc.StatusCode.OUT_OF_RANGE else Failed
            raise kind(f"{error.code().name}: {error.details()}") from error
        finally:
            call.cancel()

    async def query(self, statement: str, answer: list[list[str]]) -> None:
        with self.stream("Query", pb.QueryRequest(sql=statement)) as call:
            messages = [pb.QueryResponse.FromString(message) async for message in call]
        rows = [[cell.number or cell.text for cell in row.values] for message in messages for row in message.rows.rows]
        require(rows == answer, f"wrong answer: {rows} instead of {answer}")


class StuckConsumer:
    """Watches the imported rows from the past, and stops reading after the first changes."""

    def __init__(self, tally: Tally, address: str, db: Any, after: int) -> None:
        self.tally, self.connection, self.db, self.after = tally, Connection(address), db, after

    async def run(self) -> None:
        start = IMPORTED.encode()
        self.tally.figures.setdefault("stuck watches refused", 0)
        while True:
            request = pb.WatchRequest(start_key=start, end_key=start + b"\xff", after=self.after)
            try:
                with self.connection.stream("Watch", request) as call:
                    async for message in call:
                        if pb.WatchResponse.FromString(message).changes:
                            self.tally.figures["stuck watches"] += 1
                            break
                    await self.pause(STUCK_S)
            except Busy:
                self.tally.figures["stuck watches refused"] += 1
                await self.pause(BACKLOG_S)
            except TooOld:
                # Long backlogs take turns, and keep no history meanwhile.
                self.tally.figures["stuck watches beyond the retention"] += 1
                await self.pause(BACKLOG_S)

    async def pause(self, seconds: float) -> None:
        """What is imported towards its end is the next backlog."""
        await asyncio.sleep(seconds - BACKLOG_S)
        self.after = await self.db.timestamp()
        await asyncio.sleep(BACKLOG_S)


async def next_changes(watch: Any) -> list[Any]:
    while not (changes := (await anext(watch)).changes):
        pass
    return list(changes)


async def write_ticks(tally: Tally, db: Any) -> None:
    for n in itertools.count():
        await db.put(f"ticks/{n % TOPICS}/{n}", {"n": n})
        tally.figures["watched puts"] += 1
        await asyncio.sleep(TICK_S)


async def watch_ticks(tally: Tally, db: Any, topic: int, after: int) -> None:
    watch, expected = db.watch(f"ticks/{topic}/", after=after), topic
    while True:
        for change in await asyncio.wait_for(next_changes(watch), SILENCE_MAX_S):
            require(change.key == f"ticks/{topic}/{expected}", f"a watch sent {change.key} instead of tick {expected}")
            expected += TOPICS
            tally.figures["watch events"] += 1


async def live_total(tally: Tally, db: Any) -> None:
    results = db.watch_query("""SELECT count(*), sum(n) FROM "" WHERE starts_with(_key, 'ticks/')""")
    while True:
        [(count, total)] = (await asyncio.wait_for(anext(results), SILENCE_MAX_S)).rows
        require((total or 0) == count * (count - 1) / 2, f"wrong live total: {total} of {count} ticks")
        tally.figures["live totals"] += 1


async def start_watches(tally: Tally, address: str, count: int, backlog_after: int) -> None:
    db, *readers = (package.AsyncClient(address, timeout=SILENCE_MAX_S) for _ in range(9))
    now, stuck = await db.timestamp(), count // 10
    tally.spawn("watched puts", write_ticks(tally, db))
    for n in range(count - stuck):
        tally.spawn("watch events", watch_ticks(tally, readers[n % len(readers)], n % TOPICS, now))
    tally.spawn("live totals", live_total(tally, db))
    for _ in range(stuck):
        tally.spawn("stuck watches", StuckConsumer(tally, address, db, backlog_after).run())
