"""The intervals and the checks of the long run."""

import threading
import unittest
from decimal import Decimal
from unittest.mock import patch

from harness.intervals import Samples, repeated
from harness.process import Failed
from harness.run import Run
from harness.sql.panels import Panels


class SoakTest(unittest.TestCase):
    def test_an_interval_has_only_its_own_samples(self) -> None:
        samples = Samples({"errors": sum, "peak": max})
        for value in (5, 2):
            samples.add({"errors": value, "peak": value})
        self.assertEqual(samples.take(), {"errors": 7, "peak": 5})
        self.assertEqual(samples.take(), {"errors": 0})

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
        dashboard = Panels([], Samples({}))

        def refresh(units: int, counted: int) -> None:
            with patch.object(dashboard, "ask", return_value=[[Decimal(units), Decimal(counted)]]):
                dashboard.refresh()

        refresh(7, 7)
        self.assertRaisesRegex(Failed, "fallen from 7 to 6", refresh, 6, 6)
        self.assertRaisesRegex(Failed, "9 units, but the counters 8", refresh, 9, 8)
