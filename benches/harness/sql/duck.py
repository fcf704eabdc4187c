"""DuckDB, as a peer and as the source of the right answers."""

import json
import os
from contextlib import closing
from pathlib import Path

from harness.run import Run
from harness.sql import lineitem, queries
from harness.sql.lineitem import Lineitem
from harness.sql.queries import Query, Table
from harness.sql.session import Answer, Session


class Duck(Session):
    """A session of DuckDB. Times are taken inside its process."""

    def ask(self, statement: str) -> Answer:
        ms, _, rows = self.exchange(queries.portable(statement)).partition(b" ")
        return Answer(float(ms), rows)

    def rows(self, answer: Answer) -> Table:
        rows = json.loads(answer.unparsed, parse_int=str)
        return [[queries.cell(value) if isinstance(value, str) else value for value in row] for row in rows]

    def query(self, name: str, scale: float) -> Query:
        return queries.of_lineitem(name, scale, self.rows(self.ask(queries.text(name))))


def empty(run: Run) -> Duck:
    argv = [lineitem.tools() / "python", "-I", Path(__file__).with_name("duck_shell.py"), run.folder() / "rows.duckdb"]
    duck = run.stack.enter_context(closing(Duck(argv)))
    duck.ask(f"set threads = {len(os.sched_getaffinity(0))}")
    run.note(f"DuckDB {duck.rows(duck.ask('select version()'))[0][0]}")
    return duck


def start(run: Run, data: Lineitem) -> Duck:
    duck = empty(run)
    duck.ask(f"create table lineitem ({lineitem.DEFINITION})")
    duck.ask(f"copy lineitem from '{data.path}' (header)")
    duck.ask("checkpoint")
    return duck
