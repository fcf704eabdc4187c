"""What a random statement reads: stored tables, VALUES, series and subqueries, and the joins between them."""

from abc import ABC, abstractmethod
from collections import Counter
from dataclasses import replace
from datetime import timedelta
from itertools import count
from random import Random

from expressions import literal_of
from functions import Functions
from relations import Joined, Relation, Subqueries
from scopes import Rows
from tables import (
    CUSTOMERS,
    DENSE,
    HASHES,
    JOINED,
    LARGE,
    RATES,
    REGIONS,
    USAGE,
    VACANT,
    VISITS,
    change,
)
from terms import Kind, Term, Width, listed, quoted

TABLE_WEIGHTS = {LARGE: 0.7, USAGE: 4, DENSE: 1, VISITS: 6, HASHES: 1, CUSTOMERS: 9, RATES: 7, VACANT: 0.7}
# The other fields are too wide for sums of sums, or have text that a small part of a table could order as numbers.
FIELDS = {column.name for table in JOINED for column in table.columns}
# The most pairs of rows that a join chooses from, and of how many an equality keeps one.
PAIRS_MAX, SELECTIVITY = 50_000, 6


class Sources(ABC):
    def __init__(self, random: Random) -> None:
        self.random, self.constants = random, Functions(random)
        self.chance, self.pick = self.constants.chance, self.constants.pick
        self.numbers = count(1)
        # The queries of WITH that can be read at this point.
        self.named: list[Relation] = []

    @abstractmethod
    def query(self, kinds: list[Kind], depth: int, most: int) -> Relation:
        """A subquery whose first columns have these kinds, with about `most` rows at most."""

    def name(self, letter: str) -> str:
        return f"{letter}{next(self.numbers)}"

    def kinds(self) -> list[Kind]:
        """The first two are for joins."""
        return [Kind.NUMBER, Kind.TEXT, *(self.constants.kind() for _ in range(self.random.randrange(3)))]

    def table(self, most: int) -> Relation:
        fitting = [table for table in TABLE_WEIGHTS if len(table.keys) <= max(most, len(RATES.keys))]
        table = self.random.choices(fitting, [TABLE_WEIGHTS[table] for table in fitting])[0]
        columns = [
            Term(one.name, kind, one.whole, one.scale, Width.WIDE, is_stored=kind in (Kind.DATE, Kind.TIMESTAMP))
            for one in table.columns
            if (kind := one.kind) and one.name in FIELDS
        ]
        text = f'"{table.name}"' if "/" in table.name else table.name
        if table.keys and self.chance(0.15):
            # Fields keep their stored spelling in a subquery. With a limit, it cannot be merged into its reader.
            condition = self.pick(Rows(self.random, table).key_condition(), "qty > 0", "price < 500", "qty > 99")
            limit = self.pick("", " ORDER BY seen DESC, _key LIMIT 30")
            # Over a few keys, * would lack the fields that those rows leave out.
            items = "*" if self.chance(0.5) and "_key" not in condition else listed("_key", *columns)
            text = f"(SELECT {items} FROM {text} WHERE {condition}{limit})"
        return Relation(text, columns, len(table.keys), ["_key"])

    def values(self, kinds: list[Kind]) -> Relation:
        def cell(kind: Kind) -> str:
            if kind is Kind.NUMBER:
                return self.pick(self.random.randint(-2, 9), self.pick(1, "1.0", 2, 2.5))
            return quoted(self.pick(*REGIONS, "west")) if kind is Kind.TEXT else self.constants.literal(kind).text

        # One row has no null, so that DuckDB knows the types.
        size = self.random.randint(1, 7)
        rows = [f"({listed(*('NULL' if at and self.chance(0.2) else cell(k) for k in kinds))})" for at in range(size)]
        self.random.shuffle(rows)
        return Relation(f"VALUES {listed(*rows)}", [Term(self.name("c"), kind, 1, 1) for kind in kinds], size)

    def series(self) -> Relation:
        name = self.name("c")
        if self.chance(0.5):
            arguments = self.pick("0, 9", "-3, 4", "1, 8, 3", "9, -4, -2", "2, 2", "1, 0")
            return Relation(f"generate_series({arguments})", [Term(name, whole=1)], 10, [name])
        step, hours = self.random.choice([("1 hour", 4), ("30 minutes", 2), ("-1 day", -96), ("1 month", 2400)])
        middle = change(self.random)
        first, last = (literal_of(middle + timedelta(hours=sign * hours), Kind.TIMESTAMP) for sign in (-1, 1))
        return Relation(f"generate_series({first}, {last}, INTERVAL '{step}')", [Term(name, Kind.TIMESTAMP)], 9, [name])

    def relation(self, depth: int, most: int) -> Relation:
        named, is_renamed = [one for one in self.named if one.rows <= most], False
        if named and self.chance(0.7):
            one = self.random.choice(named)
        elif self.chance(0.08):
            one, is_renamed = self.series(), True
        elif (is_query := depth > 0 and self.chance(0.4)) or self.chance(0.1):
            one = self.query(self.kinds(), depth - 1, most) if is_query else self.values(self.kinds())
            one, is_renamed = replace(one, text=f"({one.text})"), not is_query or self.chance(0.3)
            if is_renamed:
                # With the names of the stored keys, for USING.
                first, second, *others = one.columns
                one = replace(one, columns=[first.spelled("qty"), second.spelled("region"), *others], unique=[])
        else:
            one = self.table(most)
        alias = self.name("t")
        names = f"({listed(*one.names)})" if is_renamed else ""
        return replace(one, text=f"{one.text} {self.pick('', 'AS ')}{alias}{names}", alias=alias)

    def condition(self, earlier: list[Relation], new: Relation, is_equality: bool) -> str:
        left, right = Joined(self.random, earlier), Joined(self.random, [new])
        common = {one.kind for one in left.columns} & {one.kind for one in right.columns}

        def compared(*operators: str) -> str:
            kind = next(
                (kind for kind in [left.key_kind(), Kind.NUMBER, Kind.TIMESTAMP] if kind in common), Kind.BOOLEAN
            )
            return f" {self.pick(*operators)} ".join(self.random.sample([left.key(kind).text, right.key(kind).text], 2))

        bound = right.key(Kind.NUMBER).wide()
        others = [
            compared("<", "<=", ">", ">=", "<>"),
            f"({compared('IS NOT DISTINCT FROM')})",
            f"({compared('=')} OR {compared('=')})",
            f"{left.key(Kind.NUMBER)} BETWEEN {bound} AND {bound} + 2",
        ]
        text = compared("=") if is_equality else self.pick(*others)
        if self.chance(0.35):
            side = self.random.choice([left, right, Joined(self.random, [*earlier, new])])
            text += f" AND {self.pick(compared('='), others[0], side.mild_predicate(), side.mild_predicate())}"
        return text

    def joined(self, size: int, depth: int, subqueries: Subqueries | None) -> tuple[str, Joined, int]:
        """FROM and WHERE, their columns, and about how many rows they have."""
        relations = [self.relation(depth, PAIRS_MAX)]
        text, rows, conditions = relations[0].text, relations[0].rows, []
        # ON and USING only see the tables since the last comma.
        visible, mentions = relations[:], Counter(relations[0].names)
        while len(relations) < size and rows * len(RATES.keys) <= PAIRS_MAX:
            new = self.relation(depth, PAIRS_MAX // max(rows, 1))
            pairs, join = (
                rows * new.rows,
                self.pick("JOIN", "INNER JOIN", "LEFT JOIN", "LEFT JOIN", "LEFT OUTER JOIN"),
            )
            is_equality = pairs > PAIRS_MAX // 5 or self.chance(0.7)
            shared = [name for name in ("qty", "region") if mentions[name] == 1 and name in new.names]
            if not is_equality and pairs < 2000 and self.chance(0.2):
                text += f" CROSS JOIN {new.text}"
            elif self.chance(0.2):
                text, visible = f"{text}, {new.text}", []
                conditions.append(self.condition(relations, new, is_equality))
            elif shared and visible == relations and self.chance(0.3):
                names = shared if self.chance(0.2) else [self.pick(*shared)]
                text += f" {join} {new.text} USING ({listed(*names)})"
                mentions.subtract(names)
            else:
                text += f" {join} {new.text} ON {self.condition(visible, new, is_equality)}"
                if "LEFT" in join and self.chance(0.1):
                    conditions.append(f"{new.alias}.{new.names[0]} IS NULL")
            rows = max(rows, pairs // SELECTIVITY if is_equality else pairs)
            relations, visible = [*relations, new], [*visible, new]
            mentions.update(new.names)
        scope = Joined(self.random, relations, subqueries)
        # A name needs no table if only one has it. A table without rows has no names, and USING takes the first.
        if VACANT.name not in text:
            bare = {column.text: column for one in reversed(relations) for column in one.columns}
            scope.columns += [column for name, column in bare.items() if mentions[name] == 1]
        if self.chance(0.35):
            conditions.append(scope.mild_predicate())
        return (f"FROM {text}" + (f" WHERE {' AND '.join(conditions)}" if conditions else ""), scope, rows)
