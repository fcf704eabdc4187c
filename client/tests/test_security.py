"""TLS, tokens and certificates, on a cluster of `up --secure`."""

import shutil
from contextlib import ExitStack

import pytest

from harness.process import wait_until
from harness.temporary import temporary_cluster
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
