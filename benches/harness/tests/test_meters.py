"""The layout and the costs of the metering benchmark."""

import os
import subprocess
import sys
import unittest
from collections import Counter

from harness import meters
from harness.process import Failed, family_cpu_seconds


class MetersTest(unittest.TestCase):
    def test_nodes_get_similar_shares_and_a_transaction_has_two_leaders(self) -> None:
        for ranges, nodes, shares in ((8, 3, [2, 3, 3]), (12, 3, [4] * 3), (12, 6, [2] * 6)):
            places = meters.placement(ranges, range(nodes))
            leaders = [place[0] for place in places]
            self.assertEqual(sorted(Counter(leaders).values()), shares)
            self.assertEqual(set(Counter(node for place in places for node in place).values()), {3 * ranges // nodes})
            self.assertTrue(all(leaders[n] != leaders[n + ranges // 2] for n in range(ranges // 2)))

    def test_a_load_generator_fails_with_its_message_in_every_phase(self) -> None:
        for printed in (b"", meters.BEGIN, meters.BEGIN + meters.END):
            argv, pipe = ["sh", "-c", 'echo "$0"error $((6 * 7)) >&2; exit 1', printed.decode()], subprocess.PIPE
            with subprocess.Popen(argv, stdout=pipe, stderr=pipe, text=True) as command:
                self.assertRaisesRegex(Failed, "error 42", meters.observe, command, dict)

    def test_the_cpu_time_of_a_child_counts_once_before_and_after_its_end(self) -> None:
        program = "import sys, time\nwhile time.process_time() < 0.3: pass\nprint(flush=True)\nsys.stdin.read()"
        before, pipe = family_cpu_seconds([os.getpid()]), subprocess.PIPE
        with subprocess.Popen([sys.executable, "-c", program], stdin=pipe, stdout=pipe) as child:
            assert child.stdout
            child.stdout.readline()
            self.assertAlmostEqual(family_cpu_seconds([os.getpid()]) - before, 0.4, delta=0.15)
        self.assertAlmostEqual(family_cpu_seconds([os.getpid()]) - before, 0.4, delta=0.15)
