"""Clients that verify the node, and log in with a token or a certificate that may read only `customers`."""

from collections.abc import Callable, Iterator
from dataclasses import replace

import psycopg
import pytest
from compare import answer, assert_same
from harness.process import wait_until
from harness.temporary import temporary_cluster
from rows import TABLES
from servers import Server, fill_isotherm, jdbc, output, port_of, psql

SQL = "SELECT * FROM customers ORDER BY id"
Logins = dict[str, Server]


def can_read(server: Server) -> bool:
    try:
        return bool(answer(server, SQL))
    except psycopg.Error:
        return False


@pytest.fixture(scope="module")
def logins() -> Iterator[Logins]:
    with temporary_cluster("--postgres", "--secure", "--nodes", 1, "--ranges", 1) as cluster:
        fill_isotherm(cluster, TABLES)
        ann, bob, port = cluster.dir / "ann", cluster.dir / "bob", port_of(cluster)
        cluster.run("user", "create", "ann")
        cluster.run("grant", "ann", "read", "--prefix", "customers/")
        cluster.run("token", "create", "ann", "--out", ann)
        cluster.run(
            "cert",
            "create-client",
            "--ca",
            cluster.dir / "cluster/certs/ca",
            "--out",
            bob,
            "bob",
            "--read",
            "customers/",
        )
        # JDBC reads no key in PEM, and takes the entry `user` of a key store.
        store = ["-name", "user", "-passout", "pass:secret", "-out", bob / "tls.p12"]
        output("openssl", "pkcs12", "-export", "-in", bob / "tls.crt", "-inkey", bob / "tls.key", *store)
        tls = {"sslmode": "verify-full", "sslrootcert": ann / "ca.crt"}
        token = Server(port, "ann", tls | {"password": (ann / "token").read_text().strip()})
        wait_until("the node knows the token", lambda: can_read(token), 30)
        yield {
            "token": token,
            "certificate": Server(port, "bob", tls | {"sslcert": bob / "tls.crt", "sslkey": bob / "tls.key"}),
            "key store": Server(port, "bob", tls | {"sslkey": bob / "tls.p12", "sslpassword": "secret"}),
        }


@pytest.mark.parametrize("login", ["token", "certificate"])
@pytest.mark.parametrize("client", [psql, answer], ids=["psql", "psycopg"])
def test_libpq(logins: Logins, postgres: Server, login: str, client: Callable[[Server, str], object]) -> None:
    assert_same(client(logins[login], SQL), client(postgres, SQL))


@pytest.mark.parametrize("login", ["token", "key store"])
def test_jdbc(logins: Logins, postgres: Server, login: str) -> None:
    assert_same(jdbc(logins[login], "query", SQL), jdbc(postgres, "query", SQL))


@pytest.mark.parametrize("login", ["token", "certificate"])
def test_other_tables_are_hidden(logins: Logins, login: str) -> None:
    listed = psql(logins[login], r"\dt", "SELECT table_name FROM information_schema.columns")
    assert "customers" in listed and "events" not in listed
    for table in ("events", "missing"):
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            answer(logins[login], f"SELECT count(*) FROM {table}")


@pytest.mark.parametrize(
    ("option", "value", "message"), [("password", "wrong", "token"), ("sslmode", "disable", "TLS")]
)
def test_refused_login(logins: Logins, option: str, value: str, message: str) -> None:
    with pytest.raises(psycopg.OperationalError, match=message):
        answer(replace(logins["token"], options={**logins["token"].options, option: value}), SQL)
