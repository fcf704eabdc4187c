"""The programs of the manual print what their pages show, and the recipes hold under concurrency and lost responses."""

import runpy
import sys
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pytest
from isotherm_client import GuardFailedError, op

from harness.process import wait_until
from installed import NODE_PROJECT, TOOLS, output, programs, python

PYTHON, TYPESCRIPT = programs("python"), programs("ts")
# Each is a prefix, a pattern, an escape or another spelling of a neighbour.
NAMES = ["a", "a_b", "a-b", "a%", "a/b", "a%2Fb", "a/2026-05", "a\\_b", "a'\"\0é", "1e3", "1000"]


@pytest.fixture(autouse=True)
def empty_cluster(direct, drops_tables):
    direct.batch([op.delete(entry.key_bytes) for entry in direct.scan("", keys_only=True)])


@pytest.mark.parametrize(("name", "libraries"), [*((name, "newest") for name in PYTHON), ("recipes-a-wallet", "oldest")])
def test_python_program_prints_what_its_page_shows(tmp_path, addresses, name, libraries):
    source, shown = PYTHON[name]
    (tmp_path / "example.py").write_text(source)
    interpreter, env = python(libraries)
    assert output(interpreter, "example.py", *addresses, cwd=tmp_path, env=env) == shown != ""


@pytest.mark.parametrize("name", TYPESCRIPT)
def test_typescript_program_prints_what_its_page_shows(lossy, name):
    assert output("node", f"{name}.js", lossy, cwd=NODE_PROJECT) == TYPESCRIPT[name][1] != ""


def test_python_programs_have_the_right_types(tmp_path):
    for name, (source, _) in PYTHON.items():
        (tmp_path / f"{name.replace('-', '_')}.py").write_text(source)
    mypy = [TOOLS / "newest/bin/mypy", "--strict", "--cache-dir", TOOLS / "mypy", "."]
    assert output(*mypy, cwd=tmp_path, env=python("newest")[1]).startswith("Success")


@pytest.fixture
def recipe(tmp_path, lossy, monkeypatch):
    """Runs a recipe, and returns its functions."""
    loaded = []

    def load(name):
        (tmp_path / "recipe.py").write_text(PYTHON[name][0])
        monkeypatch.setattr(sys, "argv", ["recipe.py", lossy])
        loaded.append(runpy.run_path(str(tmp_path / "recipe.py")))
        return loaded[-1]

    yield load
    for names in loaded:
        names["db"].close()


def at_once(function, arguments):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, arguments))


def test_payment_id_has_one_outcome_and_one_content(recipe, direct):
    pay = recipe("recipes-a-wallet")["pay"]
    assert not pay("early", "dock", "mill", 50)
    direct.put("balance/dock", 80)
    assert not pay("early", "dock", "mill", 50)
    assert pay("late", "dock", "mill", 50)
    for payment_id in ("early", "late"):
        for other in [("yard", "mill", 50), ("dock", "yard", 50), ("dock", "mill", 1)]:
            with pytest.raises(ValueError, match="another payment"):
                pay(payment_id, *other)
    for wrong in [("own", "yard", "yard", 5000), (None, "dock", "mill", 1)]:
        with pytest.raises(ValueError, match="needs an id"):
            pay(*wrong)
    assert direct.get("balance/dock") == b"30"


def test_payment_is_not_declined_if_its_duplicate_overtakes_it(recipe, direct, monkeypatch):
    names = recipe("recipes-a-wallet")
    pay, transact = names["pay"], names["db"].transact

    def overtaken(operations):
        monkeypatch.setattr(names["db"], "transact", transact)
        with pytest.raises(GuardFailedError) as declined:
            transact(operations)
        direct.put("balance/dock", 80)
        assert pay("raced", "dock", "mill", 50)
        raise declined.value

    monkeypatch.setattr(names["db"], "transact", overtaken)
    assert pay("raced", "dock", "mill", 50)
    assert direct.get("balance/dock") == b"30"


def test_other_recipes_keep_similar_names_apart(recipe, direct):
    pay, allow = recipe("recipes-a-wallet")["pay"], recipe("recipes-a-rate-limiter")["allow"]
    board, sessions = recipe("recipes-a-leaderboard-with-ranks"), recipe("recipes-sessions")
    for at, name in enumerate(NAMES):
        assert pay(name, "ada", name, 1) and direct.get(f"balance/{name}") == b"1"
        assert allow(name, limit=1, seconds=3600)
        assert sessions["user_of"](sessions["sign_in"](name)) == name
        board["submit"](name, 1000 - at)
        assert board["rank"](name) == at + 1
    assert [player for _, player, _ in board["top"](len(NAMES))] == NAMES
    with pytest.raises(ValueError, match="whole number"):
        board["submit"]("new", "most")


def test_wallet_neither_makes_nor_loses_money(recipe, direct):
    pay = recipe("recipes-a-wallet")["pay"]
    direct.put("balance/busy", 100)
    answers = at_once(lambda n: pay(f"busy-{n // 2}", "busy", "seller", 30), range(16))
    assert answers[::2] == answers[1::2] and sum(answers[::2]) == 3
    assert [entry.value for entry in direct.get_many(["balance/busy", "balance/seller"])] == [b"10", b"90"]
    with pytest.raises(ValueError, match="positive"):
        pay("theft", "busy", "seller", -90)


def test_leaderboard_keeps_the_best_score(recipe):
    names = recipe("recipes-a-leaderboard-with-ranks")
    at_once(lambda points: names["submit"]("busy", points), [1000, 1007, 1003, 1001, 1006, 1002])
    assert names["top"](1) == [(1, "busy", Decimal(1007))]
    assert (names["rank"]("busy"), names["rank"]("absent")) == (1, None)


def test_rate_limiter_admits_its_limit_and_then_starts_again(recipe, direct):
    allow = recipe("recipes-a-rate-limiter")["allow"]
    assert sum(at_once(lambda _: allow("busy", limit=5, seconds=3600), range(16))) == 5
    direct.expire("calls/busy", 0.001)
    wait_until("the next window begins", lambda: allow("busy", limit=5, seconds=3600), 60)
    assert direct.get("calls/busy") == b"1"


def test_session_is_not_revived_after_its_end(recipe, direct):
    names = recipe("recipes-sessions")
    token = names["sign_in"]("busy")
    at_once(lambda name: names[name](token), ["user_of"] * 4 + ["sign_out"] + ["user_of"] * 4)
    assert names["user_of"](token) is None
    token = names["sign_in"]("busy")
    direct.expire(names["key"](token), 0.001)
    wait_until("the session expires", lambda: direct.get(names["key"](token)) is None, 60)
    assert names["user_of"](token) is None
