"""The records in RocksDB's text logs."""

import json
import unittest

from harness import rocksdb
from harness.process import Failed


def table(second: int, family: str, records: int) -> str:
    event = {"time_micros": second * 1_000_000, "cf_name": family, "event": "table_file_creation"}
    return f"2026/03/01-00:00:00.000000 7 {rocksdb.EVENT}{json.dumps(event | {'table_properties': {'num_entries': records}})}"


class Records(unittest.TestCase):
    def test_only_files_of_the_measurement_count(self) -> None:
        lines = ["Options.ttl: 0", table(9, "live", 100), table(10, "live", 1), table(11, "live", 2), table(11, "agg", 4)]
        self.assertEqual(rocksdb.records_in([*lines, table(12, "live", 8)[:-9]], 10), {"live": 3, "agg": 4})

    def test_log_without_its_beginning_gives_no_count(self) -> None:
        with self.assertRaises(Failed):
            rocksdb.records_in([table(11, "live", 2)], 10)
