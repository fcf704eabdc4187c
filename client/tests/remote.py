"""Lets a test use the client in a driver as if it were its own, and compare what comes back."""

import itertools
import subprocess
import threading
from collections.abc import Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from pathlib import Path

import pytest

import wire
from installed import NODE_PROJECT, python

WAIT_MAX_S = 150


class Raised(Exception):
    """The error of a call, as fields. `kinds` names its class, and those above it."""


class Driver:
    def __init__(self, name, argv, env=None):
        self.name, self.numbers, self.waiting = name, itertools.count(1), {}
        self.process = subprocess.Popen(argv, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.lock = threading.Lock()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for reply in map(wire.decode, self.process.stdout):
            future = self.waiting.pop(reply["id"])
            if "error" in reply:
                future.set_exception(Raised(reply["error"]))
            else:
                future.set_result(Remote(self, reply["id"]) if "handle" in reply else reply["value"])
        for future in list(self.waiting.values()):
            future.set_exception(AssertionError(f"the driver {self.name} has ended"))

    def start(self, target, call, args, options):
        with self.lock:
            number = next(self.numbers)
            future = self.waiting[number] = Future()
            request = {"id": number, "target": target, "call": call, "args": args, "options": options}
            self.process.stdin.write(wire.encode(request))
            self.process.stdin.flush()
        return Started(self, number, future)

    def connect(self, addresses, **options):
        return self.start(None, "connect", [addresses], options).result()

    def close(self):
        self.process.kill()
        self.process.wait()


def start_driver(name: str, wrapper: Sequence[str] = ()) -> Driver:
    """`wrapper` is a command that runs the rest of its arguments."""
    if name == "typescript":
        return Driver(name, [*wrapper, "node", NODE_PROJECT / "driver.js"])
    client, _, libraries = name.partition("-")
    interpreter, env = python(libraries or "newest")
    return Driver(name, [*wrapper, interpreter, Path(__file__).with_name("driver.py"), client], env)


class Started:
    def __init__(self, driver, number, future):
        self.driver, self.number, self.future = driver, number, future

    def result(self):
        return self.future.result(WAIT_MAX_S)

    def cancel(self):
        self.driver.start(self.number, "cancel", [], {}).result()


class Remote:
    """A client or an iterator."""

    def __init__(self, driver, number):
        self.driver, self.number = driver, number

    def start(self, call, *args, **options):
        return self.driver.start(self.number, call, args, options)

    def __getattr__(self, call):
        return lambda *args, **options: self.start(call, *args, **options).result()

    def take(self, count=None, leave=False):
        """The next items, or all that are left. With `leave`, the loop then ends with a break."""
        return self.start("take", count, leave).result()

    def until(self, is_last):
        """The next items, up to one for which `is_last` holds."""
        items = self.take(1)
        while not is_last(items[-1]):
            assert len(items) < 100, items
            items += self.take(1)
        return items

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Builder:
    def __init__(self, build):
        self.build = build

    def __getattr__(self, name):
        return lambda *args, **options: self.build([name, args, options])


op = Builder(lambda call: wire.Tagged("$op", call))
txn = Builder(lambda step: step)


class has:
    """Matches a dict that has at least these fields."""

    def __init__(self, **fields):
        self.fields = fields

    def __eq__(self, other):
        return isinstance(other, dict) and all(
            name in other and matches(other[name], one) for name, one in self.fields.items()
        )

    def __repr__(self):
        return f"has({self.fields})"


def error(kind, message="", **fields):
    """Matches an error of this class, whose message contains `message`."""
    return has(kinds=lambda kinds: not kind or kind in kinds, message=lambda text: message in text, **fields)


def matches(value, expected):
    """As ==, but 1, True and Decimal(1) differ, and a function is a condition."""
    if callable(expected):
        return expected(value)
    if isinstance(expected, list):
        return isinstance(value, list) and len(value) == len(expected) and all(map(matches, value, expected))
    if isinstance(expected, dict):
        return has(**expected) == value and len(value) == len(expected)
    return expected == value and (isinstance(expected, has) or type(value) is type(expected))


@contextmanager
def raises(kind, message="", **fields):
    with pytest.raises(Raised) as raised:
        yield
    assert error(kind, message, **fields) == raised.value.args[0]


def changed(messages):
    """The changes in the messages of a watch, as lists of the kind, the key and the new value."""
    changes = [change for message in messages for change in message["changes"]]
    return [[one["kind"], one["key_bytes"], one["entry"] and one["entry"]["value"]] for one in changes]


def keys(entries):
    return [entry["key_bytes"] for entry in entries]
