"""Answers each line of standard input with DuckDB's milliseconds and rows. The argument is the database's file.

It runs in the Python environment of scripts/deps.sh sql-tools.
"""

import importlib
import json
import sys
import time
from datetime import datetime


def spelled(value: object) -> str:
    """Formats a value as Isotherm prints it."""
    return f"{value.isoformat()}Z" if isinstance(value, datetime) else str(value)


def main() -> None:
    # The linters' environment does not have the package.
    connection = importlib.import_module("duckdb").connect(sys.argv[1])
    connection.execute("set enable_progress_bar = false")
    for statement in sys.stdin:
        started = time.perf_counter()
        # This returns when the first rows are ready, so after all grouping and sorting, and makes no Python objects.
        connection.execute(statement)
        ms = (time.perf_counter() - started) * 1000
        print(ms, json.dumps(connection.fetchall(), default=spelled), flush=True)


if __name__ == "__main__":
    main()
