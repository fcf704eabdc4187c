"""Transfers between accounts, on Isotherm and on replicated etcd and PostgreSQL."""

import http.client
import json
import signal
import time
from contextlib import closing
from statistics import quantiles

from harness import loads, peers
from harness.cluster import REPLICAS, Cluster
from harness.process import background, installed, output, require, wait_until
from harness.results import Figures
from harness.run import Run

ACCOUNTS, BALANCE, CLIENTS = 10_000, 1_000_000, 256
PREFIX = ("--prefix", "account/")
# New connections of PostgreSQL first fill their caches.
WARM_UP_S = 1
SCHEMA = f"""
create table accounts (id int primary key, balance bigint not null check (balance >= 0)) with (fillfactor = 50);
insert into accounts select n, {BALANCE} from generate_series(0, {ACCOUNTS - 1}) as n;
create function transfer(one int, other int, amount int) returns void language plpgsql as $$ begin
    -- One order avoids deadlocks. The hot account comes last, and so is locked for the shortest time.
    update accounts set balance = balance - amount where id = greatest(one, other);
    update accounts set balance = balance + amount where id = least(one, other);
end $$"""
PGBENCH_SCRIPT = rf"""
\set one random(0, :last)
\set other (:one + random(1, {ACCOUNTS - 1})) % {ACCOUNTS}
\set amount random(1, 10) * (2 * random(0, 1) - 1)
select transfer(:one, :other, :amount);
"""


def flags(hot: bool, clients: int = CLIENTS) -> list[object]:
    return ["--accounts", ACCOUNTS, "--balance", BALANCE, "--clients", clients, *(["--hot-account"] if hot else [])]


def check_total(total: object) -> None:
    require(str(total) == str(ACCOUNTS * BALANCE), f"wrong total: {total} instead of {ACCOUNTS * BALANCE}")


def isotherm(cluster: Cluster, seconds: int, hot: bool) -> Figures:
    retries = cluster.metric("isotherm_transaction_retries_total")
    load = loads.bench(cluster, seconds, "transfer", *PREFIX, "--overwrite", *flags(hot))
    retries = cluster.metric("isotherm_transaction_retries_total") - retries
    check_total(load["total"])
    across = load["across_ranges_percent"]
    require(across == 100, f"only {across} % of the transfers spanned two ranges")
    return loads.speed(load) | {"retries per transfer": retries / load["ops"]}


class Etcd:
    """Three members."""

    def __init__(self, run: Run) -> None:
        self.run, self.port = run, run.stack.enter_context(run.port())
        urls = [f"http://127.0.0.1:{self.port + n}" for n in range(2 * REPLICAS)]
        self.urls, members = urls[:REPLICAS], urls[REPLICAS:]
        cluster = ",".join(f"m{n}={url}" for n, url in enumerate(members))
        self.servers = []
        for n, (url, member) in enumerate(zip(self.urls, members, strict=True)):
            args = ["--name", f"m{n}", "--data-dir", run.folder(), "--initial-cluster", cluster]
            args += ["--listen-client-urls", url, "--advertise-client-urls", url]
            args += ["--listen-peer-urls", member, "--initial-advertise-peer-urls", member]
            self.servers.append(run.stack.enter_context(background(installed("etcd"), *args)))
            # A leader that stops cleanly waits for a successor.
            run.stack.callback(self.servers[-1].kill)
        wait_until("etcd serves", lambda: all(map(self.serves, range(REPLICAS))), 60)

    def serves(self, member: int) -> bool:
        require(self.servers[member].poll() is None, f"etcd has ended: are the ports from {self.port} in use?")
        try:
            with closing(http.client.HTTPConnection("127.0.0.1", self.port + member, timeout=5)) as connection:
                connection.request("GET", "/health")
                return connection.getresponse().status == 200
        except OSError:
            return False

    def measure(self, seconds: int, hot: bool, clients: int = CLIENTS) -> Figures:
        tool = self.run.required_tool("etcd-transfers")
        load = json.loads(output(tool, *self.urls, "--seconds", seconds, *flags(hot, clients)))
        check_total(load["total"])
        require(load["ops"], "no transfer completed")
        return loads.speed(load) | {"retries per transfer": load["conflicts"] / load["ops"]}


class Postgres:
    """A primary and two standbys, on Unix sockets. A commit waits for the sync of one standby."""

    def __init__(self, run: Run) -> None:
        self.run, self.primary = run, peers.replicated_postgres(run, f"-c max_connections={CLIENTS + 20}")[0]
        peers.psql(self.primary, SCHEMA)

    def measure(self, seconds: int, hot: bool, clients: int = CLIENTS) -> Figures:
        peers.psql(self.primary, "vacuum analyze accounts")
        folder = self.run.folder()
        (folder / "script").write_text(PGBENCH_SCRIPT)
        args = ["-h", self.primary, "-U", "postgres", "--no-vacuum", "--protocol=prepared", "-f", folder / "script"]
        args += ["-c", clients, "-T", 3600, "-D", f"last={0 if hot else ACCOUNTS - 1}"]
        args += ["--log", "--log-prefix", folder / "log", "postgres"]
        # The duration of pgbench includes connecting, which takes seconds. So a part of its log is measured.
        with background(installed("pgbench"), *args) as pgbench:

            def has_begun() -> bool:
                require(pgbench.poll() is None, f"pgbench has ended with {pgbench.returncode}")
                return any(log.stat().st_size for log in folder.glob("log.*"))

            wait_until("pgbench transfers", has_begun, 60)
            begin = time.time() + WARM_UP_S
            time.sleep(WARM_UP_S + seconds)
            # pgbench ends a run on SIGALRM, which its own timer also sends.
            pgbench.send_signal(signal.SIGALRM)
            require(pgbench.wait(60) == 0, "a client of pgbench has failed")
        check_total(peers.psql(self.primary, "select sum(balance) from accounts").strip())
        lines = [line.split() for log in folder.glob("log.*") for line in log.read_text().splitlines()]
        ms = [int(took) / 1000 for _, _, took, _, s, us in lines if 0 <= int(s) + int(us) / 1e6 - begin < seconds]
        require(len(ms) > 1, "no transfers completed")
        percentiles = quantiles(ms, n=100)
        return {"operations/s": len(ms) / seconds, "p50, ms": percentiles[49], "p99, ms": percentiles[98]}
