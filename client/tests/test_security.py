"""TLS, tokens and certificates, on a cluster of `up --secure`."""

import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import grpc
import pytest

from harness.process import wait_until
from harness.temporary import temporary_cluster
from installed import NODE_PROJECT, output
from remote import changed, op, raises


@pytest.fixture(scope="module")
def secure_cluster():
    with temporary_cluster("--secure", "--nodes", 1, "--ranges", 1) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def secure(secure_cluster):
    """The folder with the credentials, and the address. Both users may read orders/ and write cart/."""
    cluster = secure_cluster
    folder, rights = cluster.dir, ["--read", "orders/", "--write", "cart/"]
    cluster.run("put", "orders/1", '{"price":5}')
    cluster.run("user", "create", "shop")
    cluster.run("grant", "shop", "read", "--prefix", "orders/")
    cluster.run("grant", "shop", "write", "--prefix", "cart/")
    assert cluster.succeeds("token", "create", "shop", "--out", folder / "token")
    cluster.run(
        "cert", "create-client", "cart", "--ca", folder / "cluster/certs/ca", "--out", folder / "cert", *rights
    )
    cluster.run("cert", "create-ca", folder / "other")
    for name in ("wrong-token", "wrong-ca"):
        shutil.copytree(folder / "token", folder / name)
    token = (folder / "token/token").read_text().strip()
    (folder / "wrong-token/token").write_text(token[:-1] + ("1" if token.endswith("0") else "0"))
    shutil.copy(folder / "other/ca.crt", folder / "wrong-ca")
    address = cluster.nodes()[0]["address"]
    wait_until(
        "the node knows the token", lambda: cluster.succeeds("get", "orders/1", "--certs", folder / "token"), 60
    )
    return folder, address


@pytest.mark.parametrize("credentials", ["token", "cert"])
def test_limited_user_can_use_only_its_keys(driver, secure, prefix, credentials):
    folder, address = secure
    key = "cart/" + prefix
    with driver.connect([address], certs=str(folder / credentials)) as client:
        assert client.increment(key) == 1
        assert client.query("SELECT sum(price) FROM orders")["rows"] == [[5]]
        assert changed(client.watch(key, snapshot=True).take(1, leave=True)) == [["put", key.encode(), b"1"]]
        for call in (
            lambda: client.get("other"),
            lambda: client.put("orders/1", "x"),
            lambda: client.transact([op.add(key, 1), op.delete("orders/1")]),
            lambda: client.scan("").take(),
            lambda: client.watch("other").take(1),
            lambda: client.query("SELECT * FROM other"),
        ):
            with raises("AccessDeniedError", "do not allow", reason="PERMISSION_DENIED"):
                call()
        assert client.get(key) == b"1"


def test_unknown_token_is_refused(driver, secure):
    folder, address = secure
    certs = str(folder / "wrong-token")
    with driver.connect([address], certs=certs) as client, raises("AccessDeniedError", reason="UNAUTHENTICATED"):
        client.put("cart/a", "x")


def test_node_must_have_a_certificate_of_the_authority(driver, secure):
    folder, address = secure
    with driver.connect([address], certs=str(folder / "wrong-ca"), timeout=0.5) as client, raises("UnavailableError"):
        client.put("cart/a", "x")


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
def test_node_js_sends_no_ip_address_as_the_server_name(secure, host):
    """Node.js 20 only deprecates what 26 refuses."""
    folder, address = secure
    program = """const { Client, credentialsFromDir } = require('isotherm-client');
        const db = new Client(process.argv[1], { credentials: credentialsFromDir(process.argv[2]) });
        db.getJson('orders/1').then(console.log);"""
    arguments = address.replace("127.0.0.1", host), folder / "token"
    assert output("node", "--throw-deprecation", "-e", program, *arguments, cwd=NODE_PROJECT) == "{ price: 5 }\n"


@pytest.mark.parametrize(("name", "reason"), [("127.0.0.1", "UNIMPLEMENTED"), ("isotherm.invalid", "NO_RESPONSE")])
def test_certificate_must_name_the_ip_address(driver, secure_cluster, secure, tmp_path, name, reason):
    """The server has no methods, which only a client that accepts its certificate learns."""
    (folder, _), certs = secure, tmp_path / "certs"
    secure_cluster.run("cert", "create-node", "--ca", folder / "cluster/certs/ca", "--out", certs, name)
    tls = grpc.ssl_server_credentials([((certs / "tls.key").read_bytes(), (certs / "tls.crt").read_bytes())])
    server = grpc.server(ThreadPoolExecutor(1))
    address = f"127.0.0.1:{server.add_secure_port('127.0.0.1:0', tls)}"
    server.start()
    try:
        with driver.connect([address], certs=str(folder / "token")) as client, raises("", reason=reason):
            client.get("orders/1", timeout=1 if reason == "NO_RESPONSE" else 30)
    finally:
        server.stop(None).wait()


def test_directory_without_credentials_is_explained(driver, secure):
    folder, address = secure
    with raises("", "neither tls.crt nor token"):
        driver.connect([address], certs=str(folder / "other"))


def test_watches_end_when_their_user_is_dropped(all_drivers, secure_cluster, secure):
    (folder, address), cluster = secure, secure_cluster
    certs = str(folder / "viewer")
    cluster.run("user", "create", "viewer")
    cluster.run("grant", "viewer", "read", "--prefix", "orders/")
    assert cluster.succeeds("token", "create", "viewer", "--out", certs)
    wait_until("the node knows the token", lambda: cluster.succeeds("get", "orders/1", "--certs", certs), 60)
    with ExitStack() as stack:
        clients = [stack.enter_context(driver.connect([address], certs=certs)) for driver in all_drivers]
        feeds = [client.watch("orders/") for client in clients]
        feeds += [client.watch_query("SELECT count(*) FROM orders") for client in clients]
        assert all(feed.take(1) for feed in feeds)
        cluster.run("user", "drop", "viewer")
        for feed in feeds:
            with raises("AccessDeniedError", reason="UNAUTHENTICATED"):
                feed.take()
