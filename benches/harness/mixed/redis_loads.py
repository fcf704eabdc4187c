"""Scripts and pipelines."""

import asyncio
import re
from collections.abc import Sequence
from functools import partial

from harness import resp
from harness.mixed.tally import Busy, Tally
from harness.process import Failed, require

CLIENTS, PIPELINE_KEYS, REPLY_MAX_S = 8, 32, 60
# All errors have the code ERR, so only the text tells a refusal from a failure.
BUSY = re.compile(r"try again|send it again|busy")
SMALL_SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])"
# It holds 8 MiB while it waits for a read, and returns 1 MiB.
LARGE_SCRIPT = """
local block, parts = string.rep(string.rep('x', 1024), 1024), {}
for n = 1, 7 do parts[n] = block .. n end
redis.call('GET', KEYS[1])
return parts[7]
"""


async def read(reader: asyncio.StreamReader) -> object:
    line = (await reader.readline()).decode().strip()
    require(line, "the node has closed the connection")
    kind, rest = line[0], line[1:]
    if kind == "-":
        raise Busy(rest) if BUSY.search(rest) else Failed(rest)
    if kind == "*":
        return [await read(reader) for _ in range(int(rest))]
    if kind == "$":
        return None if rest == "-1" else (await reader.readexactly(int(rest) + 2))[:-2].decode()
    return rest


class Connection:
    def __init__(self, address: str) -> None:
        self.address, self.calls = address, 0
        self.streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def expect(self, *pipeline: tuple[Sequence[str], object]) -> None:
        """Sends commands together, and compares each reply with the one beside its command."""
        self.streams = self.streams or await asyncio.open_connection(sock=resp.connect(self.address))
        reader, writer = self.streams
        self.calls += 1
        writer.write(b"".join(resp.encode(*command) for command, _ in pipeline))

        async def check() -> None:
            for command, expected in pipeline:
                if (reply := await read(reader)) != expected:
                    raise Failed(f"{command[0]} returned {reply!r:.100} instead of {expected!r:.100}")

        try:
            await asyncio.wait_for(check(), REPLY_MAX_S)
        except Busy:
            # Replies may be unread, and some refusals end the connection.
            writer.close()
            self.streams = None
            raise


async def small_script(connection: Connection, key: str) -> None:
    value = str(connection.calls)
    await connection.expect((["EVAL", SMALL_SCRIPT, "1", key, value], value))


async def large_script(connection: Connection, key: str) -> None:
    await connection.expect((["EVAL", LARGE_SCRIPT, "1", key], "x" * (1 << 20) + "7"))


async def pipeline(connection: Connection, prefix: str) -> None:
    # The keys rotate, because the rest of a refused pipeline can still be running.
    keys = [f"{prefix}:{connection.calls % 100}:{n}" for n in range(PIPELINE_KEYS)]
    values = {key: f"{key}:{connection.calls}".ljust(1024, "v") for key in keys}
    await connection.expect(
        *((["SET", key, value], "OK") for key, value in values.items()),
        *((["GET", key], value) for key, value in values.items()),
        *[(["MGET", *keys], list(values.values()))] * 4,
    )


def start(tally: Tally, address: str) -> None:
    for n in range(CLIENTS):
        tally.repeat("small scripts", partial(small_script, Connection(address), f"small:{n}"), 0.1)
        tally.repeat("large scripts", partial(large_script, Connection(address), f"large:{n}"), 1)
        tally.repeat("pipelines", partial(pipeline, Connection(address), f"pipeline:{n}"), 0.25)
