"""Checks the arguments of programs, and converts them to what the API takes."""

import enum
import sys
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from decimal import Decimal
from typing import Any, Final, TypeAlias
from uuid import UUID

import simplejson

Key: TypeAlias = str | bytes
"""Text is stored as UTF-8."""
Value: TypeAlias = bytes | str | int | float | Decimal | Mapping[str, Any] | Sequence[Any]
"""Bytes and text are stored as they are, and everything else as JSON."""
Duration: TypeAlias = float | timedelta
"""A number counts seconds."""

INT64 = range(-(1 << 63), 1 << 63)
UINT64 = range(1 << 64)
DURATION_MAX_S = 100 * 366 * 86400


class Forgotten(enum.Enum):
    FORGOTTEN = enum.auto()


FORGOTTEN: Final = Forgotten.FORGOTTEN
"""The result of an operation that was executed, if the cluster cannot return the real one."""


def key_bytes(key: Key, name: str = "a key") -> bytes:
    if isinstance(key, str):
        return key.encode()
    if isinstance(key, bytes):
        return key
    raise TypeError(f"{name} must be str or bytes, not {type(key).__name__}")


def key_text(key: bytes) -> str:
    try:
        return key.decode()
    except UnicodeDecodeError:
        raise ValueError(f"the key {key!r} is not UTF-8: use key_bytes") from None


def span(prefix: Key) -> tuple[bytes, bytes]:
    """The first key with a prefix, and the first one after them all. An empty end is that of the key space."""
    start = key_bytes(prefix, "a prefix")
    stem = start.rstrip(b"\xff")
    return start, stem[:-1] + bytes([stem[-1] + 1]) if stem else b""


def value_bytes(value: Value) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    if value is None:
        raise TypeError("a value cannot be None: delete the key instead")
    # Unlike the standard library, simplejson writes a Decimal as a number with all its digits.
    text = simplejson.dumps(
        value, separators=(",", ":"), ensure_ascii=False, allow_nan=False, encoding=None, default=_plain
    )
    return text.encode()


def builtin(value: object) -> object:
    """What a UUID, a scalar of NumPy or a missing value of pandas stands for. Any other value stays as it is."""
    # A program that has such a value has imported its library.
    numpy, pandas = sys.modules.get("numpy"), sys.modules.get("pandas")
    if isinstance(value, UUID):
        return str(value)
    if value is getattr(pandas, "NaT", None) or value is getattr(pandas, "NA", None):
        return None
    scalar: Any = value
    if isinstance(value, getattr(numpy, "generic", ())) and scalar.dtype.kind in "biuf":
        # By its text, or the float32 0.1 would become 0.10000000149011612.
        return float(str(scalar)) if scalar.dtype.kind == "f" else scalar.item()
    return value


def _plain(value: object) -> object:
    if (converted := builtin(value)) is not value:
        return converted
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"{type(value).__name__} cannot be stored as JSON: convert it to text, a number, a list or a dict")


def parse_json(key: Key, value: bytes | None) -> Any:
    if value is None:
        return None
    try:
        return simplejson.loads(value.decode(), use_decimal=True)
    except ValueError as error:
        raise ValueError(f"the value of {key!r} is not JSON: read its bytes instead ({error})") from None


def integer(given: int, name: str, allowed: range = INT64) -> int:
    number = given if isinstance(given, int) else builtin(given)
    if not isinstance(number, int) or isinstance(number, bool):
        raise TypeError(f"{name} must be an int, not {type(given).__name__}")
    if not allowed.start <= number < allowed.stop:
        raise ValueError(f"{name} must be from {allowed.start} to {allowed.stop - 1}, not {number}")
    return number


def optional_integer(number: int | None, name: str, allowed: range = INT64) -> int | None:
    return None if number is None else integer(number, name, allowed)


def seconds(duration: Duration, name: str) -> float:
    number = duration.total_seconds() if isinstance(duration, timedelta) else builtin(duration)
    if not isinstance(number, int | float) or isinstance(number, bool):
        raise TypeError(f"{name} must be a number of seconds or a timedelta, not {type(duration).__name__}")
    if not 0.001 <= number <= DURATION_MAX_S:
        raise ValueError(f"{name} must be from 0.001 seconds to 100 years, not {duration}")
    return number


def ttl_ms(ttl: Duration) -> int:
    return round(seconds(ttl, "ttl") * 1000)


def optional_ttl_ms(ttl: Duration | None) -> int | None:
    return None if ttl is None else ttl_ms(ttl)
