"""Random declarations and writes give the rows, counts and error codes of PostgreSQL, or 0A000.

`ISOTHERM_SEQUENCES` is the number of sequences, and `ISOTHERM_FIRST_SEED` the seed of the first.
"""

import os
from collections import Counter
from collections.abc import Iterator
from contextlib import nullcontext
from typing import Any, TypeAlias

import psycopg
import pytest
from compare import assert_same
from random_writes import Write, Writer
from servers import Server

COUNT, FIRST = int(os.environ.get("ISOTHERM_SEQUENCES", "8")), int(os.environ.get("ISOTHERM_FIRST_SEED", "0"))
STEPS, REFUSED, REFUSED_SHARE_MAX = 40, "0A000", 0.08
COLUMNS = "SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
SPELLINGS = {"character varying": "varchar", " without time zone": "", " with time zone": "tz"}

Connection: TypeAlias = psycopg.Connection[Any]


def result(connection: Connection, write: Write) -> object:
    """Rows are in no order. They begin with their key, whose places do not vary."""
    cursor = psycopg.RawCursor(connection).execute(write.text, write.values)
    if not cursor.description:
        return cursor.statusmessage
    columns = [(column.name, column.type_code) for column in cursor.description]
    width = sum(name.startswith("k") for name, _ in columns)
    return cursor.statusmessage, columns, sorted(cursor.fetchall(), key=lambda row: row[:width])


def outcome(connection: Connection, step: list[Write]) -> list[object] | str:
    """The results, or the code of an error. In a block, a statement may leave its error to COMMIT."""
    results = []
    try:
        with connection.transaction() if len(step) > 1 else nullcontext():
            for write in step:
                if not write.is_undone:
                    results.append(result(connection, write))
                    continue
                try:
                    with connection.transaction(force_rollback=True):
                        result(connection, write)
                except (psycopg.DataError, psycopg.IntegrityError):
                    pass
    except psycopg.Error as error:
        return error.sqlstate or str(error)
    return results


def columns_of(connection: Connection, table: str) -> Iterator[tuple[str, str]]:
    for name, kind in connection.execute(COLUMNS, [table]).fetchall():
        short = kind
        for spelling in SPELLINGS.items():
            short = short.replace(*spelling)
        yield name, short


def run_sequence(ours: Connection, theirs: Connection, seed: int, counts: Counter[str]) -> None:
    writer = Writer(seed, f"random{seed}")
    everything, history = Write(f"SELECT * FROM {writer.table}", []), []
    for n in range(STEPS):
        step = writer.step() if n else [writer.create()]
        history += [f"{n}: {'(undone) ' * write.is_undone}{write.text} {write.values}" for write in step]
        our = outcome(ours, step)
        if our == REFUSED:
            counts[REFUSED] += 1
            assert n, f"seed {seed}: {history}"
        else:
            their = outcome(theirs, step)
            counts["failed" if isinstance(their, str) else "done"] += 1
            # With several rows, each server may meet another one of several mistakes first.
            both_fail = all(isinstance(own, str) and own[:2] in ("21", "22", "23") for own in (our, their))
            if not both_fail or (len(step) == 1 and step[0].is_single_row):
                assert_same(our, their, f"seed {seed}: " + "\n".join([*history, "outcome"]))
        assert_same(result(ours, everything), result(theirs, everything), f"seed {seed}: " + "\n".join([*history, "rows"]))
        writer.columns = dict(columns_of(theirs, writer.table))
    for connection in (ours, theirs):
        connection.execute(f"DROP TABLE {writer.table}")


@pytest.mark.usefixtures("scratch")
def test_random_writes(postgres: Server, isotherm: Server) -> None:
    counts: Counter[str] = Counter()
    differences = []
    options: dict[str, Any] = {"autocommit": True, "prepare_threshold": None, "options": "-c TimeZone=Europe/Berlin"}
    with psycopg.connect(isotherm.url, **options) as ours, psycopg.connect(postgres.url, **options) as theirs:
        for seed in range(FIRST, FIRST + COUNT):
            try:
                run_sequence(ours, theirs, seed, counts)
            except AssertionError as difference:
                differences.append(str(difference))
    assert not differences, f"{len(differences)} sequences differ:\n\n" + "\n\n".join(sorted(differences, key=len)[:5])
    assert counts[REFUSED] <= REFUSED_SHARE_MAX * counts.total(), counts
    assert counts["done"] > counts["failed"] > 0, counts
