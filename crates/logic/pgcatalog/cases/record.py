#!/usr/bin/env python3
"""Writes PostgreSQL's answers into files of cases: record.py URL FILE...

It needs psycopg 3, and PostgreSQL 15 with an empty database `isotherm` in the collation C, owned by the user `alice`.
It leaves nothing there. src/tests/cases.rs describes the files.
"""

import re
import sys
from pathlib import Path

from psycopg import pq

# The port announces these as text: regproc, regclass, regtype, void, regnamespace and regrole.
AS_TEXT = {24, 2205, 2206, 2278, 4089, 4096}


def text(value: bytes | None) -> str:
    return "NULL" if value is None else value.decode().replace("\n", "\\n")


def answer(server: pq.abc.PGconn, case: str) -> list[str]:
    def type_name(oid: int) -> str:
        return "text" if oid in AS_TEXT else text(server.exec_(b"SELECT format_type(%d, NULL)" % oid).get_value(0, 0))

    result = server.prepare(b"", case.encode())
    if not result.error_message:
        described = server.describe_prepared(b"")
        result = server.exec_prepared(b"", re.findall(b"^-- bind (.*)", case.encode(), re.MULTILINE))
    if result.error_message:
        server.exec_(b"ROLLBACK TO loaded")
        return ["error " + text(result.error_field(pq.DiagnosticField.SQLSTATE))]
    columns = range(result.nfields)
    head = [f"${at + 1} {type_name(described.param_type(at))}" for at in range(described.nparams)]
    head += [f"{text(result.fname(at))} {type_name(result.ftype(at))}" for at in columns]
    rows = ["|" + "".join(text(result.get_value(row, at)) + "|" for at in columns) for row in range(result.ntuples)]
    return [", ".join(head), *(rows if "ORDER BY" in case else sorted(rows))]


def main() -> None:
    server = pq.PGconn.connect(sys.argv[1].encode())
    setup = "BEGIN; SET TIME ZONE UTC;"
    for table, *columns in map(str.split, Path(__file__).with_name("tables.txt").read_text().splitlines()):
        declared = ", ".join('"' + column.replace(":text", ':text COLLATE "C"').replace(":", '" ') for column in columns)
        setup += f'CREATE TABLE "{table}" ({declared});'
    if error := server.exec_(f"{setup} SAVEPOINT loaded".encode()).error_message:
        sys.exit(error.decode())
    for path in map(Path, sys.argv[2:]):
        cases = [block.split("\n----\n")[0] for block in path.read_text().strip().split("\n\n")]
        path.write_text("\n\n".join("\n".join([case, "----", *answer(server, case)]) for case in cases) + "\n")


if __name__ == "__main__":
    main()
