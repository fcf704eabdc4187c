"""The states and counters of stored columns, and turns with stages."""

import unittest
from unittest.mock import Mock, patch

from harness import pages, stages, stored
from harness.results import BASELINE, CURRENT
from harness.run import Run


def states(complete: int, incomplete: int = 0) -> list[str]:
    return [f'{stored.STATES}{{state="stored"}} {complete}', f'{stored.STATES}{{state="incomplete"}} {incomplete}']


class Stored(unittest.TestCase):
    def test_followers_that_know_of_no_query_are_not_complete(self) -> None:
        self.assertTrue(stored.is_complete([states(2), states(2), states(2), []], 3))
        self.assertFalse(stored.is_complete([states(3), states(0), states(0)], 3))
        self.assertFalse(stored.is_complete([states(1), states(1), states(1, 1)], 3))
        self.assertFalse(stored.is_complete([[], [], []], 3))

    def test_counts_outlast_a_restart(self) -> None:
        cluster = Mock(running=Mock(side_effect=[[{"pid": pid}] for pid in (1, 1, 2)]))
        with patch("harness.stored.metric_lines", side_effect=[[f"{stored.DISK_ROWS} {n}"] for n in (100, 130, 5)]):
            counts = stored.Counts(cluster)
            counts.sample()
            counts.sample()
        self.assertEqual(counts.rows()["from disk"], 35)

    def test_a_row_of_the_baseline_is_the_base_of_all_stages(self) -> None:
        run = Run({}, {})
        new = stages.variant("turn", lambda: [("kill", {"ms": 1}), ("move", {"ms": 2})])
        old = stages.variant("turn", lambda: [("old", {"ms": 4})])
        stages.take_turns(run, {CURRENT: [new], BASELINE: [old]}, 2, lambda _: "old")
        self.assertEqual([series.values() for series in run.series], [[1, 1], [2, 2], [4, 4]])
        self.assertIn("| move | 2 | 0.50 × old |", pages.so_far(run.series))
