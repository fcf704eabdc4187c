#!/usr/bin/env python3
"""Lets a released binary write the archive that crates/testing/testkit/tests/golden/release.rs opens.

    scripts/golden.py "$(scripts/released.sh)" crates/testing/testkit/tests/golden/cluster-version-12.tar.gz

The archive has the directories of three meta members and three nodes, a full, an incremental and a continuous backup, and
expected.json: commands, with what the release printed for them. It has no certificates: the test makes its own.
The directories contain declared tables, stored columns with patches, rows that expire while they are down, and transactions that were
interrupted. The latter depends on timing: `isotherm debug dump` should show a Prepare without a Commit, and a Commit without a Resolve.
The continuous backup has a merged segment.

An archive that is named cluster-version-2.tar.gz gets a cluster that got its first ranges while a member was down, and so has the first
cluster version. It has only the directories.
"""

import hashlib
import json
import os
import shutil
import socket
import ssl
import struct
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

# The directories remember their addresses, and no other test listens on this one.
HOST = "127.77.0.1"
PORT = 11400
REDIS_PORT = PORT + 10
META = [f"{HOST}:{PORT + n}" for n in range(3)]
MEMBERS = [f"{kind}-{n}" for kind in ("meta", "node") for n in (1, 2, 3)]
# The meta service logs the absolute path of a backup. This one is the same on every machine.
BACKUPS = "/proc/self/cwd/backups"
FOLLOW = "backup follow /proc/self/cwd/followed --once"
# Tokens, deadlines and the protected timestamp last until the year 3000.
END, END_SECONDS = "3000-01-01T00:00:00.000Z", 32503680000
META_SNAPSHOT_ENTRIES = 5000
TRANSFERS = 30
FAKE_CLOCK = Path(__file__).resolve().parents[1] / "crates/testing/testkit/src/fake_clock.c"
# A follower merges the segments of an hour that ended at least an hour ago.
HOURS_BEHIND = 3
FIRST_VERSION_ARCHIVE = "cluster-version-2.tar.gz"
TOTALS = "--prefix sales/ --fn count,sum --group-by prefix:7"
# The rows of the table `usage`, which fill more than one chunk of columns. Scans end before it, and totals check it.
EVENTS = 5000
SCAN = f"scan --hex --to {b'usage/'.hex()}"
STATEMENTS = [
    "SELECT count(*), sum(units), sum(price), sum(cost), min(seen), max(seen), min(_key), max(_key) FROM usage",
    "SELECT plan, paid, count(note), sum(length(note)), sum(tags.size), sum(units * price) FROM usage GROUP BY ALL",
    "SELECT customer, sum(units), max(day), sum(TRY_CAST(mixed AS DECIMAL)) FROM usage GROUP BY customer",
    "SELECT plan, paid, count(id), sum(cost), max(seen), max(day), max(tags->>'size') FROM events GROUP BY 1, 2 ORDER BY 1, 2",
]
COLUMNS = "units:bigint cost:numeric seen:timestamptz day:date plan:text paid:boolean tags:json"


def until_ok(attempt: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while True:
        try:
            attempt()
            return
        except RuntimeError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


class Cluster:
    """Processes with certificates in the current directory."""

    def __init__(self, binary: Path) -> None:
        self.binary = binary
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.env = {"ISOTHERM_META": ",".join(META)}
        self.run("cert create-ca ca")
        self.run(f"cert create-node --ca ca --out node {HOST}")
        self.run("cert create-client root --admin --ca ca --out root")
        self.env["ISOTHERM_CERTS"] = "root"

    def run(self, line: str, *more: str, stdin: str = "") -> str:
        command = [str(self.binary), *line.split(), *more]
        done = subprocess.run(command, env=self.env, input=stdin, capture_output=True, text=True, timeout=60, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"{line}: {done.stdout}{done.stderr}")
        return done.stdout

    def values(self, line: str, *more: str) -> list[Any]:
        return [json.loads(text) for text in self.run(line, *more, "-o", "json").splitlines()]

    def redis(self, line: str) -> str:
        """Sends a command whose reply is a number or one line of text."""
        context = ssl.create_default_context(cafile="root/ca.crt")
        context.load_cert_chain("root/tls.crt", "root/tls.key")
        with context.wrap_socket(socket.create_connection((HOST, REDIS_PORT), 30), server_hostname=HOST) as stream:
            stream.sendall(f"{line}\r\n".encode())
            replies = stream.makefile()
            first = replies.readline().strip()
            if first.startswith(("-", "$-")):
                raise RuntimeError(f"{line}: {first}")
            return replies.readline().strip() if first.startswith("$") else first[1:]

    def set_clock_back(self, hours: int) -> None:
        """Applies to the processes that start from now on."""
        if not Path("clock.so").exists():
            subprocess.check_call(["cc", "-shared", "-fPIC", "-DSETTINGS_BYTES=64", "-o", "clock.so", FAKE_CLOCK, "-ldl"])
        Path("clock").write_bytes(struct.pack("8q", 0, 0, 0, -hours * 3600 * 10**9, 0, 0, 0, 0))
        self.env |= {"LD_PRELOAD": os.path.abspath("clock.so"), "ISOTHERM_FAKE_CLOCK": os.path.abspath("clock")}

    def launch(self, members: list[str], node_flags: str = "") -> None:
        join = ",".join(f"{n + 1}={address}" for n, address in enumerate(META))
        for member in members:
            n = MEMBERS.index(member)
            line = f"meta --id {n + 1} --join {join} --bootstrap-ranges 2" if n < 3 else f"node --label zone=z{n - 2}"
            line += f" --listen {HOST}:{PORT + n} --data-dir {member}-data --certs node --log error"
            if n >= 3:
                line += f" --redis-listen {HOST}:{REDIS_PORT + n - 3} {node_flags}"
            self.processes[member] = subprocess.Popen([self.binary, *line.split()], env=self.env)

    def start(self, node_flags: str = "") -> None:
        self.launch(MEMBERS, node_flags)
        until_ok(lambda: (self.run("status"), self.run("range checksum --all")))

    def start_with_redis(self, node_flags: str = "") -> None:
        self.start(node_flags)
        until_ok(lambda: self.redis("DBSIZE"))

    def stop(self) -> None:
        for process in reversed(self.processes.values()):
            process.terminate()
            process.wait(60)

    def kill(self) -> None:
        for process in self.processes.values():
            process.kill()
        for process in self.processes.values():
            process.wait()

    def token(self, name: str, user: str) -> str:
        """Stores the token `golden-NAME` as `token create` would, whose tokens last ten years at most. Returns its id."""
        digest = hashlib.sha256(f"golden-{name}".encode()).hexdigest()
        self.run(f"config set token.{digest[:12]}", f"{digest} {END_SECONDS} {user}")
        return digest[:12]

    def answer(self, line: str, fields: str = "") -> dict[str, Any]:
        """A command with its output: all of it, or the `fields` that stay the same."""

        def select(value: Any) -> Any:
            if isinstance(value, list):
                return [select(item) for item in value]
            return {field: value[field] for field in fields.split() if field in value} if fields else value

        return {"command": line, "output": select(self.values(line))}

    def result(self, statement: str) -> dict[str, Any]:
        """As `answer`, for SQL."""
        return {"command": "sql", "statement": statement, "output": [{"rows": self.values("sql", statement)[0]["rows"]}]}


def event(n: int, **changed: Any) -> str:
    """A record with the kinds of values that columns store in different ways."""
    fields = {
        "units": n % 100,
        "price": n % 8 / 4,
        "cost": f"{n % 20}.50",
        "seen": f"2026-03-01T09:{n % 50:02}:00Z",
        "day": f"2026-03-{n % 25 + 1:02}",
        "customer": f"0000000{n % 5}-aaaa-4bbb-8ccc-123456789abc",
        "plan": ("free", "team")[n % 2],
        "paid": n % 4 == 0,
        "note": None if n % 10 else "Größe",
        "tags": {"size": n % 10},
        "mixed": (1, "N/A", 2.5, None)[n % 4],
    }
    return json.dumps(fields | changed, separators=(",", ":"))


def store_columns(cluster: Cluster) -> None:
    """Writes the table `usage`, and queries it until every node has its columns."""
    cluster.run("import -", stdin="".join(f"usage/{n:04}\t{event(n)}\n" for n in range(EVENTS)))
    deadline = time.monotonic() + 60
    while not all(len(list(Path(f"{node}-data/data/columns").glob("*"))) > 1 for node in MEMBERS[3:]):
        if time.monotonic() > deadline:
            raise RuntimeError("a node stores no columns")
        for statement in STATEMENTS:
            cluster.result(statement)
        time.sleep(5)


def patch_columns(cluster: Cluster, first: int) -> None:
    """Changes the events from `first` on in each way that has its own kind of patch. Their number stays the same."""
    cluster.run(f"put usage/{first:04}", event(first, units=100_000))
    cluster.run(f"put usage/{first + 1:04}", event(first, note="long" * 1000))
    cluster.run(f"delete usage/{first + 2:04}")
    cluster.run(f"put usage/{first + 3:04}-late", event(first, plan="trial"))


def write_tables_and_hashes(cluster: Cluster) -> None:
    """Writes the part of the first half that the first cluster version cannot store."""
    cluster.run("config set redis.prefixes 1=cache/")
    cluster.run("table create events --key usage/{id}", *(f"--column={column}" for column in COLUMNS.split()))
    cluster.run("table create sales_of_shops --key sales/{shop}/{id} --column _value:bigint")
    cluster.run("table create dropped --key dropped/{id}")
    cluster.run("index create by_shop --table sales_of_shops --fn count,sum --group-by shop")
    for line in [
        f"SET lease holder EXAT {END_SECONDS}",
        f"SET persisted yes EXAT {END_SECONDS}",
        "HSET cart apples 1 pears 2 plums 3",
        "HSET session user ada",
        f"EXPIREAT session {END_SECONDS}",
    ]:
        cluster.redis(line)


def write_first_half(cluster: Cluster) -> str:
    """Writes what the full backup contains. Returns a timestamp at which all of it is stored."""
    cluster.run("config set scheduler.enabled false")
    cluster.run("config set history.retention 20m")
    cluster.run("import -", stdin="".join(f"sales/{'abc'[n % 3]}/{n:03}\t{n}\n" for n in range(60)))
    for line in [
        f"index create sales {TOTALS}",
        "put overwritten old",
        "put deleted soon",
        "put 00ff 80fe00 --hex",
        "incr counter 40",
        "user create shop",
        "grant shop read --prefix sales/",
        "grant shop write --prefix cart/",
        "user create ops",
        "grant ops admin",
        "user create idle",
        "range split sales/b",
        "range split t",
    ]:
        cluster.run(line)
    left = cluster.values("range show sales/b")[0]["id"]
    cluster.run(f"range merge r{left} --wait")
    for user in ("shop", "ops", "idle"):
        cluster.token(user, user)
    return str(cluster.values("cas swapped first --absent")[0]["ts"])


def fill_meta_log(cluster: Cluster) -> None:
    """Repeats a change until the members store a snapshot of their state. A process for each would take minutes."""
    leader = META[cluster.values("status")[0]["meta"]["leader"] - 1]
    request = b"\x0a\x11history.retention\x12\x0320m"
    Path("request").write_bytes(len(request).to_bytes(5, "big") + request)
    curl = "curl -sSf --http2 --noproxy * --cacert root/ca.crt --cert root/tls.crt --key root/tls.key"
    curl += " -H content-type:application/grpc --data-binary @request"
    urls = [f"https://{leader}/isotherm.internal.v1.MetaService/SetSetting"] * META_SNAPSHOT_ENTRIES
    responses = subprocess.check_output([*curl.split(), *urls], timeout=300)
    # A success is an empty message, of which only the frame is sent.
    if responses != bytes(5 * META_SNAPSHOT_ENTRIES):
        raise RuntimeError(f"changes were refused: {responses[-200:]!r}")


def change_tables_and_hashes(cluster: Cluster) -> None:
    cluster.run("table alter events --column note:text")
    cluster.run("table drop dropped")
    for line in [f"EXPIREAT lease {END_SECONDS + 1}", "PERSIST persisted", "HINCRBY cart pears 5", "HDEL cart plums"]:
        cluster.redis(line)


def write_second_half(cluster: Cluster) -> None:
    cluster.run("user create dropped")
    cluster.run("grant dropped read")
    cluster.token("dropped", "dropped")
    for line in [
        "user drop dropped",
        f"token revoke {cluster.token('revoked', 'shop')}",
        "config set certificate.revoked lost,stolen",
        "grant shop read --prefix counter",
        "index create everything",
        "put overwritten new",
        "delete deleted",
        "cas swapped first second",
        "incr counter 2",
        "put sales/a/000 1000",
    ]:
        cluster.run(line)


def write_in_bulk(cluster: Cluster) -> None:
    """Leaves a bounded add, a large write, the delete of a span and an expiry in the logs and in a segment."""
    cluster.run("put brief 1 --ttl 1ms")
    cluster.redis("ISO.ADD quota 5 MAX 10")
    cluster.redis("MSET kept yes " + " ".join(f"bulk{n} {n}" for n in range(1100)))
    cluster.run("delete --prefix redis/0/bulk --yes")


def instant(cluster: Cluster) -> dict[str, Any]:
    """A timestamp, with what a continuous backup has to restore for it."""
    return {"at": cluster.values("incr instants")[0]["ts"], "rows": rows(cluster)}


def rows(cluster: Cluster) -> list[dict[str, Any]]:
    """The values, types and deadlines of this moment."""
    reads = ["HGET cart pears", "HLEN cart", "HGET session user"]
    reads += [f"EXPIRETIME {key}" for key in ("lease", "persisted", "cart", "session")]
    return [
        cluster.answer(SCAN, "key value type expires_at"),
        *map(cluster.result, STATEMENTS),
        *({"redis": line, "output": cluster.redis(line)} for line in reads),
        cluster.answer(f"aggregate {TOTALS}", "rows groups"),
    ]


def contents(cluster: Cluster) -> list[dict[str, Any]]:
    """What a backup of this moment has to restore."""
    return [
        *rows(cluster),
        cluster.answer("user list"),
        cluster.answer("index list", "name fn value group_by from to"),
        cluster.answer("table list"),
        cluster.answer("config show", "history.retention scheduler.enabled certificate.revoked redis.prefixes"),
    ]


def interrupt_transactions(cluster: Cluster) -> None:
    """Ends the cluster while transfers between two ranges are at each of their steps."""
    clients = []
    for n in range(TRANSFERS):
        Path(f"transfer-{n}").write_text(f"add from/{n:02} -5\nadd to/{n:02} 5\n")
        command = [str(cluster.binary), "txn", f"transfer-{n}"]
        clients.append(subprocess.Popen(command, env=cluster.env, stdout=subprocess.DEVNULL))
        time.sleep(0.1)
    # Without timestamps no further step is proposed. Those under way reach all replicas, so every later start decides alike.
    for process in [*(cluster.processes[member] for member in MEMBERS[:3]), *clients]:
        process.kill()
    for process in clients:
        process.wait()
    time.sleep(3)
    # This node has the intents and records in its tables, and the others only in their logs.
    cluster.processes["node-1"].terminate()
    cluster.processes["node-1"].wait(60)
    cluster.kill()


def keep(*names: str) -> None:
    for name in [*names, *(f"{member}-data" for member in MEMBERS)]:
        shutil.copytree(name, f"archive/{name}")


def write_segments_to_merge(cluster: Cluster) -> dict[str, Any]:
    """Returns an instant between the segments."""
    for n in range(4):
        cluster.run(f"put merged/{n % 2} {n}")
        cluster.run(FOLLOW)
        if n == 1:
            between = instant(cluster)
    return between


def write(cluster: Cluster) -> dict[str, Any]:
    cluster.set_clock_back(HOURS_BEHIND)
    cluster.start_with_redis()
    write_tables_and_hashes(cluster)
    at = write_first_half(cluster)
    cluster.run("config set protected.golden", f"{at} until {END} for the golden cluster")
    store_columns(cluster)
    cluster.run(f"backup create {BACKUPS}/full")
    expected = {"full": contents(cluster)}
    cluster.run(FOLLOW)
    expected["instants"] = [write_segments_to_merge(cluster)]
    fill_meta_log(cluster)
    patch_columns(cluster, 10)
    # A clean stop flushes the first half into tables. The second half stays in the logs.
    cluster.stop()
    cluster.set_clock_back(0)
    # Slow syncs give transactions the time to be interrupted.
    cluster.start_with_redis("--log-sync-delay 200ms")
    # This instant is inside of a segment, and the next one at its end.
    expected["instants"].append(instant(cluster))
    change_tables_and_hashes(cluster)
    write_second_half(cluster)
    cluster.run("delete --prefix sales/c/05 --yes")
    patch_columns(cluster, EVENTS - 10)
    expected["instants"].append(instant(cluster))
    cluster.run(FOLLOW)
    write_in_bulk(cluster)
    cluster.run(f"{FOLLOW} --compact")
    if not any(Path("followed/segments").glob("*-from-*")):
        raise RuntimeError("no segments were merged")
    # Without changes it writes the file of an idle follower.
    cluster.run(FOLLOW)
    expected["latest"] = expected["incremental"] = contents(cluster)
    # The backup, the index and the directories have these rows, which have expired when the archive is opened.
    cluster.run("put sales/b/offer 500 --ttl 40s")
    cluster.run("put usage/0020-offer --ttl 40s", event(20))
    cluster.run(f"backup create {BACKUPS}/incremental --base {BACKUPS}/full")
    cluster.run("put unflushed yes")
    # Nodes store the policy that their next heartbeat returns.
    time.sleep(3)
    cluster.run("get sales/b/offer")
    interrupt_transactions(cluster)
    keep("backups", "followed")
    # The release shows what becomes of those rows and of the transactions.
    time.sleep(40)
    cluster.start_with_redis()
    expected["cluster"] = [
        *contents(cluster),
        cluster.answer(SCAN),
        cluster.answer(f"scan --hex --at {at}"),
        cluster.answer(f"aggregate {TOTALS} --at {at}", "rows groups"),
        cluster.answer("token list"),
        cluster.answer("config show", "protected.golden backup.last expiry.in_use redis.scripts"),
        cluster.answer("range list --hex", "id start end"),
        cluster.answer("node list", "id intent"),
        cluster.answer("operation list", "id kind range state"),
    ]
    return expected


def write_at_first_version(cluster: Cluster) -> dict[str, Any]:
    silent = "meta-3"
    cluster.launch(MEMBERS[:3])
    until_ok(lambda: cluster.run("node list"))
    cluster.processes[silent].kill()
    cluster.launch(MEMBERS[3:])
    until_ok(lambda: cluster.run("put founded yes"))
    cluster.launch([silent])
    until_ok(lambda: cluster.run("status"))
    write_first_half(cluster)
    # A clean stop flushes the first half into tables. The second half stays in the logs.
    cluster.stop()
    cluster.start()
    write_second_half(cluster)
    cluster.run("put unflushed yes")
    answers = [
        cluster.answer(SCAN),
        cluster.answer(f"aggregate {TOTALS}", "rows groups"),
        cluster.answer("user list"),
        cluster.answer("token list"),
        cluster.answer("index list", "name fn value group_by from to"),
        cluster.answer("config show", "history.retention scheduler.enabled certificate.revoked"),
        cluster.answer("range list --hex", "id start end"),
    ]
    if (version := cluster.values("upgrade status")[0]["cluster_version"]) != 2:
        raise RuntimeError(f"the cluster has version {version}")
    # Nodes store the policy that their next heartbeat returns.
    time.sleep(3)
    cluster.kill()
    keep()
    return {"cluster": answers}


def portable(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Leaves out the owner of a file, and the text logs, which describe this machine."""
    name = Path(entry.name).name
    if name == "audit" or name.startswith("LOG"):
        return None
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    binary, out = (Path(argument).resolve() for argument in sys.argv[1:])
    if out.exists():
        sys.exit(f"{out} exists: what a release has written is never replaced")
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        cluster = Cluster(binary)
        try:
            expected = write_at_first_version(cluster) if out.name == FIRST_VERSION_ARCHIVE else write(cluster)
            Path("archive/expected.json").write_text(json.dumps(expected, indent=1))
        finally:
            cluster.kill()
        with tarfile.open(out, "w:gz") as archive:
            for path in sorted(Path("archive").iterdir()):
                archive.add(path, path.name, filter=portable)


if __name__ == "__main__":
    main()
