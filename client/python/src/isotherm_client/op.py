"""The operations of `transact`. The first four can also be in a `batch`.

In a transaction, `add`, `increment`, `compare_and_set` and the checks are guards: if one fails, nothing is written.
"""

from dataclasses import dataclass

from . import _values as values
from ._stubs import kv_pb2 as pb
from ._values import Duration, Key, Value


@dataclass(frozen=True)
class Operation:
    """Made by the functions of this module. Its field is not for programs."""

    message: pb.TransactOperation


def put(key: Key, value: Value, *, ttl: Duration | None = None) -> Operation:
    """Sets a key, which expires only with `ttl`. The result is None."""
    write = pb.PutWrite(key=values.key_bytes(key), value=values.value_bytes(value), ttl_ms=values.optional_ttl_ms(ttl))
    return Operation(pb.TransactOperation(put=write))


def delete(key: Key) -> Operation:
    """Removes a key. The result is whether it existed."""
    return Operation(pb.TransactOperation(remove=pb.DeleteWrite(key=values.key_bytes(key))))


def compare_and_set(key: Key, expected: Value | None, value: Value | None, *, ttl: Duration | None = None) -> Operation:
    """Sets a key if it has the bytes of `expected`. None stands for an absent key. The result is whether it did."""
    write = pb.CompareAndSetWrite(
        key=values.key_bytes(key),
        expected=None if expected is None else values.value_bytes(expected),
        value=None if value is None else values.value_bytes(value),
        ttl_ms=values.optional_ttl_ms(ttl),
    )
    return Operation(pb.TransactOperation(compare_and_set=write))


def increment(key: Key, amount: int = 1, *, ttl: Duration | None = None) -> Operation:
    """Adds to a 64-bit counter. The result is the sum."""
    write = pb.IncrementWrite(
        key=values.key_bytes(key), amount=values.integer(amount, "amount"), ttl_ms=values.optional_ttl_ms(ttl)
    )
    return Operation(pb.TransactOperation(increment=write))


def add(
    key: Key, amount: int, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None
) -> Operation:
    """Adds to a 64-bit counter, and requires that the sum is from `min` to `max`. The result is the sum."""
    guard = pb.AddOperation(
        key=values.key_bytes(key),
        amount=values.integer(amount, "amount"),
        min=values.optional_integer(min, "min"),
        max=values.optional_integer(max, "max"),
        ttl_ms=values.optional_ttl_ms(ttl),
    )
    return Operation(pb.TransactOperation(add=guard))


def get(key: Key) -> Operation:
    """Reads a key. The result is its bytes, or None."""
    return Operation(pb.TransactOperation(get=pb.GetOperation(key=values.key_bytes(key))))


def check_absent(key: Key) -> Operation:
    """Requires that a key does not exist."""
    return Operation(pb.TransactOperation(check=pb.CheckOperation(key=values.key_bytes(key), absent=True)))


def check_value(key: Key, value: Value) -> Operation:
    """Requires that a key has the bytes of `value`."""
    guard = pb.CheckOperation(key=values.key_bytes(key), value=values.value_bytes(value))
    return Operation(pb.TransactOperation(check=guard))


def check_written_at(key: Key, written_at: int) -> Operation:
    """Requires that a key has not changed since it was read with this `Entry.written_at`."""
    guard = pb.CheckOperation(
        key=values.key_bytes(key), written_at=values.integer(written_at, "written_at", values.UINT64)
    )
    return Operation(pb.TransactOperation(check=guard))


def expire(key: Key, ttl: Duration) -> Operation:
    """Lets a key expire after `ttl`. The result is whether it exists."""
    write = pb.ExpireOperation(key=values.key_bytes(key), ttl_ms=values.ttl_ms(ttl))
    return Operation(pb.TransactOperation(expire=write))


def persist(key: Key) -> Operation:
    """Removes the expiry time of a key. The result is whether it exists."""
    return Operation(pb.TransactOperation(persist=pb.PersistOperation(key=values.key_bytes(key))))
