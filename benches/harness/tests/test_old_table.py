"""The history of `old-table`, and the checks of its answers."""

import json
import tempfile
import unittest
from collections import Counter
from decimal import Decimal
from pathlib import Path

from harness.benchmarks import old_table
from harness.process import Failed
from harness.sql import history
from harness.sql.history import HOUR_MS, WEEK_MS, History
from harness.sql.queries import Table
from harness.sql.session import Answer, Client
from harness.sql.usage import BY_FEATURE, BY_HOUR, ONE_CUSTOMER, TOP_TEN, Refresh, Usage

END_MS = history.LIVE_START_MS + 100 * HOUR_MS + 12_345
SINCE_MS, HOUR = END_MS - WEEK_MS + 777, END_MS // HOUR_MS * 3600


class Recorded(Client):
    def ask(self, statement: str) -> Answer:
        raise NotImplementedError

    def rows(self, answer: Answer) -> Table:
        return [[group, Decimal(units)] for group, units in json.loads(answer.unparsed)]


class OldTableTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.young, self.old = (History(Path(folder.name, f"{months}.tsv"), END_MS, months, 1000) for months in (1, 3))

    def panels(self) -> dict[str, Counter[str]]:
        """The right answers for customer 1, from the file."""
        found: dict[str, Counter[str]] = {name: Counter() for name in (BY_FEATURE, BY_HOUR, TOP_TEN, ONE_CUSTOMER)}
        for line in self.old.path.read_text().splitlines():
            event = json.loads(line.partition("\t")[2])
            units = event["units"] * event["counted"]
            found[BY_FEATURE][event["feature"]] += units
            found[TOP_TEN][line.split("/")[2]] += units
            if event["time"] >= history.iso(SINCE_MS):
                found[BY_HOUR][f"{event['time'][:13]}:00:00Z"] += units
            if event["customer"] == "c000001":
                found[ONE_CUSTOMER][event["feature"]] += units
        return found

    def check(self, panels: dict[str, Counter[str]], least: int, most: int) -> int:
        rows = {name: (+units).most_common(10 if name == TOP_TEN else None) for name, units in panels.items()}
        answers = {name: Answer(0, json.dumps(found).encode()) for name, found in rows.items()}
        return Usage(self.old).check(Recorded(), Refresh(SINCE_MS, 1, {}, answers), least, most)

    def test_a_larger_table_only_has_more_months(self) -> None:
        young, old = (set(table.path.read_text().splitlines()) for table in (self.young, self.old))
        self.assertEqual((len(young), len(old)), (1000, 3000))
        self.assertLess(young, old)
        self.assertEqual(self.old.hours(SINCE_MS), self.young.hours(SINCE_MS))
        self.assertEqual(self.old.last_month(1), self.young.units[1])

    def test_one_wrong_unit_fails_in_every_panel(self) -> None:
        self.assertEqual(self.check(self.panels(), 0, 0), 0)
        for name in self.panels():
            for error in (1, -1):
                panels = self.panels()
                panels[name][panels[name].most_common(1)[0][0]] += error
                self.assertRaisesRegex(Failed, "wrong total", self.check, panels, 0, 0)
        panels = self.panels()
        del panels[TOP_TEN]["000001"]
        self.assertRaisesRegex(Failed, "another has", self.check, panels, 0, 0)

    def test_new_units_stay_between_the_verified_ones_and_in_the_present(self) -> None:
        panels = self.panels()
        panels[BY_FEATURE]["search"] += 5
        panels[BY_HOUR][history.iso(HOUR * 1000 + HOUR_MS).replace(".000", "")] += 7
        self.assertEqual(self.check(panels, 5, 7), 7)
        for least, most in ((6, 7), (5, 6)):
            self.assertRaisesRegex(Failed, "the new units", self.check, panels, least, most)
        panels[BY_HOUR][min(+panels[BY_HOUR])] += 1
        self.assertRaisesRegex(Failed, "past hours", self.check, panels, 0, 100)

    def test_the_bases_of_the_ratios(self) -> None:
        for row, base in {
            "spread, refresh: 3,000 events": "spread, refresh: 1,000 events",
            "spread, refresh against DuckDB: 3,000 events": "spread, DuckDB: 3,000 events",
            "spread, writers after the statements: 1,000 events": "spread, writers without kept totals: 1,000 events",
            "spread, top rate with panels: 3,000 events": "spread, top rate alone: 1,000 events",
        }.items():
            self.assertEqual(old_table.base(1000, row), base)
