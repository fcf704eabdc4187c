"""The inputs, calculations and checks of the parts `backup`, `expiry` and `statements` of `old-table`."""

import json
import tempfile
import unittest
from collections import Counter
from pathlib import Path
from unittest.mock import Mock, patch

from harness.process import Failed
from harness.sql import history
from harness.sql.history import History
from harness.upkeep import statements
from harness.upkeep.backup import Base
from harness.upkeep.expiry import Expiry


class UpkeepTest(unittest.TestCase):
    def test_only_daily_bases_grow_with_the_table(self) -> None:
        young, old = (Base(size=30 * events, content=100 * events, events=events) for events in (1000, 30_000))
        self.assertEqual([base.share(100) for base in (young, old)], [330, 9030])
        self.assertEqual([base.compact_share(100, 200) for base in (young, old)], [90, 90])
        # The changes outweigh the base within a day.
        self.assertEqual(young.compact_share(1000, 200), young.share(1000))

    def test_expiring_events_are_new_and_older_than_the_history(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            earlier, path = History(Path(folder, "events.tsv"), history.LIVE_START_MS, 2, 1000), Path(folder, "expiring.tsv")
            keys = {line.partition("\t")[0] for line in earlier.path.read_text().splitlines()}
            expiry = Expiry(Mock(), earlier, 1)
            for _ in range(2):
                expiry.write_older_month(path)
                rows = dict(line.split("\t") for line in path.read_text().splitlines())
                times = [json.loads(value)["time"] for value in rows.values()]
                self.assertEqual(len(rows.keys() - keys), expiry.rows)
                self.assertEqual(times, sorted(times))
                self.assertLess(times[-1], history.iso(earlier.start_ms))
                keys |= rows.keys()

    def test_the_statements_differ_and_fit_into_four_ranges(self) -> None:
        found = statements.statements(["a", "b", "c", "d"])
        self.assertEqual(len(set(map(str, found))), 1000)
        self.assertLessEqual(max(Counter(statement.keys for statement in found).values()), 256)

    def test_a_pool_above_its_limit_or_without_one_fails(self) -> None:
        def pool_bytes(**gauges: int) -> float:
            lines = [f'isotherm_memory_pool_{name}{{pool="indexes"}} {value}' for name, value in gauges.items()]
            with patch.object(statements, "metric_lines", return_value=lines):
                return statements.pool_bytes(Mock(nodes=lambda: [{}]))

        self.assertEqual(pool_bytes(bytes=8, limit_bytes=8), 8)
        self.assertRaises(Failed, pool_bytes, bytes=9, limit_bytes=8)
        self.assertRaises(Failed, pool_bytes)
