"""The tables and subqueries of one FROM, and the expressions over their rows and groups."""

from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random

from expressions import COMPARISONS
from functions import Functions
from scopes import COUNT_DIGITS, Groups
from tables import ZONE
from terms import Kind, Term, Width, cast_in_duckdb, either


@dataclass(frozen=True)
class Relation:
    """A query or an item of FROM. The text of each column is its name."""

    text: str
    columns: list[Term]
    # An estimate, which keeps joins from taking long.
    rows: int
    # The columns that tell all rows apart, if there are such.
    unique: list[str] = field(default_factory=list)
    alias: str = ""

    @property
    def names(self) -> list[str]:
        return [column.text for column in self.columns]


# Makes a query with one column of the kind, and with at most one row if the flag is set.
Subqueries = Callable[[Kind, bool], Relation]


class Joined(Functions):
    def __init__(self, random: Random, relations: list[Relation], subqueries: Subqueries | None = None) -> None:
        super().__init__(random)
        self.relations, self.subqueries = relations, subqueries
        self.columns = [column.spelled(f"{one.alias}.{column}") for one in relations for column in one.columns]
        # Rows that agree in these are equal in everything.
        self.identity = [f"{one.alias}.{name}" for one in relations for name in one.unique or one.names]
        self.is_unique = all(one.unique for one in relations)

    def stored(self, kind: Kind) -> Term:
        if columns := [column for column in self.columns if column.kind is kind and not column.is_local]:
            return self.random.choice(columns)
        first, a, b = self.columns[0], self.literal(kind), self.literal(kind)
        condition = f"{first} IS NULL" if first.is_local else f"{first} > {self.literal(first.kind)}"
        return Term(f"CASE WHEN {condition} THEN {a} ELSE {b} END", kind, max(a.whole, b.whole), max(a.scale, b.scale))

    def leaf(self, kind: Kind) -> Term:
        column = self.stored(kind)
        return Term(f"{column}::{kind.name}", kind) if column.is_stored else column

    def converted(self, kind: Kind, depth: int) -> Term:
        return self.stored(kind) if depth <= 0 else self.of(kind, depth)

    def key(self, kind: Kind) -> Term:
        """Mostly a value that many rows share, also with other tables."""
        if kind is Kind.TIMESTAMP and self.chance(0.7):
            return Term(f"date_trunc('hour', {self.stored(kind)})", kind)
        few = [one for one in self.columns if one.kind is kind and (one.whole == 1 or one.text.endswith("region"))]
        if few and kind in (Kind.NUMBER, Kind.TEXT) and self.chance(0.9):
            return self.random.choice(few)
        leaf = self.leaf(kind)
        return Term(f"(round({leaf}) % 7)", whole=1, width=Width.FULL) if kind is Kind.NUMBER else leaf

    def key_kind(self) -> Kind:
        return self.random.choices(list(Kind), [10, 8, 1, 1, 2])[0]

    def operand(self, kind: Kind, depth: int) -> Term:
        return self.scalar(kind) if self.chance(0.05) else super().operand(kind, depth)

    def scalar(self, kind: Kind) -> Term:
        if not self.subqueries:
            return self.literal(kind)
        query = self.subqueries(kind, True)
        return query.columns[0].spelled(f"({query.text})")

    def predicate(self, depth: int) -> str:
        if not self.subqueries or self.chance(0.6):
            return super().predicate(depth)
        key, negation = self.key(self.key_kind()), self.pick("", "NOT ")
        if self.chance(0.3):
            return f"{key} {self.pick(*COMPARISONS)} {self.scalar(key.kind)}"
        query = self.subqueries(key.kind, False).text
        if self.chance(0.1):
            return f"{negation}EXISTS ({query})"
        # Only the last form tells null from false in WHERE.
        return f"({key} {negation}IN ({query})){self.pick('', '', ' IS NOT FALSE')}"

    def mild_predicate(self) -> str:
        """Most predicates keep few rows, and a statement has several."""
        text = self.predicate(self.random.choice([0, 0, 1]))
        return self.pick(text, f"({text}) IS NOT TRUE", f"({text} OR {self.key(Kind.NUMBER)} > 2)")

    def zone(self) -> str:
        zones = [column for column in self.columns if column.text.endswith(f".{ZONE.name}")]
        return self.pick(*zones) if zones and self.chance(0.8) else super().zone()

    def local(self, depth: int) -> Term:
        columns = [column for column in self.columns if column.is_local]
        return self.random.choice(columns) if columns else super().local(depth)


class Totals(Groups, Functions):
    rows: Joined

    def leaf(self, kind: Kind) -> Term:
        if self.chance(0.55):
            return super().leaf(kind)
        if self.chance(0.3 if kind is Kind.NUMBER else 0.8):
            return self.at_extreme(kind)
        value = self.rows.leaf(kind)
        if kind is not Kind.NUMBER:
            return value.spelled(f"{self.pick('min', 'max')}(DISTINCT {value}){self.filter()}")
        if self.chance(0.6):
            return self.percentile(value)
        text = f"sum(DISTINCT {value.wide()}){self.filter()}"
        return Term(text, kind, value.whole + COUNT_DIGITS, value.scale, Width.FULL)

    def at_extreme(self, kind: Kind) -> Term:
        """Of rows that tie, DuckDB takes any, so it is told to compare their values too."""
        value, rank, end = self.rows.leaf(kind), self.rows.stored(self.kind()), self.pick("min", "max")
        rank_in_duckdb = f"CASE WHEN {rank} IS NOT NULL THEN row({rank}, {value}) END"
        name = self.pick(f"arg_{end}", f"arg_{end}", f"{end}_by")
        return value.spelled(f"{name}({value}, {either(rank, rank_in_duckdb)}){self.filter()}")

    def percentile(self, value: Term) -> Term:
        """DuckDB interpolates in doubles, and their rounding to two more places is exact for short numbers."""
        form = self.pick("cont", "disc") if value.whole + value.scale <= 9 else "disc"
        share = self.pick(0, 0.1, 0.25, 0.5, 0.9, 0.99, 1)
        number = cast_in_duckdb(value, "DOUBLE") if form == "cont" else value
        ordered = f"percentile_{form}({share}) WITHIN GROUP (ORDER BY {number}{self.pick('', '', ' DESC')})"
        text = self.pick(ordered, f"quantile_{form}({self.pick('', '', 'DISTINCT ')}{number}, {share})")
        return value.spelled(text + self.filter()).wide(more_places=2)

    def quotient(self, depth: int) -> Term:
        term = super().quotient(depth)
        name, _, rest = term.text.partition("(")
        return term.spelled(f"{name}(DISTINCT {rest}") if name in ("avg", "stddev") and self.chance(0.5) else term
