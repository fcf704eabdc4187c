"""Queries through `isotherm sql`."""

import json
import re
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from decimal import Decimal
from pathlib import Path

from harness import stored
from harness.cluster import Cluster
from harness.process import output, require
from harness.results import Figures
from harness.run import Run
from harness.sql.queries import Query, Table
from harness.sql.session import ANSWER_MAX_S, Answer, Session
from harness.sql.updates import Updates

COLUMN_BYTES, COLUMN_ROWS = "isotherm_column_memory_bytes", "isotherm_column_rows_total"
FROM_COLUMNS, FROM_DISK = "rows from columns, %", "from columns on disk, %"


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


def placeholders(parameters: Sequence[str]) -> str:
    return ", ".join(f"${n + 1}" for n in range(len(parameters)))


@contextmanager
def connect(cluster: Cluster, *flags: object, parameters: Sequence[str] = ()) -> Iterator[Shell]:
    """Every statement of the shell must use all `parameters`."""
    flags += tuple(f"--param={value}" for value in parameters)
    condition = f" and id in ({placeholders(parameters)})" if parameters else ""
    with closing(Shell([cluster.binary, "sql", "--timeout", f"{ANSWER_MAX_S}s", *flags], cluster.env)) as shell:
        # The command connects at its first statement. An absent key fills no cache.
        shell.ask(f"select count(*) from \"\" where _key = 'absent/0'{condition}")
        yield shell


def measure(
    cluster: Cluster, count: int, query: Query, seconds: float, updates: Updates | None = None, flags: Sequence[str] = ()
) -> Figures:
    """Repeats a query over `count` rows. Each call has its own shell, because an error ends one."""
    with connect(cluster, *flags, parameters=query.parameters) as shell:
        counts = stored.Counts(cluster)
        if updates:
            answers, writers = updates.beside(lambda: shell.repeat(query, seconds))
        else:
            answers, writers = shell.repeat(query, seconds), {}
        counts.sample()
        sources = {FROM_COLUMNS: COLUMN_ROWS, FROM_DISK: stored.DISK_ROWS}
        shares = {name: 100 * counts.increase(source) / (count * len(answers)) for name, source in sources.items()}
        return shell.checked(query, answers) | shares | {"chunks stored": counts.increase(stored.BUILDS)} | writers


def restart(cluster: Cluster) -> None:
    """Returns when every range serves, so that no election counts as the time of a query."""
    cluster.down()
    cluster.up()
    wait_for_ranges(cluster)


def wait_for_ranges(cluster: Cluster) -> None:
    # A bound can have a zero byte, which no argument can.
    for part in cluster.run("range", "list", "--hex"):
        start = ["--hex", f"--from={part['start']}"] if part.get("start") else []
        require(cluster.succeeds("scan", *start, "--limit", 1, "--timeout", "120s"), f"range {part['id']} is down")


def after_restart(run: Run, cluster: Cluster, count: int, query: Query) -> Figures:
    restart(cluster)
    run.wait_for_idle()
    require(not cluster.metric(COLUMN_BYTES), "the columns are not empty after a restart")
    return measure(cluster, count, query, 0)
