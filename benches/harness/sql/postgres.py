"""PostgreSQL with `lineitem` twice: in columns, and as `jsonb` behind a view, so that both take the same queries."""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from harness import peers
from harness.run import Run
from harness.sql import lineitem, queries
from harness.sql.lineitem import Lineitem
from harness.sql.queries import Table
from harness.sql.session import Answer, Session

JSONB, COLUMNS = "PostgreSQL with jsonb", "PostgreSQL with columns"
SCHEMAS = {JSONB: "documents", COLUMNS: "public"}
# Without statistics of these fields, the planner expects a group per row, and sorts the table.
ESTIMATED = ("l_returnflag", "l_linestatus", "l_suppkey", "l_shipdate", "l_discount", "l_quantity")


class Psql(Session):
    """A session of psql, which reports a time once it has received all rows."""

    def ask(self, statement: str) -> Answer:
        reply = self.exchange(f"{queries.portable(statement)};\n\\echo END", b"END\n")
        rows, _, timing = reply.rpartition(b"Time: ")
        return Answer(float(timing.split()[0]), rows)

    def rows(self, answer: Answer) -> Table:
        return queries.table(answer.unparsed.decode())


def field(name: str) -> str:
    """Numbers are cast without a detour through text, and without rounding."""
    kind = lineitem.COLUMNS[name].partition("(")[0]
    return f"((record {'->' if name in lineitem.NUMBERS else '->>'} '{name}')::{kind})"


def load(server: Path, data: Lineitem, cores: int) -> None:
    """A log and a primary key would only slow down the load: no query uses them."""
    view = ", ".join(f"{field(name)} as {name}" for name in lineitem.COLUMNS)
    peers.psql(
        server,
        "begin",
        f"create unlogged table lineitem ({lineitem.DEFINITION})",
        rf"\copy lineitem from '{data.path}' (format csv, header, freeze)",
        "create unlogged table records (record jsonb not null)",
        f"create schema documents create view lineitem as select {view} from public.records",
        *(f"create statistics {name} on {field(name)} from records" for name in ESTIMATED),
        "commit",
    )
    insert = f"insert into records select to_jsonb(lineitem) from lineitem where l_partkey % {cores} ="
    with ThreadPoolExecutor(cores) as pool:
        list(pool.map(lambda part: peers.psql(server, f"{insert} {part}"), range(cores)))
    warm = "select pg_prewarm('records'), pg_prewarm('lineitem')"
    peers.psql(server, "vacuum analyze lineitem, records", "create extension pg_prewarm", warm)


def start(run: Run, data: Lineitem) -> dict[str, Psql]:
    started, cores = time.monotonic(), len(os.sched_getaffinity(0))
    memory_mib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20
    settings = [f"shared_buffers={memory_mib // 4}MB", "work_mem=256MB", "autovacuum=off"]
    settings += [f"max_{name}={max(cores + 1, 8)}" for name in ("worker_processes", "parallel_workers")]
    settings += [f"max_parallel_workers_per_gather={cores}"]
    run.note(f"PostgreSQL's settings: `{' '.join(settings)}`")
    server = peers.start_postgres(run, " ".join(f"-c {setting}" for setting in settings))
    load(server, data, cores)
    print(f"loaded PostgreSQL in {time.monotonic() - started:.0f} s", file=sys.stderr)
    sessions = {}
    for name, schema in SCHEMAS.items():
        argv = [*peers.psql_command(server), "-c", f"set search_path = {schema}", "-c", r"\timing on", "-f", "-"]
        sessions[name] = run.stack.enter_context(closing(Psql(argv)))
        sessions[name].ask("select * from lineitem limit 1")
    return sessions
