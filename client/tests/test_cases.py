"""Executes client/cases/cases.txt with every client, and with the oldest libraries too."""

import re
from decimal import Decimal

import pytest

import remote
from harness.process import ROOT
from wire import Tagged

METHODS = """get get_json get_entry get_many timestamp put delete compare_and_set increment add expire persist ttl batch
    transact transact_many transaction query insert execute execute_block scan watch watch_query"""
HELPERS = {
    "D": Decimal,
    "time": lambda text: Tagged("$time", text),
    **{name: getattr(remote, name) for name in ("op", "txn", "has", "error", "changed", "keys")},
}


def cases():
    text = re.sub(r"\n +", " ", (ROOT / "client/cases/cases.txt").read_text())
    blocks = [block.strip().splitlines() for block in text.split("\n== ")[1:]]
    return [pytest.param(lines, id=name.replace(" ", "_")) for name, *lines in blocks]


@pytest.mark.parametrize("lines", cases())
@pytest.mark.parametrize(
    "driver", ["blocking", "asyncio", "typescript", "blocking-oldest", "asyncio-oldest"], indirect=True
)
def test_case(request, driver, addresses, prefix, lines):
    if any("CREATE TABLE" in line for line in lines):
        request.getfixturevalue("drops_tables")
    assert any(" -> " in line for line in lines)
    with driver.connect(addresses) as client:
        names = {**HELPERS, **{method: getattr(client, method) for method in METHODS.split()}}
        for line in lines:
            call, _, expected = line.replace("~", prefix).replace("^", prefix.rstrip("/")).partition(" -> ")
            if not expected:
                exec(call, names)  # noqa: S102
                continue
            try:
                value = eval(call, names)
            except remote.Raised as raised:
                [value] = raised.args
                assert expected.startswith("error("), f"{line}\n{value}"
            assert remote.matches(value, eval(expected, names)), f"{line}\n{value!s:.2000}"
