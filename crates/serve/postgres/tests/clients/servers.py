"""Starts PostgreSQL and Isotherm, gives them rows, and runs the clients that are programs."""

import json
import os
import pwd
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlencode

import psycopg
from harness.cluster import Cluster
from harness.temporary import free_ports
from rows import Table

HOST, USER, DATABASE = "127.0.0.1", "isotherm", "isotherm"
POSTGRES_ROOT = Path(os.environ.get("ISOTHERM_POSTGRES_ROOT", "/usr"))


@dataclass(frozen=True)
class Server:
    """`options` are further parameters of the connection."""

    port: int
    user: str = USER
    options: Mapping[str, object] = field(default_factory=dict)

    @property
    def url(self) -> str:
        return f"postgresql://{self.user}@{HOST}:{self.port}/{DATABASE}?{urlencode(self.options)}".rstrip("?")


def output(*argv: object, **env: str) -> str:
    """What a client prints, with these further variables. It must succeed without a warning."""
    done = subprocess.run(list(map(str, argv)), env=os.environ | env, capture_output=True, timeout=300, check=False)
    assert done.returncode == 0 and not done.stderr, done.stderr.decode()
    return done.stdout.decode()


def program(name: str, root: Path = POSTGRES_ROOT) -> list[str]:
    """The command for a program of PostgreSQL, with the libraries that were unpacked beside it."""
    libraries = os.pathsep.join(map(str, root.glob("lib/*-linux-gnu")))
    path = max(root.glob("lib/postgresql/*/bin/initdb")).with_name(name)
    return ["env", "LC_ALL=C.UTF-8", f"LD_LIBRARY_PATH={libraries}", str(path)]


def psql(server: Server, *commands: str) -> str:
    arguments = [f"--command={command}" for command in commands]
    return output(*program("psql"), "--no-psqlrc", "--set=ON_ERROR_STOP=1", *arguments, server.url)


def jdbc(server: Server, *arguments: str, zone: str = "Europe/Berlin", main: str = "Jdbc") -> list[str]:
    """The lines that a program in Java prints."""
    url = f"jdbc:postgresql://{HOST}:{server.port}/{DATABASE}?{urlencode({'user': server.user, **server.options})}"
    return output(
        "java", "-XX:TieredStopAtLevel=1", f"-Duser.timezone={zone}", main, url, *arguments, LC_ALL="C.UTF-8"
    ).split("\n")


@contextmanager
def temporary_postgres() -> Iterator[Server]:
    with free_ports() as port, tempfile.TemporaryDirectory(prefix="isotherm-postgres.") as folder:
        root, user = POSTGRES_ROOT, None
        if os.getuid() == 0:
            # The server refuses to run as root, and no other user can read what was unpacked into root's home.
            user = pwd.getpwnam("nobody").pw_uid
            os.chown(folder, user, -1)
            if root != Path("/usr"):
                root = shutil.copytree(root, Path(folder, "usr"), symlinks=True)

        def run(name: str, *arguments: str) -> None:
            argv = [*program(name, root), "--pgdata=data", *arguments]
            subprocess.run(argv, cwd=folder, user=user, stdout=subprocess.DEVNULL, timeout=120, check=True)

        run("initdb", "--locale=C", "--lc-ctype=C.UTF-8", "--encoding=UTF8", "--auth=trust", "--no-sync", f"--username={USER}")
        settings = f"-h {HOST} -p {port} -k '' -c fsync=off -c jit=off -c timezone=UTC"
        run("pg_ctl", "--log=log", f"--options={settings}", "start")
        try:
            with psycopg.connect(Server(port).url, dbname="postgres", autocommit=True) as connection:
                connection.execute(f"CREATE DATABASE {DATABASE}")
            with psycopg.connect(Server(port).url, autocommit=True) as connection:
                # The port's collation "C" orders by bytes too, but knows the case of all letters.
                connection.execute('ALTER COLLATION pg_catalog."C" RENAME TO ascii')
                connection.execute("CREATE COLLATION pg_catalog.\"C\" (LC_COLLATE = 'C', LC_CTYPE = 'C.UTF-8')")
            yield Server(port)
        finally:
            run("pg_ctl", "--mode=immediate", "stop")


def lines(table: Table) -> list[str]:
    return [json.dumps(row, ensure_ascii=False, separators=(",", ":")) for row in table.rows]


def fill_postgres(server: Server, tables: Sequence[Table]) -> None:
    with psycopg.connect(server.url) as connection:
        for table in tables:
            columns = table.columns.replace(" text", ' text COLLATE "C"')
            # Unlike INSERT, this stores the rows in their order, which COPY shows.
            rows = f"SELECT * FROM json_to_recordset(%s) AS r({columns}) ORDER BY id"
            connection.execute(f"CREATE TABLE {table.name} AS {rows}", [f"[{','.join(lines(table))}]"])


def fill_isotherm(cluster: Cluster, tables: Sequence[Table]) -> None:
    for table in tables:
        file = cluster.dir / f"{table.name}.jsonl"
        file.write_text("\n".join(lines(table)), encoding="utf-8")
        cluster.run("import", file, "--record", "--key", "id", "--prefix", f"{table.name}/")
        columns = (":".join(column.replace('"', "").rsplit(" ", 1)) for column in table.columns.split(", "))
        cluster.declare(table.name, f"{table.name}/{{id}}", *columns)


def drop_tables(server: Server, kept: Sequence[Table]) -> None:
    """Drops what a test has created. A counter goes with its table."""
    with psycopg.connect(server.url, autocommit=True) as connection:
        listed = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public' AND table_name <> 'used'"
        names = {name for (name,) in connection.execute(listed)} - {table.name for table in kept}
        # A table of events goes before the table of its quotas.
        for name in sorted(names):
            connection.execute(f'DROP TABLE "{name}" CASCADE')


def port_of(cluster: Cluster) -> int:
    return int(cluster.nodes()[0]["postgres"].rpartition(":")[2])
