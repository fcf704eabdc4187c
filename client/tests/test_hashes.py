"""A hash that a Redis client has written is not taken for a string."""

import json
from pathlib import Path

from harness.cluster import Cluster
from remote import Driver, raises


def test_read_of_a_hash_is_refused(
    driver: Driver, cluster: Cluster, addresses: list[str], prefix: str, tmp_path: Path
) -> None:
    key, file = f"{prefix}hash", tmp_path / "hash.jsonl"
    file.write_text(json.dumps({"key": key, "hash_fields": [{"name": "a", "value": "1"}]}))
    cluster.run("import", file)
    with driver.connect(addresses) as client:
        for read, argument in (("get", key), ("get_json", key), ("get_entry", key), ("get_many", [key])):
            with raises("NotAppliedError", "is a hash", reason="CONDITION"):
                client.start(read, argument).result()
