"""Random statements mean what they mean in PostgreSQL, and only a refusal that the manual lists is allowed.

`ISOTHERM_STATEMENTS` is their number, and `ISOTHERM_FIRST_SEED` the seed of the first.
"""

import math
import os
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from decimal import Decimal
from typing import Any, TypeAlias

import psycopg
from compare import ZONES, assert_same, fetched
from random_statements import ROUNDED, Statement
from servers import Server

COUNT, FIRST = int(os.environ.get("ISOTHERM_STATEMENTS", "300")), int(os.environ.get("ISOTHERM_FIRST_SEED", "0"))
# The classes of SQLSTATEs that blame the statement or its data.
REFUSALS = ("0A", "22", "42")
# PostgreSQL gives a quotient at least 16 digits. Its doubles lose some more in sums.
TOLERANCE = 1e-13
EXAMPLES = 3
# A column of type numeric does not tell how many places its numbers have.
LISTED_REFUSAL = "a number whose decimal places vary"

Outcome: TypeAlias = dict[str, Any] | psycopg.Error
Groups = defaultdict[str, list[str]]


@contextmanager
def asking(server: Server) -> Iterator[Callable[[Statement], Outcome]]:
    with ExitStack() as stack:

        def connect(zone: str) -> psycopg.Connection[Any]:
            options = f"-c TimeZone={zone} -c statement_timeout=60s"
            return stack.enter_context(psycopg.connect(server.url, options=options, autocommit=True))

        def ask(statement: Statement) -> Outcome:
            if connections[statement.zone].closed:
                connections[statement.zone] = connect(statement.zone)
            try:
                with psycopg.RawCursor(connections[statement.zone]) as cursor:
                    return fetched(cursor.execute(statement.text, statement.values, binary=statement.is_binary))
            except psycopg.Error as error:
                return error

        connections = {zone: connect(zone) for zone in ZONES}
        yield ask


def is_close(name: str, ours: Any, theirs: Any) -> bool:
    is_rounded = isinstance(theirs, float) or (name == ROUNDED and isinstance(theirs, Decimal))
    if not is_rounded or type(ours) is not type(theirs):
        return False
    # PostgreSQL gives a standard deviation the places of its variance, which can leave it fewer than 16 digits.
    exponent = int(theirs.as_tuple().exponent) if isinstance(theirs, Decimal) else 0
    return math.isclose(ours, theirs, rel_tol=TOLERANCE, abs_tol=max(1e-15, 10.0**exponent / 2 if exponent <= -4 else 0))


def difference(ours: Outcome, theirs: Outcome) -> tuple[str, str] | None:
    """Its kind and its details. A refusal is none, and neither is an answer to what PostgreSQL cannot plan."""
    if isinstance(ours, psycopg.Error):
        return None if (ours.sqlstate or "").startswith(REFUSALS) else ("a failure", f"{ours.sqlstate}: {ours}")
    if isinstance(theirs, psycopg.Error):
        return ("an answer in place of an error", str(theirs)) if isinstance(theirs, psycopg.DataError) else None
    for our, their in zip(ours["columns"], theirs["columns"], strict=True):
        if our != their:
            return "another name" if our[0] != their[0] else "another type", f"{our} instead of {their}"
    try:
        assert_same(ours["tag"], theirs["tag"], "tag")
        for n, rows in enumerate(zip(ours["rows"], theirs["rows"], strict=True)):
            for (name, *_), our, their in zip(theirs["columns"], *rows, strict=True):
                if not is_close(name, our, their):
                    assert_same(our, their, f"row {n}, {name}")
    except AssertionError as error:
        return "other rows", " ".join(str(error).split())
    return None


def by_suspect(statements: list[Statement], found: dict[Statement, tuple[str, str]]) -> Groups:
    """Files each difference under that form of its statement which most often goes with such differences."""
    uses = Counter(form for statement in statements for form in statement.forms)
    faults = Counter((kind, form) for statement, (kind, _) in found.items() for form in statement.forms)
    groups: Groups = defaultdict(list)
    for statement, (kind, details) in found.items():
        _, suspect = max((faults[kind, form] / (uses[form] + 2), form) for form in statement.forms)
        groups[f"{kind}, perhaps from {suspect}"].append(f"{statement}\n      {details}")
    return groups


def show(groups: Groups) -> int:
    """Prints the shortest cases of each group and the seeds of the others. Returns the number of all."""
    for title, cases in sorted(groups.items(), key=lambda group: -len(group[1])):
        cases.sort(key=len)
        others = ", ".join(case.partition(",")[0] for case in cases[EXAMPLES:])
        print(f"{len(cases)} times {title}", *cases[:EXAMPLES], others, sep="\n    ")
    return sum(map(len, groups.values()))


def test_random_statements_are_answered_alike(postgres: Server, isotherm: Server) -> None:
    statements = [Statement(seed) for seed in range(FIRST, FIRST + COUNT)]
    found: dict[Statement, tuple[str, str]] = {}
    refused: Groups = defaultdict(list)
    invalid: Groups = defaultdict(list)
    with asking(isotherm) as ask_ours, asking(postgres) as ask_theirs:
        for statement in statements:
            ours, theirs = ask_ours(statement), ask_theirs(statement)
            if differs := difference(ours, theirs):
                found[statement] = differs
            elif isinstance(theirs, psycopg.Error):
                if not isinstance(theirs, psycopg.DataError):
                    invalid[f"refused by PostgreSQL: {theirs.diag.message_primary}"].append(str(statement))
            elif isinstance(ours, psycopg.Error) and not str(ours).startswith(LISTED_REFUSAL):
                reason = re.sub(r"""\d+|".*?"|'.*?'|\(.*\)""", "_", str(ours))[:80]
                refused[f"refused with {ours.sqlstate}: {reason}"].append(f"{statement}\n      {ours}")
    invalid_count, refused_count, different_count = map(show, [invalid, refused, by_suspect(statements, found)])
    print(f"Of {COUNT} statements, {different_count} differ, {refused_count} are refused and {invalid_count} are invalid.")
    assert (different_count, refused_count, invalid_count) == (0, 0, 0)
