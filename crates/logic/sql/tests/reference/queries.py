"""The random statement of a seed."""

from dataclasses import dataclass
from random import Random

from events import Events
from expressions import QUOTIENT_TOLERANCE
from local import DataError
from scopes import STDDEV_DIGITS_MAX, STDDEV_TOLERANCE, Constants, Groups, Rows
from tables import DENSE, HASHES, INDEXES, LARGE, ORDERS, SCORES, Table
from terms import Kind, Term, either, for_duckdb, for_isotherm, listed

TABLE_WEIGHTS = {ORDERS: 10, DENSE: 4, LARGE: 3, HASHES: 2, SCORES: 1}


@dataclass(frozen=True)
class Query:
    seed: int
    isotherm: str
    duckdb: str
    columns: list[Term]
    # The largest that it reads.
    table: Table | Events
    # No limit ends its scan early, so only an index lets it read fewer rows.
    reads_all: bool
    # The kinds of errors for which the query and its fields give a reason.
    fitting: frozenset[DataError] = frozenset()


def query(seed: int) -> Query:
    select = Select(Random(seed))
    shapes = {select.plain: 30, select.grouped: 42, select.distinct: 9, select.indexed: 14, select.constant: 5}
    shape = select.random.choices(list(shapes), list(shapes.values()))[0]
    text = shape()
    # Some texts resemble numbers and dates, a hash can have 1.0 for 1, and an index is on the untidy column.
    fitting = {DataError.ORDER, DataError.SPELLINGS, *[DataError.VALUE] * (shape == select.indexed and "untidy" in text.lower())}
    table, reads_all = select.rows.table, shape != select.plain
    return Query(seed, for_isotherm(text), for_duckdb(text), select.outputs, table, reads_all, frozenset(fitting))


class Select:
    def __init__(self, random: Random) -> None:
        self.random = random
        table = random.choices(list(TABLE_WEIGHTS), list(TABLE_WEIGHTS.values()))[0]
        self.rows = Rows(random, table, "t" if random.random() < 0.1 else "")
        self.chance, self.pick = self.rows.chance, self.rows.pick
        self.outputs: list[Term] = []

    def depth(self) -> int:
        return self.random.choice([0, 0, 1, 1, 2, 3])

    def values(self, least: int, most: int) -> list[Term]:
        return [self.rows.value(self.rows.kind(), self.depth()) for _ in range(self.random.randint(least, most))]

    def items(self) -> str:
        return listed(*(f"{term} AS c{at}" for at, term in enumerate(self.outputs, 1)))

    def reference(self, term: Term) -> str:
        """An output by its position, its alias or its text."""
        if term not in self.outputs:
            return term.text
        at = self.outputs.index(term) + 1
        return self.pick(at, f"c{at}", term)

    def source(self, filtered: float = 0.6) -> str:
        name = self.rows.table.name
        text = self.pick(f'"{name}"', f'"{name}/"') if "/" in name or self.chance(0.1) else name
        if self.rows.qualifier:
            text += f" {self.pick('', 'AS ')}{self.rows.qualifier}"
        conditions = [self.rows.key_condition()] if self.chance(0.3) else []
        if self.chance(filtered):
            conditions.append(self.rows.predicate(self.random.randint(0, 2)))
        self.random.shuffle(conditions)
        where = self.pick(" AND ", " AND ", " AND ", " OR ").join(conditions)
        return f"FROM {text}" + (f" WHERE {where}" if where else "")

    def direction(self) -> str:
        return self.pick("", " ASC", " DESC", " DESC") + self.pick("", "", " NULLS FIRST", " NULLS LAST")

    def order(self, hidden: list[Term], ties: list[Term]) -> str:
        """Isotherm promises to order by `ties` last, so sometimes only DuckDB is told to."""
        exact = [term for term in self.outputs + hidden if not term.tolerance]
        chosen = self.random.sample(exact, min(len(exact), self.random.randint(0, 2)))
        terms = [self.reference(term) + self.direction() for term in chosen]
        if not ties:
            return ""
        if self.chance(0.2):
            total = listed(*terms, *map(self.reference, ties))
            return either(f" ORDER BY {listed(*terms)}" if terms else "", f" ORDER BY {total}")
        return " ORDER BY " + listed(*terms, *(self.reference(term) + self.direction() for term in ties))

    def limit(self) -> str:
        is_large = self.rows.table is LARGE
        count = self.pick(0, 4096, 4097, "2 + 3") if self.chance(0.1) else self.pick(1, 3, 10, 25, 100)
        skipped = self.pick(1000, 4095) if is_large and self.chance(0.2) else self.pick(0, 1, 1, 2, 5, 20)
        limit = f" LIMIT {count}" if self.chance(0.8 if is_large else 0.4) else ""
        return limit + (f" OFFSET {skipped}" if self.chance(0.2) else "")

    def constant(self) -> str:
        constants = Constants(self.random)
        self.outputs = [*(constants.of(constants.kind(), 2) for _ in range(4)), constants.quotient(1)]
        return f"SELECT {self.items()}" + (f" WHERE {constants.predicate(1)}" if self.chance(0.1) else "")

    def plain(self) -> str:
        key = Term("_key", Kind.TEXT)
        if self.rows.table is SCORES and self.chance(0.3):
            self.outputs = [key, Term("_value")]
            return f"SELECT * {self.source()} ORDER BY 2{self.direction()}, 1{self.limit()}"
        self.outputs = ([key] if self.chance(0.5) else []) + self.values(1, 4)
        if self.chance(0.2):
            self.outputs.append(self.rows.quotient(1))
        return f"SELECT {self.items()} {self.source()}{self.order(self.values(0, 1), [key])}{self.limit()}"

    def distinct(self) -> str:
        self.outputs = self.values(1, 3)
        order = f" ORDER BY ALL{self.direction()}" if self.chance(0.2) else self.order([], self.outputs)
        return f"SELECT DISTINCT {self.items()} {self.source()}{order}{self.limit()}"

    def group_key(self) -> Term:
        """Mostly one with few values, so that a group has rows in several ranges."""
        few = [column for column in self.rows.table.columns if column.name in ("region", "qty", "paid", "ship.region")]
        return self.rows.field(self.random.choice(few)) if few and self.chance(0.5) else self.values(1, 1)[0]

    def grouped(self) -> str:
        keys = [self.group_key() for _ in range(self.random.choice([0, 0, 1, 1, 1, 2, 2, 3]))]
        is_distinct, is_by_all = self.chance(0.08), self.chance(0.1)
        groups = Groups(self.rows, [] if is_by_all else keys)
        self.outputs = [key for key in keys if is_by_all or self.chance(0.3 if is_distinct else 0.9)]
        figure = groups.leaf(Kind.NUMBER)
        self.outputs.append(figure)
        self.outputs += [groups.of(groups.kind(), self.depth() - 1) for _ in range(self.random.randint(0, 3))]
        if self.chance(0.1):
            self.outputs.append(groups.extreme(self.rows.stored(Kind.DATE)))
        if not is_distinct and self.chance(0.45):
            self.outputs.append(groups.estimate() if self.chance(0.15) else groups.quotient(self.random.randint(0, 1)))
        text = f"SELECT {'DISTINCT ' if is_distinct else ''}{self.items()} {self.source()}"
        if keys:
            text += f" GROUP BY {'ALL' if is_by_all else listed(*map(self.reference, keys))}"
        if self.chance(0.3 if keys else 0.05):
            # DuckDB 2.0.1 misreads the alias of a repeated key: `GROUP BY 1, c1 HAVING c1 > 1` keeps every group.
            alias = f"c{self.outputs.index(figure) + 1}"
            by_alias = f"{either(alias, figure) if figure in keys else alias} {self.pick('>', '>=', '<>')} 1"
            text += f" HAVING {by_alias if self.chance(0.25) else groups.predicate(self.random.randint(0, 1))}"
        text += self.order([], self.outputs) if is_distinct else self.order([groups.leaf(Kind.NUMBER)], keys)
        return text + (self.limit() if keys or self.chance(0.1) else "")

    def indexed(self) -> str:
        """Totals that an index keeps, sometimes with a condition that it must not ignore."""
        table, name, group = self.random.choice(INDEXES)
        rows = self.rows = Rows(self.random, table)
        value, keys = rows.field(rows.columns[name]), []
        if group and self.chance(0.8):
            keys = [Term("split_part(_key, '/', 2)", Kind.TEXT) if group == "_key" else rows.field(rows.columns[group])]
        figures = [Term("count(*)"), Term(f"sum({value})"), Term(f"avg({value})", tolerance=QUOTIENT_TOLERANCE)]
        if rows.columns[name].kind:
            figures += map(Term, [f"count({value})", f"min({value})", f"max({value})", f"max({value}) - min({value})"])
        if value.whole + value.scale <= STDDEV_DIGITS_MAX:
            figures.append(Term(f"stddev({value})", tolerance=STDDEV_TOLERANCE))
        self.outputs = keys + self.random.sample(figures, self.random.randint(1, 4))
        text = f"SELECT {self.items()} {self.source(filtered=0.1)}"
        if keys:
            having = self.pick("", "", " HAVING count(*) > 1", f" HAVING sum({value}) > 0")
            text += f" GROUP BY {self.reference(keys[0])}{having}{self.order([], keys)}{self.limit()}"
        return text
