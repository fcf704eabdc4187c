"""redis-cli and redis-benchmark."""

import re
import shlex
import subprocess

from cluster import URLS, ClusterTest


class ToolTest(ClusterTest):
    def tool(self, line: str, stdin: str = "", code: int = 0) -> str:
        """Runs a tool against the last node, checks its exit code, and returns all that it printed."""
        program, *args = shlex.split(line)
        done = subprocess.run(
            [program, "-u", URLS[-1], *args], input=stdin, capture_output=True, text=True, timeout=400, check=False
        )
        output = done.stdout + done.stderr
        self.assertEqual(done.returncode, code, output[-2000:])
        return output


class RedisCli(ToolTest):
    def test_write_is_visible_on_another_node(self) -> None:
        self.assertEqual(self.tool("redis-cli set greeting 'good morning'"), "OK\n")
        self.assertEqual(self.client.get("greeting"), b"good morning")
        self.assertEqual(self.tool("redis-cli get greeting"), "good morning\n")

    def test_transaction_from_standard_input(self) -> None:
        output = self.tool("redis-cli", "multi\ndecrby ann 5\nincrby zoe 5\nexec\n")
        self.assertEqual(output.split(), ["OK", "QUEUED", "QUEUED", "-5", "5"])

    def test_pipe_applies_every_command(self) -> None:
        framed = "*2\r\n$4\r\nINCR\r\n$5\r\ntotal\r\n"
        commands = "".join(f"SET item:{n} {n}\r\n{framed}" for n in range(10_000))
        self.assertIn("errors: 0, replies: 20000", self.tool("redis-cli --pipe", commands))
        self.assertEqual(self.client.mget("item:9999", "total"), [b"9999", b"10000"])
        self.assertEqual(self.client.dbsize(), 10_001)

    def test_scan_lists_every_key_once(self) -> None:
        keys = [f"{side}:{n}" for side in "az" for n in range(200)]
        self.client.mset(dict.fromkeys(keys, 1))
        self.assertCountEqual(self.tool("redis-cli --scan").split(), keys)
        matching = self.tool("redis-cli --scan --pattern ?:1[01]").split()
        self.assertCountEqual(matching, ["a:10", "a:11", "z:10", "z:11"])

    def test_unsupported_command_fails_and_writes_nothing(self) -> None:
        self.assertIn("unknown command", self.tool("redis-cli -e lpush jobs first", code=1))
        self.assertEqual(self.client.exists("jobs"), 0)


class RedisBenchmark(ToolTest):
    def assert_completed(self, output: str, tests: str, increments: int) -> None:
        self.assertEqual(re.findall(r"====== (\w+)", output), tests.split())
        self.assertNotIn("WARN", output)
        self.assertEqual(self.client.get("counter:__rand_int__"), str(increments).encode())

    def test_default_run_ends_with_an_error_at_the_first_list_command(self) -> None:
        output = self.tool("redis-benchmark", code=1)
        self.assert_completed(output, "PING_INLINE PING_MBULK SET GET INCR", 100_000)
        self.assertIn("unknown command 'LPUSH'", output)

    def test_supported_tests_complete(self) -> None:
        output = self.tool("redis-benchmark -t ping,set,get,incr,hset,mset -n 5000")
        self.assert_completed(output, "PING_INLINE PING_MBULK SET GET INCR HSET MSET", 5000)

    def test_pipelined_increments_count_once(self) -> None:
        self.assert_completed(self.tool("redis-benchmark -t incr -P 16 -n 16000"), "INCR", 16_000)
