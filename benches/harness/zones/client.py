"""Concurrent Redis commands from inside a zone, to its own node."""

import asyncio
import socket
from collections.abc import Sequence
from contextlib import ExitStack

from harness import resp
from harness.process import require
from harness.zones.cluster import REDIS_PORT
from harness.zones.network import Network, host

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def reply(reader: asyncio.StreamReader) -> list[str]:
    """The strings and numbers of one reply, none of which may be an error or missing."""
    line = (await reader.readline()).decode(errors="replace").strip()
    require(line.startswith(("+", ":", "$", "*")) and line not in ("$-1", "*-1"), line or "the server has closed")
    if line[0] == "*":
        return [word for _ in range(int(line[1:])) for word in await reply(reader)]
    # No value of these benchmarks has a line break.
    return [(await reader.readline()).decode().strip() if line[0] == "$" else line[1:]]


class Client:
    """Each call has a connection to itself, so one that hangs delays no other."""

    def __init__(self, network: Network, zone: int) -> None:
        self.network, self.zone = network, zone
        self.idle: list[Connection] = []

    async def connect(self) -> Connection:
        with self.network.inside(self.zone):
            connection = socket.create_connection((host(self.zone), REDIS_PORT), timeout=1)
        return await asyncio.open_connection(sock=connection)

    async def call(self, limit_s: float, *commands: Sequence[str]) -> list[str]:
        """Sends the commands together, and returns the last reply."""
        try:
            return await asyncio.wait_for(self.exchange(commands), limit_s)
        except asyncio.TimeoutError:  # noqa: UP041 (Python 3.10 has two such types)
            raise TimeoutError(f"no reply to {commands[-1][0]} within {limit_s} s") from None

    async def exchange(self, commands: Sequence[Sequence[str]]) -> list[str]:
        reader, writer = self.idle.pop() if self.idle else await self.connect()
        with ExitStack() as on_failure:
            on_failure.callback(writer.close)
            writer.write(b"".join(resp.encode(*words) for words in commands))
            replies = [await reply(reader) for _ in commands]
            on_failure.pop_all()
        self.idle.append((reader, writer))
        return replies[-1]

    def close(self) -> None:
        while self.idle:
            self.idle.pop()[1].close()
