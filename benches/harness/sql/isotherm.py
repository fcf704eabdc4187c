"""Queries through `isotherm sql`."""

import json
import re
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from decimal import Decimal
from pathlib import Path

from harness.cluster import Cluster
from harness.process import output, require
from harness.results import Figures
from harness.sql.queries import Query, Table
from harness.sql.session import ANSWER_MAX_S, Answer, Session
from harness.sql.updates import Updates

COLUMN_BYTES, COLUMN_ROWS = "isotherm_column_memory_bytes", "isotherm_column_rows_total"
FROM_COLUMNS = "rows from columns, %"


class Shell(Session):
    """A time lasts until the last byte of the command's JSON has arrived."""

    def ask(self, statement: str) -> Answer:
        started = time.perf_counter()
        line = self.exchange(f"{statement};")
        ms = (time.perf_counter() - started) * 1000
        require(line.endswith(b"}"), f"the answer breaks off: {statement}")
        return Answer(ms, line)

    def rows(self, answer: Answer) -> Table:
        fields = json.loads(answer.unparsed, parse_float=Decimal, parse_int=Decimal)
        require("rows" in fields and not fields["warnings"], f"an error or a warning: {answer.unparsed[-500:]!r}")
        return list(fields["rows"])


def has_sql(binary: Path) -> bool:
    return bool(re.search(r"^\s+sql\s", output(binary, "--help"), re.MULTILINE))


@contextmanager
def connect(cluster: Cluster, *flags: object) -> Iterator[Shell]:
    with closing(Shell([cluster.binary, "sql", "--timeout", f"{ANSWER_MAX_S}s", *flags], cluster.env)) as shell:
        # The command connects at its first statement. An absent key fills no cache.
        shell.ask("select count(*) from absent where _key = 'absent/0'")
        yield shell


def measure(cluster: Cluster, count: int, query: Query, seconds: float, updates: Updates | None = None) -> Figures:
    """Repeats a query over `count` rows. Each call has its own shell, because an error ends one."""
    with connect(cluster) as shell:
        before = cluster.metric(COLUMN_ROWS)
        if updates:
            answers, writers = updates.beside(lambda: shell.repeat(query, seconds))
        else:
            answers, writers = shell.repeat(query, seconds), {}
        share = (cluster.metric(COLUMN_ROWS) - before) / (count * len(answers))
        return shell.checked(query, answers) | {FROM_COLUMNS: 100 * share} | writers
