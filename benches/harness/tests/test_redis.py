"""What fails a benchmark of the Redis port."""

import socket
import unittest
from unittest.mock import patch

from harness import resp
from harness.benchmarks.redis_port import Target
from harness.process import Failed
from harness.run import Run


def answered(reply: bytes) -> str:
    client, server = socket.socketpair()
    with client, server:
        server.sendall(reply)
        server.shutdown(socket.SHUT_WR)
        return resp.send(client, "GET", "key")


class RedisTest(unittest.TestCase):
    def test_an_error_a_missing_key_or_a_closed_connection_fails_a_command(self) -> None:
        self.assertEqual(list(map(answered, (b"+OK\r\n", b":7\r\n", b"$4\r\na\r\nb\r\n"))), ["OK", "7", "a\r\nb"])
        for bad in (b"-ERR busy\r\n", b"$-1\r\n", b""):
            self.assertRaises(Failed, answered, bad)

    def test_a_lost_or_repeated_increment_fails_a_turn(self) -> None:
        target = Target(Run({}, {}), "redis", ["unused"], [])
        load = {"acknowledged": 9, "ops_per_s": 4, "cpu_s": 1, "latency_us": {"p50": 1, "p99": 2}}
        with patch.object(Target, "load", return_value=load), patch.object(resp, "call") as call:
            for turn in (target.increment, target.limit):
                call.return_value = "9"
                self.assertEqual(turn()["operations/s"], 4)
                for wrong in ("8", "10"):
                    call.return_value = wrong
                    self.assertRaisesRegex(Failed, f"is {wrong} after 9", turn)
