"""What fails a benchmark of the Redis port."""

import socket
import unittest
from dataclasses import replace
from unittest.mock import patch

from harness import resp
from harness.process import Failed
from harness.redis_port import Target, check_counters
from harness.run import Run


def answered(reply: bytes) -> str:
    client, server = socket.socketpair()
    with client, server:
        server.sendall(reply)
        server.shutdown(socket.SHUT_WR)
        return resp.send(client, "GET", "key")


def counters(reply: bytes) -> dict[str, int]:
    client, server = socket.socketpair()
    with client, server:
        server.sendall(reply)
        server.shutdown(socket.SHUT_WR)
        return resp.numbers(client, ["a", "b"])


class RedisTest(unittest.TestCase):
    def test_an_error_a_missing_key_or_a_closed_connection_fails_a_command(self) -> None:
        self.assertEqual(list(map(answered, (b"+OK\r\n", b":7\r\n", b"$4\r\na\r\nb\r\n"))), ["OK", "7", "a\r\nb"])
        for bad in (b"-ERR busy\r\n", b"$-1\r\n", b""):
            self.assertRaises(Failed, answered, bad)

    def test_counters_are_read_in_parts_and_must_all_exist(self) -> None:
        with patch.object(resp, "MGET_KEYS", 1):
            self.assertEqual(counters(b"*1\r\n$1\r\n7\r\n*1\r\n$2\r\n10\r\n"), {"a": 7, "b": 10})
        for bad in (b"*2\r\n$1\r\n7\r\n$-1\r\n", b"*2\r\n$1\r\n7\r\n", b"-ERR busy\r\n", b""):
            self.assertRaises(Failed, counters, bad)

    def test_only_replies_without_gaps_and_repeats_pass(self) -> None:
        check_counters({"a": 4, "b": 1}, {"a": [6, 5]}, {"a": 6}, 2)
        for replies, after in (([5, 5], 6), ([5, 7], 7), ([6, 7], 7), ([5, 6], 5), ([5, 6], 7), ([5], 5)):
            self.assertRaises(Failed, check_counters, {"a": 4}, {"a": replies}, {"a": after}, 2)

    def test_variants_share_the_counters_and_read_them_again_after_a_failure(self) -> None:
        stored, added = {f"{n:016}:used": 1 for n in range(2)}, [1, 1, 2, 1]

        def load(*_: object) -> dict[str, object]:
            stored[f"{0:016}:used"] += added.pop(0)
            counted = {"acknowledged": 1, "replies": {f"{0:016}": [stored[f"{0:016}:used"]]}, "work": {"entries": 3}}
            return counted | {"ops_per_s": 4, "cpu_s": 1, "latency_us": {"p50": 1, "p99": 2}}

        users = Target(Run({}, {}), ["unused"], [], keys=2)
        one_key = replace(users, keys=1)
        with patch.object(Target, "load", load), patch.object(Target, "read_counters") as read:
            read.side_effect = lambda keys: {key: stored[key] for key in keys}
            self.assertEqual(users.count_in_blocks()["entries per operation"], 3)
            one_key.count_in_blocks()
            self.assertRaisesRegex(Failed, "are not 4 to 4", users.count_in_blocks)
            one_key.count_in_blocks()
