"""From what the clients saw during a fault to the times of recovery."""

import math
import unittest

from harness.benchmarks.zone_faults import Case
from harness.zones.recovery import (
    Attempt,
    fast_since,
    names,
    served_since,
    written_again,
)


def attempts(pattern: str) -> list[Attempt]:
    """One per second: fast (.), slow (s), failed (x) or unfinished (?)."""
    writes = {".": 0.01, "s": 0.4}
    return [
        Attempt(at, math.inf if sign == "?" else at + 0.5, sign in writes, writes.get(sign, math.inf))
        for at, sign in enumerate(pattern)
    ]


class RecoveryTest(unittest.TestCase):
    def test_a_key_is_served_after_its_last_failure(self) -> None:
        cases = {"x.s.": 1, ".xx..": 3.5, ".x..x.?": 5.5, "...x": math.inf, ".x?": math.inf, ".?": math.inf}
        for pattern, since in cases.items():
            self.assertEqual(served_since(attempts(pattern), 1), since, pattern)

    def test_a_pause_ends_with_the_first_write_that_began_after_the_fault(self) -> None:
        for pattern, at in {"..": 1.01, ".xs.": 2.4, ".x.x": 2.01, ".x?": math.inf, ".": math.inf}.items():
            self.assertAlmostEqual(written_again(attempts(pattern), 1), at, msg=pattern)

    def test_the_p50_ignores_an_outlier_but_not_a_relapse_or_failures(self) -> None:
        cases = {"...s...": 0, "ssss....": 3.75, "ss....xx....": 7.75, "....sss": math.inf, "..": math.inf}
        for pattern, since in cases.items():
            self.assertEqual(fast_since(attempts(pattern), 0.015, 0, len(pattern)), since, pattern)

    def test_status_must_name_the_right_process(self) -> None:
        for problem in (
            "node n2 (10.77.0.2:7410) is down: no heartbeat for 3 s; start it",
            "1 of 3 meta members cannot be reached: 2 (10.77.0.2:7400); start them",
            "the disk of member 2 is slow; see node n1",
        ):
            self.assertEqual([names(problem, [zone]) for zone in (1, 2, 3)], [False, True, False], problem)
        self.assertFalse(names("node n2 gets no more replicas: 90 % of its disk are used", [2]))

    def test_a_link_has_two_ends(self) -> None:
        problem = "the link between node n1 and member 3 is broken"
        self.assertTrue(names(problem, [3, 1]))
        self.assertFalse(names(problem, [1, 2]))

    def test_the_meta_leader_decides_where_the_fault_is(self) -> None:
        found = [Case(fault, layout).faulty([2, 3, 1]) for fault in ("loss", "link") for layout in ("with", "without")]
        self.assertEqual(found, [[2], [3], [2, 3], [3, 1]])
        self.assertEqual(Case("killed", "all").faulty([2, 3, 1]), [2])
