"""Imports of the same small rows as TSV, CSV and JSON Lines.

Each turn has a new cluster of one node, so that reading the file is a large part of the work. The time is that of the
whole command.
"""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import rows
from harness.results import Figures
from harness.run import Run, Variant

# The header, a row and the flags for each extension.
FORMATS = {
    "tsv": ("", "row/%08d\t%d.50\n", []),
    "csv": ("id,region,amount\n", "row/%08d,eu,%d.50\n", ["--key", "id", "--value", "amount"]),
    "jsonl": ("", '{"key":"row/%08d","value":%d.50}\n', []),
}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    count = run.count("BENCH_ROWS", 500_000)

    def turn(path: Path, flags: list[str]) -> Figures:
        with run.new_cluster(binary, "--nodes", 1, "--replicas", 1, ranges=1) as cluster:
            started = time.monotonic()
            cluster.run("import", path, *flags, "--timeout", "60s")
            seconds = time.monotonic() - started
            rows.check_count(cluster, count)
        return {"rows/s": count / seconds}

    for extension, (header, row, flags) in FORMATS.items():
        path = run.folder() / f"rows.{extension}"
        with path.open("w") as file:
            file.write(header)
            file.writelines(row % (n, n % 1000) for n in range(count))
        yield Variant(extension, partial(turn, path, flags))


def measure(run: Run) -> None:
    run.alternate(variants)
