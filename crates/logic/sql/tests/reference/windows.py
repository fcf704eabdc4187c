"""Calls of window functions whose results do not depend on the order of ties."""

from collections.abc import Callable

from expressions import Expressions
from scopes import COUNT_DIGITS
from terms import Kind, Term, Width, cast_in_duckdb, listed

DIRECTIONS = ["", "", " DESC", " DESC", " NULLS FIRST", " DESC NULLS FIRST"]


def hundredths(call: str) -> Term:
    """Makes a double exact. The odd summand keeps round values away from the steps of the floor."""
    return Term(cast_in_duckdb(f"floor({call} * 100 + 0.1234567)", "BIGINT"), whole=9)


class Windows:
    """The windows of one SELECT. Rows that agree in `identity` are equal, and with `is_unique` there are none."""

    def __init__(self, scope: Expressions, key: Callable[[], Term], identity: list[str], is_unique: bool) -> None:
        self.scope, self.key, self.identity, self.is_unique = scope, key, identity, is_unique
        self.random, self.chance, self.pick = scope.random, scope.chance, scope.pick
        self.can_count_rows = True
        self.named: list[str] = []

    def over(self, order: list[str], frame: str = "") -> str:
        keys = [self.key() for _ in range(self.random.choice([0, 0, 1, 1, 2]))]
        parts = [f"PARTITION BY {listed(*keys)}"] if keys else []
        parts += [f"ORDER BY {listed(*(term + self.pick(*DIRECTIONS) for term in order))}"] if order else []
        text = f"({' '.join([*parts, frame]).strip()})"
        if self.chance(0.85):
            return f"OVER {text}"
        # In DuckDB, the name must differ from those of the enclosing queries.
        name = f"w{self.random.getrandbits(24)}"
        self.named.append(f"{name} AS {text}")
        return f"OVER {name}"

    def clause(self) -> str:
        return f" WINDOW {listed(*self.named)}" if self.named else ""

    def with_ties(self) -> list[str]:
        return [
            self.pick(self.key(), self.scope.stored(self.scope.kind())) for _ in range(self.random.choice([1, 1, 2]))
        ]

    def without_ties(self) -> list[str]:
        # Two calls could number equal rows in different ways.
        self.can_count_rows = self.is_unique
        return [*self.with_ties()[:1], *self.identity]

    def frame(self, unit: str, *offsets: object) -> str:
        before = [f"{offset} PRECEDING" for offset in ("UNBOUNDED", *reversed(offsets))]
        bounds = [*before, "CURRENT ROW", *(f"{offset} FOLLOWING" for offset in (*offsets, "UNBOUNDED"))]
        if self.chance(0.2):
            return f"{unit} {self.pick(*before)}"
        start = self.random.randrange(len(bounds) - 1)
        return f"{unit} BETWEEN {bounds[start]} AND {self.pick(*bounds[max(start, 1) :])}"

    def framed(self) -> str:
        match self.random.randrange(8):
            case 0 | 1 | 2 if self.can_count_rows:
                return self.over(self.without_ties(), self.frame("ROWS", 1, 3))
            case 3:
                return self.over([self.scope.leaf(Kind.NUMBER).wide(1).text], self.frame("RANGE", 1, 2.5, 100))
            case 4:
                frame = self.frame("RANGE", "INTERVAL '1 hour'", "INTERVAL '7 days'")
                return self.over([self.scope.stored(Kind.TIMESTAMP).text], frame)
            case 5:
                return self.over([])
            case _:
                return self.over(self.with_ties(), self.pick("", "", self.frame("RANGE"), self.frame("GROUPS", 1, 2)))

    def rank(self) -> Term:
        if self.can_count_rows and self.chance(0.45):
            call = self.pick("row_number()", "row_number()", f"ntile({self.pick(2, 7)})")
            return Term(f"{call} {self.over(self.without_ties())}", whole=5)
        return Term(f"{self.pick('rank', 'dense_rank')}() {self.over(self.with_ties())}", whole=5)

    def of_other_row(self, value: Term) -> Term:
        if self.chance(0.35):
            call = self.pick(f"first_value({value})", f"last_value({value})", f"nth_value({value}, 2)")
            return value.spelled(f"{call} {self.over(self.without_ties(), self.pick('', self.frame('ROWS', 1, 3)))}")
        # DuckDB casts the default to the type of the value.
        default = self.pick(value, 0 if value.kind is Kind.NUMBER else self.scope.literal(value.kind))
        arguments = [value, self.pick(0, 1, 2, 5), default][: self.random.randint(1, 3)]
        return value.spelled(f"{self.pick('lag', 'lead')}({listed(*arguments)}) {self.over(self.without_ties())}")

    def call(self, kind: Kind) -> Term:
        if kind is Kind.NUMBER and self.chance(0.25):
            return self.rank()
        if kind is Kind.NUMBER and self.chance(0.06):
            return hundredths(f"{self.pick('percent_rank', 'cume_dist')}() {self.over(self.with_ties())}")
        value = self.scope.leaf(kind)
        if self.can_count_rows and self.chance(0.3 if kind is Kind.NUMBER else 0.6):
            return self.of_other_row(value)
        over = (f"FILTER (WHERE {self.scope.leaf(Kind.BOOLEAN)}) " if self.chance(0.15) else "") + self.framed()
        match self.random.randrange(6) if kind is Kind.NUMBER else 0:
            case 0:
                return value.spelled(f"{self.pick('min', 'max')}({value}) {over}")
            case 1:
                return Term(f"count({self.pick('*', value, f'DISTINCT {value}')}) {over}", whole=5)
            case 2 if value.whole + value.scale <= 6:
                name, number = self.pick("avg", "avg", "median", "stddev"), cast_in_duckdb(value, "DOUBLE")
                return hundredths(f"{name}({number}) {over}")
            case _:
                return Term(f"sum({value.wide()}) {over}", kind, value.whole + COUNT_DIGITS, value.scale, Width.FULL)
