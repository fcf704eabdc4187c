"""Rows, and reads of given keys."""

from dataclasses import dataclass
from typing import Any

from ._attempts import Attempts
from ._errors import NotAppliedError
from ._stubs import kv_pb2 as pb
from ._values import key_text, parse_json

KEYS_PER_REQUEST = 1000


@dataclass(frozen=True, slots=True)
class Entry:
    """A key with its value. `written_at` and `expires_at` are timestamps of the cluster, not Unix times."""

    key_bytes: bytes
    value: bytes
    written_at: int
    expires_at: int | None

    @property
    def key(self) -> str:
        return key_text(self.key_bytes)

    def json(self) -> Any:
        """The value, parsed. A number with a fraction or an exponent becomes a Decimal."""
        return parse_json(self.key_bytes, self.value)


def hash_error(key: bytes) -> NotAppliedError:
    why = "is a hash: read its fields with sql, or with HGETALL on the Redis port"
    return NotAppliedError(f"the key {key.decode(errors='backslashreplace')!r} {why}", "CONDITION")


class HashEntry(Entry):
    """A hash in a scan or a watch, which go on past it. It has no value to read."""

    __slots__ = ()

    def __getattribute__(self, name: str) -> Any:
        if name == "value":
            raise hash_error(self.key_bytes)
        return super().__getattribute__(name)

    def __repr__(self) -> str:
        return f"HashEntry(key_bytes={self.key_bytes!r}, written_at={self.written_at}, expires_at={self.expires_at})"


def entry(key: bytes, row: pb.GetResponse | pb.KeyValue) -> Entry:
    kind = HashEntry if row.value_type == pb.VALUE_TYPE_HASH else Entry
    return kind(key, row.value, row.ts, row.expires_at if row.HasField("expires_at") else None)


def requested_entry(key: bytes, row: pb.GetResponse) -> Entry | None:
    """The entry of a key that was asked for. A hash has no value, only an encoded form."""
    if row.value_type == pb.VALUE_TYPE_HASH:
        raise hash_error(key)
    return entry(key, row) if row.found else None


async def get_many(attempts: Attempts, keys: list[bytes], at: int | None) -> tuple[list[Entry | None], int | None]:
    """The rows, and the timestamp at which all were read."""
    entries: list[Entry | None] = []
    while len(entries) < len(keys):
        rest = keys[len(entries) : len(entries) + KEYS_PER_REQUEST]
        response = await attempts.read("GetMany", pb.GetManyRequest(keys=rest, at=at), pb.GetManyResponse)
        at = response.at
        # A response has only as many values as fit.
        entries += [requested_entry(key, row) for key, row in zip(rest, response.values, strict=False)]
    return entries, at
