"""Random expressions of a given type. Each contains a leaf of its scope, so that it is rarely constant."""

from abc import ABC, abstractmethod
from dataclasses import replace
from decimal import Decimal
from random import Random

import tables
from terms import (
    Kind,
    Term,
    Width,
    cast_in_duckdb,
    either,
    escaped,
    listed,
    quoted,
)

# With the digits that a sum or a median adds, any two numbers fit DuckDB's 38 digits together.
WHOLE_MAX, SCALE_MAX = 22, 10
# A few roundings of a double.
QUOTIENT_TOLERANCE = 1e-14
COMPARISONS = ["=", "<>", "!=", "<", "<=", ">", ">="]
DATE_UNITS = ["year", "quarter", "month", "week", "day"]
CLOCK_UNITS = ["hour", "minute", "second"]


def literal_of(cell: tables.Cell, kind: Kind) -> Term:
    if isinstance(cell, Decimal):
        whole, _, places = f"{abs(cell):f}".partition(".")
        width = Width.FULL if len(whole) > 18 else Width.NARROW
        return Term(f"({cell:f})" if cell < 0 else f"{cell:f}", kind, len(whole), len(places), width)
    if cell is None or kind is Kind.BOOLEAN:
        return Term("NULL" if cell is None else str(cell).upper(), kind)
    if kind is Kind.TEXT:
        # Beside a field, a constant that resembles a date would be read as one, or refused.
        return Term(quoted(cell).replace("-02-29", "-Feb-29"), kind)
    return Term(f"{kind.name} {quoted(cell)}", kind)


class Expressions(ABC):
    def __init__(self, random: Random) -> None:
        self.random = random

    @abstractmethod
    def leaf(self, kind: Kind) -> Term:
        """What expressions of this scope are made of."""

    def stored(self, kind: Kind) -> Term:
        """A leaf without a cast."""
        return self.leaf(kind)

    def value(self, kind: Kind, depth: int) -> Term:
        """For outputs, groups and orders."""
        return self.of(kind, depth)

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def pick(self, *words: object) -> str:
        return str(self.random.choice(words))

    def kind(self) -> Kind:
        return self.random.choices(list(Kind), [8, 4, 2, 2, 2])[0]

    def of(self, kind: Kind, depth: int) -> Term:
        if depth <= 0 or self.chance(0.15):
            return self.leaf(kind)
        if self.chance(0.15):
            return self.branches(kind, depth - 1)
        if kind is Kind.NUMBER:
            number = self.random.choice([self.arithmetic, self.arithmetic, self.rounded, self.measured])(depth - 1)
            return number if number.whole <= WHOLE_MAX and number.scale <= SCALE_MAX else self.leaf(kind)
        make = {
            Kind.TEXT: self.text,
            Kind.BOOLEAN: self.predicate,
            Kind.DATE: self.date,
            Kind.TIMESTAMP: self.timestamp,
        }
        return Term(f"({make[kind](depth - 1)})", kind)

    def literal(self, kind: Kind) -> Term:
        random = self.random
        match kind:
            case Kind.NUMBER:
                return literal_of(tables.any_scale(random) if self.chance(0.5) else tables.number(random, 1, 0), kind)
            case Kind.TEXT:
                return literal_of(self.pick(tables.word(random), *tables.REGIONS), kind)
            case Kind.BOOLEAN:
                return literal_of(self.chance(0.5), kind)
            case _:
                return literal_of(tables.day(random) if kind is Kind.DATE else tables.instant(random), kind)

    def operand(self, kind: Kind, depth: int) -> Term:
        return self.literal(kind) if self.chance(0.5) else self.of(kind, depth)

    def converted(self, kind: Kind, depth: int) -> Term:
        """An argument that is converted to the type, so it may be stored as another."""
        return self.of(kind, depth)

    def cast_argument(self, depth: int) -> Term:
        """Unlike arithmetic, a cast to a number takes booleans too."""
        return self.of(Kind.NUMBER, depth)

    def time(self, depth: int) -> Term:
        return self.converted(self.random.choice([Kind.DATE, Kind.TIMESTAMP]), depth)

    def position(self) -> str:
        return str(self.random.randint(-4, 5))

    def branches(self, kind: Kind, depth: int) -> Term:
        terms = [self.of(kind, depth), self.operand(kind, depth), self.operand(kind, 0)]
        a, b, c = (term.wide() if term.width is Width.FULL else term for term in terms)
        match self.random.randrange(5):
            case 0:
                text = self.pick(f"coalesce({a}, {b})", f"ifnull({a}, {b})", f"coalesce(NULL, {a}, {b}, {c})")
            case 1:
                text = f"nullif({a}, {b})"
            case 2:
                subject, first, second = self.comparable(0)
                text = f"CASE {subject} WHEN {first} THEN {b} WHEN {second} THEN {c} ELSE {a} END"
            case _:
                condition = self.predicate(0)
                rest = self.pick("", f" ELSE {b}", f" ELSE {b}", f" WHEN {condition} THEN {b} ELSE {c}")
                text = f"CASE WHEN {self.predicate(depth)} THEN {a}{rest} END"
        return Term(text, kind, max(term.whole for term in terms), max(term.scale for term in terms), a.width)

    def arithmetic(self, depth: int) -> Term:
        a, b = self.converted(Kind.NUMBER, depth), self.operand(Kind.NUMBER, depth)
        if self.chance(0.3):
            a, b = b, a
        operator, whole, scale = self.pick(*"++--***%"), max(a.whole, b.whole) + 1, max(a.scale, b.scale)
        if operator == "%":
            a, b = (term.wide() if term.width is Width.FULL else term for term in (a, b))
            return Term(f"({a} % nullif({b}, 0))", Kind.NUMBER, b.whole, scale, a.width)
        if operator == "*":
            whole, scale = a.whole + b.whole, a.scale + b.scale
        if a.width is Width.NARROW and b.width is Width.NARROW:
            a = a.wide()
        if self.chance(0.2):
            # Without parentheses, for precedence and associativity.
            c = self.operand(Kind.NUMBER, 0)
            text = f"({a} {operator} {b} {self.pick(*'+-')} {c})"
            return Term(text, Kind.NUMBER, max(whole, c.whole) + 1, max(scale, c.scale), Width.FULL)
        return Term(f"({a} {operator} {b})", Kind.NUMBER, whole, scale, Width.FULL)

    def rounded(self, depth: int) -> Term:
        a = self.converted(Kind.NUMBER, depth)
        # In DuckDB the floor of an integer is a double, and its negation can overflow.
        a = a.wide() if a.width is Width.NARROW else a
        match self.random.randrange(6):
            case 0:
                return a.spelled(self.pick(f"abs({a})", f"(-{a})", f"(+{a})"))
            case 1:
                text = f"{self.pick('floor', 'ceil', 'ceiling', 'round')}({a})"
                return Term(text, Kind.NUMBER, a.whole + 1, 0, Width.FULL)
            case 2 | 3:
                return Term(f"round({a}, {self.random.randint(-2, 4)})", Kind.NUMBER, a.whole + 1, a.scale, Width.FULL)
            case 4:
                whole, scale = self.random.randint(2, 12), self.random.randint(0, 4)
                target = f"{self.pick('DECIMAL', 'NUMERIC')}({whole + scale}, {scale})"
            case _:
                scale, (target, whole) = 0, self.random.choice([("SMALLINT", 5), ("INTEGER", 10), ("BIGINT", 19)])
        a = self.cast_argument(depth)
        cast = "CAST" if a.whole < whole else "TRY_CAST"
        return Term(f"{cast}({a} AS {target})", Kind.NUMBER, min(whole, a.whole + 1), scale)

    def measured(self, depth: int) -> Term:
        """A number from a value of another type."""
        match self.random.randrange(7):
            case 0 | 1:
                return Term(f"length({self.converted(Kind.TEXT, depth)})", whole=4)
            case 2:
                return Term(f"({self.of(Kind.BOOLEAN, depth)})::INTEGER", whole=1)
            case 3:
                return Term(f"({self.strict_date(depth)} - {self.strict_date(0)})", whole=6)
            case 4:
                time = self.time(depth)
                text = either(f"extract(epoch FROM {time})", f"(epoch_us({time}) * 0.000001)")
                return Term(text, Kind.NUMBER, 10, 6, Width.FULL)
            case _:
                unit, time = self.pick(*DATE_UNITS, *CLOCK_UNITS, "dow", "isodow", "doy"), self.time(depth)
                return Term(self.pick(f"extract({unit} FROM {time})", f"date_part('{unit}', {time})"), whole=4)

    def quotient(self, depth: int) -> Term:
        """Only for outputs: an error of a double would change a comparison or a group."""
        a, b = self.converted(Kind.NUMBER, depth), self.operand(Kind.NUMBER, depth)
        return replace(a, text=f"{a} / nullif({b}, 0)", tolerance=QUOTIENT_TOLERANCE)

    def text(self, depth: int) -> str:
        a = self.converted(Kind.TEXT, depth)
        match self.random.randrange(6):
            case 0:
                return f"{self.pick('lower', 'upper', 'LOWER')}({a})"
            case 1:
                return f"{a} || {self.operand(Kind.TEXT, depth)}"
            case 2 | 3:
                start, length = self.position(), self.position()
                forms = [f"substr({a}, {start})", f"substring({a} FROM {start} FOR {length})"]
                return self.pick(*forms, f"substr({a}, {start}, {length})", f"substring({a} FOR {length})")
            case 4:
                separator = quoted(self.pick("/", "/", "t", " ", "-", "--", "a", "é", "京", ""))
                return f"split_part({a}, {separator}, {self.pick(1, 2, -1, self.position())})"
            case _:
                whole = f"round({self.of(Kind.NUMBER, depth)})"
                source = self.pick(a, whole, self.of(Kind.BOOLEAN, depth), self.strict_date(depth))
                return f"CAST({source} AS {self.pick('TEXT', 'VARCHAR')})"

    def strict_date(self, depth: int) -> str:
        """A date that is no timestamp in DuckDB either."""
        date = self.converted(Kind.DATE, depth)
        is_timestamp = "INTERVAL" in date.text or "date_trunc" in date.text
        return cast_in_duckdb(date, "DATE") if is_timestamp else date.text

    def shifted(self, time: Term, units: list[str]) -> str:
        count, (unit, other) = self.random.randint(-14, 30), self.random.sample(units, 2)
        forms = [f"'{count}' {unit}", f"{abs(count)} {unit}", f"'{count} {unit}s'", f"'1 {other} {count} {unit}s'"]
        interval = f"INTERVAL {self.pick(*forms)}"
        return self.pick(f"{time} + {interval}", f"{time} - {interval}", f"{interval} + {time}")

    def date(self, depth: int) -> str:
        match self.random.randrange(4):
            case 0:
                return f"date_trunc('{self.pick(*DATE_UNITS)}', {self.time(depth)})"
            case 1:
                return self.shifted(self.converted(Kind.DATE, depth), DATE_UNITS)
            case 2:
                date, days = self.strict_date(depth), self.position()
                return self.pick(f"{date} + {days}", f"{date} - {days}", f"{days} + {date}")
            case _:
                return f"CAST({self.time(depth)} AS DATE)"

    def timestamp(self, depth: int) -> str:
        match self.random.randrange(5):
            case 0:
                return f"date_trunc('{self.pick(*CLOCK_UNITS)}', {self.time(depth)})"
            case 1 | 2:
                return self.shifted(self.converted(Kind.TIMESTAMP, depth), DATE_UNITS + CLOCK_UNITS)
            # DuckDB takes the seconds as a double.
            case 3 if (seconds := self.of(Kind.NUMBER, depth)).whole <= 8 and seconds.scale <= 6:
                return f"to_timestamp({seconds})::TIMESTAMP"
            case _:
                return f"CAST({self.time(depth)} AS TIMESTAMP)"

    def comparable(self, depth: int) -> list[Term]:
        """A subject, and two values to compare it with."""
        kind = self.kind()
        subject = self.time(depth) if kind in (Kind.DATE, Kind.TIMESTAMP) else self.of(kind, depth)
        return [subject, self.operand(kind, depth), self.operand(kind, 0)]

    def pattern(self) -> str:
        if self.chance(0.1):
            return f"({self.leaf(Kind.TEXT)} || '%')"
        if self.chance(0.4):
            return quoted("".join(self.pick(letter, letter, "_", "%") for letter in self.pick(*tables.REGIONS)))
        piece = self.pick(*"rthanoN", self.pick(*tables.SYLLABLES), self.pick(*tables.SYLLABLES))
        return quoted(self.pick("%", "%", "", "_", "%_", "_%") + piece + self.pick("%", "%", "", "_%", "%__", "%h"))

    def escaped_pattern(self) -> str:
        escape = self.pick("\\", "!", "-")
        piece = escaped(self.pick(*"%_%_", escape, self.pick(*tables.SYLLABLES)), escape)
        pattern = self.pick("%", "%", "", "", "_") + piece + self.pick("%", "%", "", "_%")
        return f"{quoted(pattern)} ESCAPE {quoted(escape)}"

    def prefix(self) -> str:
        if self.chance(0.3):
            return f"substr({self.leaf(Kind.TEXT)}, 1, 1)"
        return quoted(self.pick("", "%", "_", self.pick(*tables.SYLLABLES), self.pick(*tables.REGIONS)[:2]))

    def predicate(self, depth: int) -> str:
        negation = self.pick("", "NOT ")
        if depth > 0 and self.chance(0.4):
            text = f"{negation}{self.predicate(depth - 1)}"
            for _ in range(self.random.randint(1, 2)):
                text += f" {self.pick('AND', 'OR')} {self.predicate(depth - 1)}"
            return f"({text})"
        a, b, c = self.comparable(depth)
        match self.random.randrange(14):
            case 0:
                return f"{a} IS {negation}NULL"
            case 1:
                return f"{a} IS {negation}DISTINCT FROM {b}"
            case 2:
                return f"{a} {negation}BETWEEN {b} AND {c}"
            case 3:
                more = ["NULL" if self.chance(0.1) else self.literal(a.kind) for _ in range(self.random.randrange(4))]
                return f"{a} {negation}IN ({listed(b, c, *more)})"
            case 4 | 5:
                return f"{self.converted(Kind.TEXT, depth)} {negation}{self.pick('LIKE', 'ILIKE')} {self.pattern()}"
            case 6:
                return f"{self.of(Kind.BOOLEAN, depth)} IS {negation}{self.pick('TRUE', 'FALSE')}"
            case 7:
                return self.pick(
                    f"{negation}{self.leaf(Kind.BOOLEAN)}", f"CAST({self.of(Kind.NUMBER, depth)} AS BOOLEAN)"
                )
            case 8:
                operator = f"{negation}{self.pick('LIKE', 'ILIKE')}"
                return f"{self.converted(Kind.TEXT, depth)} {operator} {self.escaped_pattern()}"
            case 9:
                return f"{negation}starts_with({self.converted(Kind.TEXT, depth)}, {self.prefix()})"
            case _:
                return f" {self.pick(*COMPARISONS)} ".join(map(str, (a, b) if self.chance(0.7) else (b, a)))
