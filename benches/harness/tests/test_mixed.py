"""What fails the loads of `small-node`."""

import asyncio
import socket
import unittest
from functools import partial

from harness.mixed.redis_loads import Connection
from harness.mixed.tally import Busy, Tally
from harness.process import Failed


async def answered(reply: bytes) -> None:
    client, server = socket.socketpair()
    with server:
        server.sendall(reply)
        server.shutdown(socket.SHUT_WR)
        connection = Connection("unused")
        _, writer = connection.streams = await asyncio.open_connection(sock=client)
        try:
            await connection.expect((["MGET", "a", "b"], ["7", None]))
        finally:
            writer.close()


class MixedTest(unittest.IsolatedAsyncioTestCase):
    async def test_a_wrong_reply_an_error_or_a_closed_connection_fails_a_load(self) -> None:
        await answered(b"*2\r\n$1\r\n7\r\n$-1\r\n")
        for bad, why in ((b"*2\r\n$1\r\n8\r\n$-1\r\n", "instead of"), (b"-ERR broken\r\n", "broken"), (b"", "closed")):
            tally = Tally()
            tally.repeat("reads", partial(answered, bad), 0)
            with self.assertRaisesRegex(Failed, f"reads, after .*{why}"):
                await tally.run(60)

    async def test_a_load_that_is_always_refused_fails_at_the_end(self) -> None:
        tally, refused = Tally(), partial(answered, b"-ERR no memory: try again\r\n")
        with self.assertRaises(Busy):
            await refused()
        tally.repeat("reads", refused, 0)
        with self.assertRaisesRegex(Failed, "no success .*: reads"):
            await tally.run(0.05)
