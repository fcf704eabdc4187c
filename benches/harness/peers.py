"""Other systems: their installation, and servers of PostgreSQL."""

import os
import re
import shutil
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median

from harness.cluster import REPLICAS
from harness.process import (
    ROOT,
    installed,
    output,
    require,
    wait_until,
)
from harness.results import Figures
from harness.rows import Rows
from harness.run import Run

# The program of each, and its Debian package.
PEERS = {
    "etcd": ("etcd", "etcd-server"),
    "postgres": ("postgres", "postgresql"),
    "redis": ("redis-server", "redis-server"),
}


def available(run: Run, peer: str, install: bool = True) -> bool:
    """Notes the version of a system, or that it is missing. Only root installs it."""
    require(peer in PEERS, f"PEERS: there is no comparison with {peer}, only with {', '.join(PEERS)}")
    program, package = PEERS[peer]
    if install and not installed(program) and os.getuid() == 0:
        subprocess.run([ROOT / "scripts/deps.sh", "--debian", package], check=False)
    path = installed(program)
    run.note(output(path, "--version").splitlines()[0] if path else f"SKIPPED: {peer} (Debian's package {package})")
    return bool(path)


def postmaster(server: Path) -> tuple[int, int]:
    """The process id and the port of a server. The port is also in the name of its Unix socket."""
    lines = (server / "data/postmaster.pid").read_text().splitlines()
    return int(lines[0]), int(lines[3])


def start_postgres(run: Run, settings: str, primary: Path | None = None, port: int = 0) -> Path:
    """Starts a server, or a standby of `primary`. Returns the folder of its Unix socket. A `port` adds TCP."""
    folder, user = run.folder(), []
    if os.getuid() == 0:
        # The server does not run as root.
        user = ["runuser", "-u", "postgres", "--"]
        shutil.chown(folder, "postgres")
    data = ["-D", folder / "data", "-U", "postgres", "--no-sync"]
    if primary:
        source = ["-h", "127.0.0.1" if port else primary, "-p", postmaster(primary)[1]]
        output(*user, installed("pg_basebackup"), *data, *source, "-R", "-c", "fast")
    else:
        output(*user, installed("initdb"), *data, "-A", "trust")
    control = [*user, installed("pg_ctl"), "-D", folder / "data", "-w"]
    listen = f"127.0.0.1 -p {port}" if port else ""
    settings = f"-k {folder} -c listen_addresses={listen} -c max_wal_size=4GB {settings}"
    output(*control, "-l", folder / "log", "-o", settings, "start")
    run.stack.callback(output, *control, "-m", "immediate", "stop")
    return folder


def replicated_postgres(run: Run, settings: str, port: int = 0) -> list[Path]:
    """Starts a primary and then two standbys. A commit waits for the sync of one standby."""
    settings += " -c synchronous_standby_names='ANY 1 (*)'"
    primary = start_postgres(run, settings, port=port)
    standbys = [start_postgres(run, settings, primary, port + n if port else 0) for n in range(1, REPLICAS)]
    following = "select count(*) from pg_stat_replication where sync_state = 'quorum'"
    wait_until("the standbys follow", lambda: int(psql(primary, following)) == len(standbys), 60)
    return [primary, *standbys]


def psql_command(server: Path) -> list[object]:
    address = ["-h", server, "-p", postmaster(server)[1]]
    return ["env", "LC_ALL=C", installed("psql"), "-XqAt", *address, "-U", "postgres", "-v", "ON_ERROR_STOP=1"]


def psql(server: Path, *commands: str) -> str:
    return output(*psql_command(server), *(f"--command={command}" for command in commands))


def postgres(run: Run, rows: Rows) -> Callable[[], Figures]:
    """Loads the rows into a server on a Unix socket. Returns what measures the latency of their total."""
    query = partial(psql, start_postgres(run, "-c shared_buffers=2GB"))

    def measure() -> Figures:
        select = "select count(value), sum(value), min(value), max(value) from rows"
        # The first query of a connection fills its caches.
        text = query(select, r"\timing on", select, select, select)
        rows.check(*text.split("|")[:2])
        return {"p50, ms": median(map(float, re.findall(r"Time: ([\d.]+) ms", text)))}

    query("create table rows (key text primary key, value numeric)", rf"\copy rows from '{rows.path}'")
    query("vacuum analyze rows", "checkpoint")
    return measure
