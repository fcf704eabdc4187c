"""A hash that a Redis client has written is not taken for a string."""

import json
from pathlib import Path

import pytest
from isotherm_client import FORGOTTEN, Client, GuardFailedError, NotAppliedError, op

from harness.cluster import Cluster
from remote import Driver, raises


@pytest.fixture
def key(cluster: Cluster, prefix: str, tmp_path: Path) -> str:
    key, file = f"{prefix}hash", tmp_path / "hash.jsonl"
    file.write_text(json.dumps({"key": key, "hash_fields": [{"name": "a", "value": "1"}]}))
    cluster.run("import", file)
    return key


def test_scan_goes_on_past_a_hash_whose_value_cannot_be_read(
    direct: Client, driver: Driver, addresses: list[str], prefix: str, key: str
) -> None:
    direct.put(f"{prefix}text", "1")
    first, second = direct.scan(prefix)
    assert (first.key, second.value) == (key, b"1") and key in repr(first)
    with pytest.raises(NotAppliedError, match="is a hash"):
        first.json()
    # The drivers of Python read every field of an entry.
    if driver.name == "typescript":
        with driver.connect(addresses) as client:
            assert [entry.get("value") for entry in client.scan(prefix).take()] == [None, b"1"]


def test_read_of_a_hash_is_refused(driver: Driver, addresses: list[str], key: str) -> None:
    with driver.connect(addresses) as client:
        for read, argument in (("get", key), ("get_json", key), ("get_entry", key), ("get_many", [key])):
            with raises("NotAppliedError", "is a hash", reason="CONDITION"):
                client.start(read, argument).result()


def test_transaction_returns_no_hash_but_a_string_with_the_same_bytes(direct: Client, prefix: str, key: str) -> None:
    text, encoded = f"{prefix}text", b"\0\0\0\x01a\0\0\0\x011"
    assert direct.transact([op.put(text, encoded), op.get(text), op.get(key)]).results == [None, encoded, FORGOTTEN]
    with pytest.raises(GuardFailedError) as failed:
        direct.transact([op.check_absent(key)])
    assert failed.value.seen is FORGOTTEN
    assert direct.transact([op.get(key), op.delete(key), op.get(text)]).results == [FORGOTTEN, True, encoded]
