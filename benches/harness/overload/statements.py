"""The memory of many costly statements, and the CPU time of cancelled ones."""

import itertools
import json
import os
import re
import select
import socket
import struct
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

from harness import peaks, quota, resp
from harness.cluster import REPLICAS, Cluster, Json
from harness.overload import neighbours
from harness.process import FAILURES, Failed, has_ended, peak_mib, require
from harness.results import Figures
from harness.run import Run
from harness.sql.sockets import READY, Port, message, messages

MEMORY_MIB, REPORTED_ROWS, OLD_ROWS = 512, 100_000, 100_000
TABLES = {
    "notes": [f"Grüße {n} " * 20 for n in range(8000)],
    "rules": [f"word{n}" for n in range(900)],
    "terms": ["x" * 100_000] * 2,
}
JOINS = {
    "leaders": "SELECT count(*) FROM notes a JOIN rules b ON a.t ILIKE '%' || b.t || '%'",
    "stage": """WITH g AS (SELECT t FROM notes GROUP BY 1)
        SELECT count(*) FROM g a JOIN g b ON a.t ILIKE '%' || substr(b.t, 1, 12) || 'x%'""",
}
# From one text `t`, COPIES computes texts of 50 MB in all, and WIDE a row of 2 MB.
COPIES, WIDE = ",".join(f"(t||t||t||t||t||t||t||t||t||t||'{n}') IS NULL" for n in range(50)), ",".join("t" * 20)
MIXTURE = {
    "texts": """SELECT sum(length(customer || (SELECT t FROM terms WHERE n = 0)))
        FROM (SELECT customer FROM reported GROUP BY 1) g""",
    "copies": f"SELECT {COPIES} FROM terms",
    "copies-stage": f"SELECT {COPIES} FROM (SELECT t FROM terms GROUP BY 1) g",
    "self-joins": neighbours.JOIN,
    "windows": "SELECT max(s) FROM (SELECT sum(units) OVER (PARTITION BY customer ORDER BY units) AS s FROM reported) w",
    "sorts": f"SELECT customer, units FROM reported ORDER BY 2, 1 LIMIT 10 OFFSET {REPORTED_ROWS - 10}",
    "groups": "SELECT customer, units, count(*) FROM reported GROUP BY 1, 2 ORDER BY 3 DESC LIMIT 10",
    "likes": JOINS["leaders"],
    "catalog": "SELECT concat(a.oid, b.oid, c.oid) FROM pg_type a, pg_type b, pg_type c ORDER BY 1 LIMIT 1",
    "slow": "BEGIN; DECLARE c0 CURSOR FOR SELECT customer, units FROM reported ORDER BY 2",
    "unread": "BEGIN" + "".join(f"; DECLARE c{n} CURSOR FOR SELECT {WIDE} FROM terms LIMIT 1" for n in range(12)),
}
SMALL, WRITER, OK, UNFINISHED = "small statement", "writer", "answered", "unfinished"
# Prefixes of SQLSTATEs. Refusals are for a lack of resources, a limit in a stage or at the leaders, and an unread result.
REFUSALS, MISTAKES = ("53", "54", "22000", "57014"), ("42", "0A")
CANCEL_REQUEST = struct.pack(">II", 16, 80_877_102)
SAMPLE_S, QUIET_S, STOP_MAX_S = 0.02, 0.3, 30


class Session(Port):
    # The key by which a cancel request names this connection.
    key = b""

    def collect(self) -> bytes:
        reply = super().collect()
        self.key = self.key or dict(messages(reply, 1))[b"K"]
        return reply

    def error(self, statement: str) -> str:
        """Runs a statement. Returns the SQLSTATE and the message of its error, or an empty text."""
        body = dict(messages(self.ask(statement).unparsed, 1)).get(b"E", b"")
        return " ".join(re.findall("\0[CM]([^\0]*)", "\0" + body.decode()))


def prepare(run: Run, cluster: Cluster) -> Json:
    """Imports the tables. Returns the node that leads them."""
    path, node = run.folder() / "tables.tsv", cluster.nodes()[0]
    rows = ((f"{table}/{n:06}", {"n": n, "t": text}) for table, texts in TABLES.items() for n, text in enumerate(texts))
    path.write_text("".join(f"{key}\t{json.dumps(row, ensure_ascii=False)}\n" for key, row in rows), encoding="utf-8")
    neighbours.import_rows(cluster, path)
    for table in TABLES:
        cluster.declare(table, f"{table}/{{id}}", "n:numeric", "t:text")
    if cluster.run("range", "list")[0]["leader"] != node["id"]:
        cluster.lead("notes/", node)
    return node


def fill_caches(run: Run, cluster: Cluster, node: Json) -> None:
    """Statements have less room on a node that has run for long."""
    path = run.folder() / "old.tsv"
    with path.open("w") as file:
        for n in range(OLD_ROWS):
            file.write(f"old/{n:06}\t{json.dumps({'n': n, 't': os.urandom(500).hex()})}\n")
    neighbours.import_rows(cluster, path)
    cluster.declare("old", "old/{id}", "t:text")
    with closing(Port(node["postgres"])) as port:
        for _ in range(3):
            port.count("SELECT max(t) FROM old")


def mix(run: Run, cluster: Cluster, node: Json) -> Figures:
    kinds, done = run.choices("BENCH_STATEMENTS", list(MIXTURE)), threading.Event()
    # The client, the outcome and the seconds of each statement.
    outcomes: list[tuple[str, str, float]] = []

    def ask(session: Session, statement: str) -> str:
        error = session.error(statement)
        if statement.startswith("BEGIN"):
            for _ in range(10):
                if not error and not done.wait(0.5):
                    error = session.error("FETCH c0")
            session.ask("ROLLBACK")
        return error

    def write() -> str:
        resp.send(writer, "INCR", "writes")
        return ""

    def repeat(name: str, request: Callable[[], str]) -> None:
        while not done.wait(0.1):
            started = time.monotonic()
            try:
                outcome = request() or OK
            except FAILURES as error:
                outcome = UNFINISHED if done.is_set() else str(error)
            outcomes.append((name, outcome, time.monotonic() - started))

    names = [SMALL, *itertools.islice(itertools.cycle(kinds), run.count("BENCH_CLIENTS", 300))]
    statements, seconds = MIXTURE | {SMALL: "SELECT sum(n) FROM rules"}, run.seconds(30)
    resp.call_when_ready(node["redis"], "INCR", "writes")
    writer = run.stack.enter_context(resp.connect(node["redis"]))
    sessions = [run.stack.enter_context(closing(Session(node["postgres"]))) for _ in names]
    with ThreadPoolExecutor(len(names) + 1) as pool:
        try:
            loops = [pool.submit(repeat, WRITER, write)]
            for name, session in zip(names, sessions, strict=True):
                loops.append(pool.submit(repeat, name, partial(ask, session, statements[name])))
            until = time.monotonic() + seconds
            while time.monotonic() < until and len(cluster.running()) == REPLICAS:
                time.sleep(0.2)
        finally:
            done.set()
            for connection in (writer, *(session.socket for session in sessions)):
                with suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)
    for loop in loops:
        loop.result()
    for (name, outcome), count in sorted(Counter((name, outcome[:120]) for name, outcome, _ in outcomes).items()):
        print(f"{name}: {count:,} × {outcome}", file=sys.stderr)
    ended = [outcome for name, outcome, _ in outcomes if name in kinds and outcome != UNFINISHED]
    require(not any(outcome.startswith(MISTAKES) for outcome in ended), "the port does not accept a statement")
    answered, refused = ended.count(OK), sum(outcome.startswith(REFUSALS) for outcome in ended)
    figures: Figures = {"statements answered": answered, "refused": refused, "failed": len(ended) - answered - refused}
    for quiet in (SMALL, WRITER):
        own = [(outcome, took) for name, outcome, took in outcomes if name == quiet]
        figures[f"failures of the {quiet}"] = sum(outcome not in (OK, UNFINISHED) for outcome, _ in own)
        figures[f"longest wait of the {quiet}, ms"] = max((took for _, took in own), default=0) * 1000
    return figures


def memory(run: Run, binary: Path) -> Figures:
    groups = [quota.create_memory(run, MEMORY_MIB << 20) for _ in range(REPLICAS)]
    env = {"ISOTHERM_MEMORY_BYTES": str(MEMORY_MIB << 20)}
    with run.new_cluster(binary, "--redis", "--postgres", ranges=1, env=env) as cluster:
        quota.restart_in(cluster, groups)
        neighbours.import_rows(cluster, neighbours.generate(run, REPORTED_ROWS))
        neighbours.declare(cluster)
        first = prepare(run, cluster)
        fill_caches(run, cluster, first)
        try:
            with peaks.sampled(first) as sampled:
                figures = mix(run, cluster, first)
        finally:
            # This cause replaces the error of a client that has lost its connection.
            kills = sum(map(quota.oom_kills, groups))
            require(not kills, f"the kernel killed {kills} of the nodes at their limit of {MEMORY_MIB} MiB")
            for node in cluster.nodes():
                require(not has_ended(node["pid"]), f"a node has ended: {Path(node['log']).read_text()[-2000:]}")
        peak = max(peak_mib(node["pid"]) for node in cluster.nodes())
    return {"peak resident memory, MiB": peak, peaks.ANONYMOUS: sampled[peaks.ANONYMOUS], "kills": kills} | figures


def cores(cluster: Cluster, seconds: float) -> float:
    started, before = time.monotonic(), cluster.cpu_seconds()
    time.sleep(seconds)
    return (cluster.cpu_seconds() - before) / (time.monotonic() - started)


def stop(cluster: Cluster, address: str, statement: str, closes: bool) -> float:
    """The seconds for which the nodes stay busy after the end of a statement."""
    with closing(Session(address)) as session:
        session.socket.sendall(message("Q", f"{statement}\0"))
        time.sleep(0.7)
        busy = cores(cluster, 0.3)
        # The names of the columns can arrive before the rows.
        if select.select([session.socket], [], [], 0)[0] and READY in (early := session.receive()):
            raise Failed(f"the statement has ended by itself: {early!r}")
        require(busy > 0.3, f"the statement uses only {busy:.2f} cores")
        started = busy_until = time.monotonic()
        if closes:
            session.close()
        else:
            with resp.connect(address) as other:
                other.sendall(CANCEL_REQUEST + session.key)
        while time.monotonic() < min(busy_until + QUIET_S, started + STOP_MAX_S):
            if cores(cluster, SAMPLE_S) > min(busy, 1) / 2:
                busy_until = time.monotonic()
        require(closes or b"C57014\0" in session.collect(), "the statement was not cancelled")
    return busy_until - started


def cancel(run: Run, binary: Path) -> Figures:
    cluster, afterwards = run.cluster(binary, "--postgres", ranges=1), []
    prepare(run, cluster)
    figures: Figures = {}
    for (place, statement), how in itertools.product(JOINS.items(), ("cancelled", "closed")):
        run.wait_for_idle(STOP_MAX_S)
        # Another node than the leader, so that the end has to be passed on.
        figures[f"{place}, {how}, ms"] = stop(cluster, cluster.nodes()[1]["postgres"], statement, how == "closed") * 1000
        afterwards.append(cores(cluster, 1))
    return figures | {"most cores in the next second": max(afterwards)}
