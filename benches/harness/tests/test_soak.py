"""The intervals, the checks and the verdict of the long run."""

import threading
import unittest
from collections import Counter
from decimal import Decimal
from unittest.mock import Mock, patch

from harness.benchmarks.soak import SUMMARIES
from harness.cluster import Json
from harness.intervals import Samples, repeated
from harness.process import Failed
from harness.run import Run
from harness.soak import seconds
from harness.soak.backup import LAG
from harness.soak.plan import Plan
from harness.soak.processes import OTHERS, SPARED, Fault
from harness.soak.verdict import RECOVERY, Verdict
from harness.sql.panels import Panels


def second(ms: float, succeeded: int = 1000) -> Json:
    return {"offered": 1000, "never_begun": 0, "succeeded": succeeded, "latency_us": dict.fromkeys(seconds.QUANTILES, 1000 * ms)}


def judged(slow: range, late_mib: float = 100) -> tuple[Json, list[str]]:
    """Ten minutes with a burst from 500 to 502 s. In the slow seconds, the events and the backup are late."""
    samples = Samples(SUMMARIES)
    for at in range(600):
        with patch.object(samples, "now", return_value=at):
            samples.add({LAG: 20 if at in slow else 5, SPARED: late_mib if at >= 450 else 100, OTHERS: 100})
    load = [second(900 if at in slow else 10) for at in range(600)]
    return Verdict(Plan(Run({}, {"BENCH_SECONDS": "600"})), load, samples, [Fault("burst", 500, 502)]).judge()


class SoakTest(unittest.TestCase):
    def test_an_interval_has_only_its_own_samples(self) -> None:
        samples = Samples({"errors": sum, "peak": max})
        for at, value in ((0.5, 5), (1.9, 2), (2.0, 9)):
            with patch.object(samples, "now", return_value=at):
                samples.add({"errors": value, "peak": value})
        self.assertEqual(samples.during(range(2)), {"errors": 7, "peak": 5})
        self.assertEqual(samples.during({3}), {"errors": 0})

    def test_a_quantile_weighs_all_events_and_counts_the_unanswered(self) -> None:
        self.assertAlmostEqual(seconds.speed([second(10)] * 200 + [second(900)])[seconds.P99], 10, 2)
        self.assertAlmostEqual(seconds.speed([second(10)] * 20 + [second(900)])[seconds.P99], 900, 2)
        self.assertAlmostEqual(seconds.speed([second(10, succeeded=980)])[seconds.P99], seconds.UNANSWERED_MS, 2)

    def test_a_quick_recovery_is_left_out(self) -> None:
        rows, missed = judged(range(500, 510))
        self.assertEqual((missed, rows["burst at 500 s"][RECOVERY], rows["last quarter outside faults"]["seconds"]), ([], 8, 137))

    def test_a_backlog_that_outlasts_its_fault_misses_the_targets(self) -> None:
        rows, missed = judged(range(500, 600))
        self.assertEqual(missed, ['"p99, ms" within 1.5 times', "a lag below 15 s"])
        self.assertEqual(rows["burst at 500 s"]["recovered, %"], 0)

    def test_two_quarters_without_answers_have_no_good_ratio(self) -> None:
        plan = Plan(Run({}, {"BENCH_SECONDS": "20"}))
        rows, missed = Verdict(plan, [second(10, succeeded=500)] * 20, Samples(SUMMARIES), [Fault("burst", 1, 2)]).judge()
        self.assertNotIn("last quarter against the second", rows)
        self.assertIn("an answer to every event", missed)

    def test_growing_memory_misses_its_target(self) -> None:
        self.assertEqual(judged(range(0), late_mib=121)[1], [f'"{SPARED}" within 1.2 times'])

    def test_an_activity_goes_on_after_a_failure_and_fails_the_run(self) -> None:
        run, again = Run({}, {}), threading.Event()
        run.keeps_going = True

        def action() -> None:
            if not run.failures:
                raise Failed("wrong")
            again.set()

        with repeated(run, "a check", action, 0.001):
            self.assertTrue(again.wait(30))
        self.assertEqual(run.failures, ["a check: wrong"])

    def test_the_dashboard_notices_a_torn_or_an_older_snapshot(self) -> None:
        client = Mock()
        dashboard = Panels(client, Mock(by_feature=Counter()), Samples({}))

        def refresh(units: int, counted: int) -> None:
            client.rows.return_value = [[Decimal(units), Decimal(counted)]]
            dashboard.refresh()

        refresh(7, 7)
        self.assertRaisesRegex(Failed, "fallen from 7 to 6", refresh, 6, 6)
        self.assertRaisesRegex(Failed, "9 units, but the counters 8", refresh, 9, 8)
