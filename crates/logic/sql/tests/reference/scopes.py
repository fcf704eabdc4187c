"""The leaves of expressions: constants, the fields of rows, or the keys and aggregates of groups."""

from dataclasses import replace
from random import Random

from expressions import COMPARISONS, QUOTIENT_TOLERANCE, Expressions, literal_of
from tables import Column, Table
from terms import Kind, Term, Width, either, escaped, listed, quoted

# DuckDB subtracts doubles that are close to each other, which costs up to as many digits as they have.
STDDEV_TOLERANCE, STDDEV_DIGITS_MAX = 1e-9, 9
# Four standard errors of the one sketch, and the bound of the other.
DISTINCT_TOLERANCE, QUANTILE_TOLERANCE = 0.065, 0.0101
COUNT_DIGITS, DOUBLE_DIGITS = 4, 15


class Constants(Expressions):
    """The planner computes these, and refuses one that is invalid."""

    def leaf(self, kind: Kind) -> Term:
        return self.literal(kind)


class Rows(Expressions):
    def __init__(self, random: Random, table: Table, qualifier: str = "") -> None:
        super().__init__(random)
        self.table, self.qualifier = table, qualifier
        self.columns = {column.name: column for column in table.columns}

    def field(self, column: Column) -> Term:
        """As it is stored, so a date or a time is text."""
        text = self.qualifier if self.chance(0.5) else ""
        for depth, step in enumerate(column.name.split(".")):
            if step.isdigit():
                text += f"[{either(step, int(step) + 1)}]"
            elif depth and self.chance(0.2):
                text += f"['{step}']"
            else:
                name = f'"{step}"' if " " in step or self.chance(0.05) else step.upper() if self.chance(0.05) else step
                text += f".{name}" if text else name
        if column.kind is None:
            return Term(either(text, f"TRY_CAST({text} AS DECIMAL(19, 2))"), Kind.NUMBER, 2, 2, Width.WIDE)
        return Term(text, column.kind, column.whole, column.scale, Width.WIDE)

    def stored(self, kind: Kind) -> Term:
        columns = [column for column in self.table.columns if column.kind is kind]
        if kind is Kind.TEXT and (not columns or self.chance(0.15)):
            return Term("_key", kind)
        if columns:
            return self.field(self.random.choice(columns))
        number = self.field(self.table.columns[0])
        return Term(f"({number} > 1)" if kind is Kind.BOOLEAN else f"to_timestamp({number} * 9999)::{kind.name}", kind)

    def leaf(self, kind: Kind) -> Term:
        field = self.stored(kind)
        return field.spelled(f"{field}::{kind.name}") if kind in (Kind.DATE, Kind.TIMESTAMP) else field

    def converted(self, kind: Kind, depth: int) -> Term:
        if "untidy" in self.columns and kind in (Kind.NUMBER, Kind.TEXT) and self.chance(0.06):
            return self.untidy_number() if kind is Kind.NUMBER else Term("untidy", kind)
        return self.stored(kind) if depth <= 0 else self.of(kind, depth)

    def cast_argument(self, depth: int) -> Term:
        if "untidy" in self.columns and self.chance(0.1):
            return self.untidy_number()
        return super().cast_argument(depth)

    def untidy_number(self) -> Term:
        argument = either("untidy", "replace(untidy, 'true', '1')")
        return Term(f"TRY_CAST({argument} AS DECIMAL(19, 2))", Kind.NUMBER, 2, 2, Width.WIDE)

    def value(self, kind: Kind, depth: int) -> Term:
        """The text of a date prints and sorts like the date."""
        return self.stored(kind) if kind is Kind.DATE and depth <= 0 else self.of(kind, depth)

    def position(self) -> str:
        return "qty::INTEGER" if "qty" in self.columns and self.chance(0.2) else super().position()

    def comparable(self, depth: int) -> list[Term]:
        """Often with values that the column has, because only those tell `<` from `<=`."""
        column = self.random.choice(self.table.columns)
        if column.kind is None or self.chance(0.5):
            return super().comparable(depth)
        cells = [self.table.rows[key][column.name] for key in self.random.sample(self.table.keys, 12)]
        bounds = sorted([cell for cell in cells if cell is not None][:2])
        if column.kind not in (Kind.TIMESTAMP, Kind.TEXT) and self.chance(0.15):
            return [self.field(column), *(Term(quoted(cell), column.kind) for cell in bounds)]
        return [self.field(column), *(literal_of(cell, column.kind) for cell in bounds)]

    def key_condition(self) -> str:
        def bound() -> str:
            key = self.random.choice(self.table.keys)
            return self.pick(key, key, key, key + "0", key[:-2], key[: self.random.randint(1, len(key))])

        low, high = map(quoted, sorted([bound(), bound()]))
        folder, negation = self.random.choice(self.table.keys).rpartition("/")[0], self.pick("", "", "", "NOT ")
        match self.random.randrange(9):
            case 0 | 1:
                return f"_key {negation}LIKE '{folder}{self.pick('%', '/%', '/%', '/1%', '/%1', '/__', '_%')}'"
            case 2:
                return f"_key {negation}BETWEEN {low} AND {high}"
            case 3:
                return f"_key {negation}IN ({listed(high, low, quoted(bound()))})"
            case 4:
                return f"{negation}({self.key_condition()} {self.pick('AND', 'OR', 'OR')} {self.key_condition()})"
            case 5:
                return f"{negation}starts_with(_key, {quoted(self.pick(folder, folder + '/', bound()))})"
            case 6:
                pattern = escaped(self.pick(folder, bound()), "!") + self.pick("%", "%", "", "/%1", "%!_%")
                return f"_key {negation}LIKE {quoted(pattern)} ESCAPE '!'"
            case _:
                return f" {self.pick(*COMPARISONS)} ".join(self.random.sample(["_key", quoted(bound())], 2))


class Groups(Expressions):
    def __init__(self, rows: Expressions, keys: list[Term]) -> None:
        super().__init__(rows.random)
        # A date among the keys may be text.
        self.rows, self.keys = rows, [key for key in keys if key.kind is not Kind.DATE]

    def filter(self) -> str:
        return f" FILTER (WHERE {self.rows.predicate(self.random.randint(0, 1))})" if self.chance(0.2) else ""

    def leaf(self, kind: Kind) -> Term:
        keys, depth = [key for key in self.keys if key.kind is kind], self.random.choice([0, 0, 1, 2])
        if keys and self.chance(0.2):
            return self.random.choice(keys)
        if kind is not Kind.NUMBER or self.chance(0.15):
            return self.extreme(self.rows.of(kind, depth))
        match self.random.randrange(7):
            case 0 | 1 | 2:
                value = self.rows.value(self.kind(), depth)
                return Term(f"count({self.pick('*', value, f'DISTINCT {value}')}){self.filter()}", whole=COUNT_DIGITS)
            case 3:
                return self.median(self.rows.converted(kind, depth))
            case _:
                number = self.rows.converted(kind, depth)
                number = number.wide() if number.width is Width.NARROW else number
                return Term(
                    f"sum({number}){self.filter()}", kind, number.whole + COUNT_DIGITS, number.scale, Width.FULL
                )

    def median(self, number: Term) -> Term:
        """DuckDB computes the mean of the two middle values through a double, and cuts it to their scale."""
        widened, condition = number.wide(more_places=1), self.filter()
        text = f"median({widened}){condition}"
        if widened.whole + widened.scale <= DOUBLE_DIGITS:
            return widened.spelled(text)
        low, negated_high = (f"quantile_disc({sign}{number.wide()}, 0.5){condition}" for sign in ("", "-"))
        return replace(widened, text=either(text, f"(({low} - {negated_high}) * 0.5)"), width=Width.FULL)

    def extreme(self, term: Term) -> Term:
        return term.spelled(f"{self.pick('min', 'max')}({term}){self.filter()}")

    def predicate(self, depth: int) -> str:
        if self.chance(0.1):
            # No mean is so close to this bound that a double would be on its other side.
            return f"avg({self.rows.stored(Kind.NUMBER)}) {self.pick('<', '>')} 1.23456789012"
        return super().predicate(depth)

    def quotient(self, depth: int) -> Term:
        number = self.rows.converted(Kind.NUMBER, depth)
        if self.chance(0.2):
            return super().quotient(depth)
        if number.whole + number.scale <= STDDEV_DIGITS_MAX and self.chance(0.5):
            return Term(f"{self.pick('stddev', 'stddev_samp')}({number}){self.filter()}", tolerance=STDDEV_TOLERANCE)
        return replace(number, text=f"avg({number}){self.filter()}", tolerance=QUOTIENT_TOLERANCE)

    def estimate(self) -> Term:
        """DuckDB has other sketches, so it computes the exact figure, and ours must be within its error."""
        if self.chance(0.5):
            value = self.rows.value(self.kind(), 1)
            text = either(f"approx_count_distinct({value})", f"count(DISTINCT {value})::DOUBLE")
            return Term(text, tolerance=DISTINCT_TOLERANCE)
        number, share = self.rows.stored(Kind.NUMBER), self.pick(0, 0.25, 0.5, 0.75, 1)
        exact = f"list_sort(list({number}))[floor({share} * (count({number}) - 1))::INTEGER + 1]::DOUBLE"
        return Term(either(f"approx_quantile({number}, {share})", exact), tolerance=QUANTILE_TOLERANCE)
