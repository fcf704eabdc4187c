"""What RocksDB's flushes and compactions do in a node. Its threads and text logs tell that for the binary of any release."""

import json
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from harness.process import require

EVENT = "EVENT_LOG_v1 "


def thread_files(pid: int, name: str) -> Iterator[str]:
    """The text of a file in /proc for each thread that flushes or compacts. These threads never end."""
    for task in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            if (task / "comm").read_text().startswith("rocksdb:"):
                yield (task / name).read_text()


def written_bytes(pid: int) -> int:
    return sum(int(dict(line.split(": ") for line in io.splitlines())["wchar"]) for io in thread_files(pid, "io"))


def cpu_seconds(pid: int) -> float:
    return sum(int(text.split()[0]) for text in thread_files(pid, "schedstat")) / 1e9


def records_in(lines: Iterable[str], since: float) -> Counter[str]:
    """The records of the files that were written from the Unix time `since` on, by column family."""
    records, has_beginning = Counter[str](), False
    for line in lines:
        # RocksDB cuts off very long lines, and the last one may be incomplete.
        with suppress(json.JSONDecodeError):
            event = json.loads(line.partition(EVENT)[2])
            if event["time_micros"] < since * 1e6:
                has_beginning = True
            elif event["event"] == "table_file_creation":
                records[event["cf_name"]] += event["table_properties"]["num_entries"]
    require(has_beginning, "RocksDB has deleted the beginning of its text log: measure for a shorter time")
    return records


def written_records(database: Path, since: float) -> Counter[str]:
    texts = [path.read_text(errors="replace") for path in database.glob("LOG*")]
    return records_in((line for text in texts for line in text.splitlines()), since)
