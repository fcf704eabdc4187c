"""The random statement of a seed, with subqueries, unions, joins and windows.

Wherever rows are dropped or returned in an order, those that tie are equal in every column.
"""

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from random import Random

from local import DataError
from queries import Query
from relations import Joined, Relation, Totals
from sources import PAIRS_MAX, TABLE_WEIGHTS, Sources
from tables import VACANT
from terms import Kind, Term, cast_in_duckdb, for_duckdb, for_isotherm, listed
from windows import DIRECTIONS, Windows

# The digits of a column, which leave room for the sums and products of its reader.
WHOLE_MAX, SCALE_MAX = 14, 6
# Longer statements and results take more time, and are hard to read when they fail.
LETTERS_MAX, ROWS_MAX = 2000, 300
# Text that is made of a time can resemble a date or an amount.
REASONS = {DataError.ORDER: r"strftime|to_char|AS TEXT|AS VARCHAR"}


def staged_query(seed: int) -> Query:
    random = Random(seed)
    while True:
        result = Statement(random).result()
        if len(text := for_isotherm(result.text)) <= LETTERS_MAX:
            read = [table for table in TABLE_WEIGHTS if re.search(rf"\b{table.name}\b", text)]
            largest = max(read, key=lambda table: len(table.keys), default=VACANT)
            fitting = frozenset(kind for kind, reason in REASONS.items() if re.search(reason, text))
            return Query(seed, text, for_duckdb(result.text), result.columns, largest, reads_all=False, fitting=fitting)


def output(make: Callable[[], Term]) -> Term:
    """A term whose type in DuckDB is known, so that other queries can read it."""
    term = make()
    while term.kind is Kind.NUMBER and (term.whole > WHOLE_MAX or term.scale > SCALE_MAX):
        term = make()
    if term.kind is Kind.DATE:
        return term.spelled(cast_in_duckdb(term, "DATE"))
    return term.wide() if term.kind is Kind.NUMBER else term


def is_rank(term: Term) -> bool:
    return for_isotherm(term.text).startswith(("rank(", "dense_rank(", "row_number("))


class Statement(Sources):
    def result(self) -> Relation:
        depth = self.random.choice([0, 1, 1, 1, 2, 2])
        return self.query(self.kinds()[self.random.choice([0, 0, 1]) :], depth, ROWS_MAX, is_result=True)

    def query(self, kinds: list[Kind], depth: int, most: int, is_result: bool = False) -> Relation:
        outer, definitions = self.named[:], []
        for _ in range(self.random.choice([0, 0, 0, 0, 1, 1, 2]) if depth > 0 else 0):
            one, name = self.query(self.kinds(), depth - 1, PAIRS_MAX // 20), self.name("q")
            definitions.append(f"{name}{self.pick('', '', f'({listed(*one.names)})')} AS ({one.text})")
            self.named.append(replace(one, text=name))
        is_union = self.chance(0.08 if is_result else 0.25)
        body = self.union(kinds, depth) if is_union else self.select(kinds, depth, True, is_result)
        if self.chance(0.1) and not is_union and not body.text.startswith("SELECT DISTINCT"):
            body = self.first_of_each(body)
        elif is_result or body.rows > most or self.chance(0.1):
            body = self.ordered(body, most)
        self.named = outer
        return replace(body, text=f"WITH {listed(*definitions)} {body.text}") if definitions else body

    def order(self, columns: list[Term], query: Relation) -> str:
        exact = [self.pick(one, query.columns.index(one) + 1) for one in columns if not one.tolerance]
        return f" ORDER BY {listed(*(name + self.pick(*DIRECTIONS) for name in exact))}"

    def ordered(self, query: Relation, most: int) -> Relation:
        text = query.text + self.order(self.random.sample(query.columns, len(query.columns)), query)
        if query.rows <= most and self.chance(0.7):
            return replace(query, text=text)
        limit = min(most, self.random.choice([3, 20, 100, ROWS_MAX]))
        offset = self.pick(" OFFSET 1", " OFFSET 3") if query.rows > 10 and self.chance(0.2) else ""
        return replace(query, text=f"{text} LIMIT {limit}{offset}", rows=min(limit, query.rows))

    def first_of_each(self, query: Relation) -> Relation:
        keys = [one.text for one in query.columns[: self.random.choice([1, 1, 2])] if not one.tolerance]
        order = self.order(query.columns[:: self.random.choice([1, 1, -1])], query)
        text = f"SELECT DISTINCT ON ({listed(*keys)}){query.text.removeprefix('SELECT')}{order} LIMIT 12"
        return Relation(text, query.columns, 12, keys)

    def union(self, kinds: list[Kind], depth: int) -> Relation:
        parts = [self.select(kinds, depth - 1)]
        text = parts[0].text
        for _ in range(self.random.choice([1, 1, 1, 2])):
            parts.append(part := self.select(kinds, depth - 1))
            text += f" UNION {self.pick('ALL ', 'ALL ', 'ALL ', '')}"
            text += f"({self.ordered(part, 20).text})" if self.chance(0.15) else part.text
        columns = [
            replace(terms[0], whole=max(term.whole for term in terms), scale=max(term.scale for term in terms))
            for terms in zip(*(part.columns for part in parts), strict=True)
        ]
        return Relation(text, columns, sum(part.rows for part in parts))

    def subquery(self, depth: int, kind: Kind, is_scalar: bool) -> Relation:
        if is_scalar and self.chance(0.7):
            source, rows, _ = self.joined(1, depth, None)
            total = output(partial(Totals(rows, []).leaf, kind))
            return Relation(f"SELECT {total} {source}", [total], 1)
        one = self.union([kind], depth) if self.chance(0.1) else self.select([kind], depth)
        return self.ordered(replace(one, rows=PAIRS_MAX), 1) if is_scalar else one

    def select(self, kinds: list[Kind], depth: int, may_add: bool = False, is_result: bool = False) -> Relation:
        """With `may_add`, it can have more columns than `kinds`."""
        size = self.random.choice([1, 1, 2, 2, 2, 3, 3, 4] if is_result else [1, 1, 1, 2])
        source, rows, count = self.joined(size, depth, partial(self.subquery, depth - 1) if depth > 0 else None)
        depths = [0, 1, 1, 2] if is_result else [0, 0, 1]
        is_grouped = self.chance(0.8 if count > ROWS_MAX else 0.35)
        # The first columns have few values, and are the keys if there are groups.
        keys = [
            output(partial(rows.key, kind) if self.chance(0.85) else partial(rows.of, kind, 1))
            for kind in kinds[: self.random.choice([0, 1, 1, 2, 2] if is_result else [0, 1, 2, 2, 2])]
        ]
        local = [rows.local(0)] if may_add and self.chance(0.1) else []
        others = kinds[len(keys) :] + ([Kind.NUMBER] if may_add else [])
        scope: Joined | Totals = rows
        windows = Windows(rows, lambda: rows.key(rows.key_kind()), rows.identity, rows.is_unique)
        if is_grouped:
            scope, count = Totals(rows, []), min(count, 12 ** len(keys) * 100 ** len(local)) or 1
            groups = [*keys, *local] or [Term("count(*)")]
            windows = Windows(scope, lambda: self.random.choice(groups), [key.text for key in groups], True)
        # DuckDB does not recognize a key with a subquery when it is repeated.
        is_repeatable = not any("SELECT" in key.text for key in keys)
        has_windows = is_repeatable and 1 < count <= 2000 and self.chance(0.4 if is_result else 0.2)
        if has_windows and is_grouped:
            # DuckDB refuses a window within a window, even in a subquery of an aggregate.
            rows.subqueries = None

        def value(kind: Kind) -> Term:
            if has_windows and self.chance(0.7):
                return windows.call(kind)
            return (
                rows.scalar(kind)
                if rows.subqueries and self.chance(0.03)
                else scope.of(kind, self.random.choice(depths))
            )

        terms = [*keys, *(output(partial(value, kind)) for kind in others), *local]
        if is_grouped and is_result and self.chance(0.25):
            terms.append(scope.quotient(0))
        columns, unique = [term.spelled(self.name("c")) for term in terms], []
        is_distinct = not is_grouped and self.chance(0.1)
        items = listed(*(f"{term} AS {name}" for term, name in zip(terms, columns, strict=True)))
        text = f"SELECT {'DISTINCT ' if is_distinct else ''}{items} {source}"
        if is_grouped and (keys or local):
            places = [*range(len(keys)), *map(terms.index, local)]
            unique = [columns[at].text for at in places]
            text += (
                f" GROUP BY {listed(*(terms[at] if is_repeatable and self.chance(0.4) else at + 1 for at in places))}"
            )
            if self.chance(0.15):
                text += f" HAVING {scope.leaf(Kind.NUMBER)} {self.pick('>', '<>')} {rows.scalar(Kind.NUMBER)}"
        qualify = ""
        if has_windows and self.chance(0.3):
            ranks = [name for term, name in zip(terms, columns, strict=True) if is_rank(term)]
            qualify = f" QUALIFY {ranks[0] if ranks else windows.rank()} {self.pick('= 1', '<= 3', '> 1')}"
        return Relation(text + windows.clause() + qualify, columns, count, unique)
