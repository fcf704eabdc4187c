"""The further functions that statements in stages use, among them those of times and zones."""

from dataclasses import replace

from expressions import CLOCK_UNITS, COMPARISONS, DATE_UNITS, literal_of
from scopes import Constants
from tables import ZONES, near_change
from terms import Kind, Term, Width, cast_in_duckdb, either, listed, quoted

TYPE_NAMES = {
    Kind.NUMBER: ["INT2", "INT4", "INT8", "TINYINT", "HUGEINT"],
    Kind.TEXT: ["VARCHAR", "STRING", "CHARACTER VARYING"],
    Kind.BOOLEAN: ["BOOL"],
    Kind.DATE: ["DATE"],
    Kind.TIMESTAMP: ["DATETIME", either("TIMESTAMPTZ", "TIMESTAMP")],
}
# The patterns of to_char, which DuckDB lacks, with those of strftime.
PATTERNS = {
    "YYYY-MM": "%Y-%m",
    "YYYY-MM-DD HH24:MI:SS": "%Y-%m-%d %H:%M:%S",
    "Dy, DD Mon YY": "%a, %d %b %y",
    "HH12:MI AM": "%I:%M %p",
    "DDD SS.US": "%j %S.%f",
}
WIDTHS = ["90 seconds", "15 minutes", "1 hour", "7 hours"]


class Functions(Constants):
    """The expressions of statements in stages."""

    def literal(self, kind: Kind) -> Term:
        return literal_of(near_change(self.random), kind) if kind is Kind.TIMESTAMP else super().literal(kind)

    def of(self, kind: Kind, depth: int) -> Term:
        return self.function(kind, depth - 1) if depth > 0 and self.chance(0.55) else super().of(kind, depth)

    def function(self, kind: Kind, depth: int) -> Term:
        if self.chance(0.25):
            return self.extremum(kind, depth)
        if self.chance(0.1):
            leaf = self.leaf(kind)
            cast = Term(f"TRY_CAST({leaf} AS {self.pick(*TYPE_NAMES[kind])})", kind, leaf.whole + 1)
            return cast.wide() if kind is Kind.NUMBER else cast
        match kind:
            case Kind.NUMBER:
                return self.elapsed(depth) if self.chance(0.6) else self.local_part(depth)
            case Kind.TEXT:
                return Term(self.trimmed(depth) if self.chance(0.5) else self.formatted(depth), kind)
            case Kind.BOOLEAN:
                bound = self.pick(*WIDTHS, "21 days", "-1 day")
                return Term(f"({self.difference(depth)} {self.pick(*COMPARISONS)} INTERVAL '{bound}')", kind)
            case Kind.DATE:
                bucket = self.bucket(self.time(depth), ["1 day", "3 days", "1 week", "1 month", "5 months", "1 year"])
                day = f"CAST({self.pick(bucket, self.local(depth))} AS DATE)"
                # A timestamp that is made of a local date would be local too, which a term does not track.
                return Term(either(f"{day}::TEXT::DATE", day), kind)
            case Kind.TIMESTAMP if self.chance(0.2):
                return Term(self.local_start(depth), kind)
            case _:
                instant = cast_in_duckdb(self.in_zone(self.local(depth)), "TIMESTAMP")
                return Term(self.pick(instant, self.bucket(self.converted(kind, depth), WIDTHS)), kind)

    def extremum(self, kind: Kind, depth: int) -> Term:
        terms = [self.of(kind, depth), *(self.operand(kind, 0) for _ in range(self.random.randint(1, 2)))]
        arguments = [term.wide() if kind is Kind.NUMBER else term for term in terms]
        text = f"{self.pick('greatest', 'least')}({listed(*arguments)}{self.pick('', '', '', ', NULL')})"
        return Term(text, kind, max(term.whole for term in terms), max(term.scale for term in terms), Width.WIDE)

    def trimmed(self, depth: int) -> str:
        text, letters = self.of(Kind.TEXT, depth), quoted(self.pick("hn", " -", "é東", "tse "))
        name, end = self.pick("trim", "ltrim", "rtrim"), self.pick("BOTH", "LEADING", "TRAILING")
        return self.pick(f"{name}({text})", f"{name}({text}, {letters})", f"trim({end} {letters} FROM {text})")

    def formatted(self, depth: int) -> str:
        time, pattern = self.pick(self.time(depth), self.local(depth)), self.pick(*PATTERNS)
        text = f"strftime({time}, '{PATTERNS[pattern]}')"
        return self.pick(text, either(f"to_char({time}, '{pattern}')", text))

    def difference(self, depth: int) -> str:
        return f"{self.converted(Kind.TIMESTAMP, depth)} - {self.operand(Kind.TIMESTAMP, 0)}"

    def elapsed(self, depth: int) -> Term:
        if self.chance(0.5):
            text = cast_in_duckdb(f"extract(epoch FROM {self.difference(depth)})", "DECIMAL(19, 6)")
            return Term(text, Kind.NUMBER, 10, 6, Width.WIDE)
        unit = self.pick(*DATE_UNITS, *CLOCK_UNITS)
        return Term(f"date_diff('{unit}', {self.time(depth)}, {self.operand(Kind.TIMESTAMP, 0)})", whole=10)

    def bucket(self, time: Term, widths: list[str]) -> str:
        width = self.pick(*widths)
        arguments = f"INTERVAL '{width}', {time}"
        if "month" in width or "year" in width or time.is_local or self.chance(0.4):
            return f"time_bucket({arguments})"
        origin = self.literal(Kind.TIMESTAMP)
        return f"{either(self.pick('date_bin', 'date_bin', 'time_bucket'), 'time_bucket')}({arguments}, {origin})"

    def zone(self) -> str:
        return quoted(self.pick(*ZONES))

    def in_zone(self, time: object) -> str:
        """Turns an instant into a local time, and a local time into an instant."""
        return f"({time} AT TIME ZONE {self.zone()})" if self.chance(0.8) else f"timezone({self.zone()}, {time})"

    def local(self, depth: int) -> Term:
        time = self.converted(Kind.TIMESTAMP, depth)
        instant = cast_in_duckdb(time, "TIMESTAMPTZ") if time.is_stored else f"CAST({time} AS TIMESTAMPTZ)"
        local = Term(self.in_zone(instant), Kind.TIMESTAMP, is_local=True)
        # These reach the times that a change of the offset skips or repeats.
        later = f"({local} + INTERVAL '{self.pick('30 minutes', '1 hour', '-1 hour', '1 day')}')"
        start = f"date_trunc('{self.pick('hour', 'day', 'day', 'month')}', {local})::TIMESTAMP"
        return replace(local, text=self.pick(local, local, later, start, self.bucket(local, WIDTHS)))

    def local_start(self, depth: int) -> str:
        """The instant at which a day, a week or a month of a zone begins."""
        unit, time, zone = self.pick("day", "week", "month"), self.converted(Kind.TIMESTAMP, depth), self.zone()
        start = f"date_trunc('{unit}', timezone({zone}, CAST({time} AS TIMESTAMPTZ)))"
        call = self.pick(f"date_trunc('{unit}', {time}, {zone})", f"time_bucket(INTERVAL '1 {unit}', {time}, {zone})")
        return either(call, f"timezone({zone}, {start})::TIMESTAMP")

    def local_part(self, depth: int) -> Term:
        return Term(f"extract({self.pick('hour', 'hour', 'minute', 'day', 'dow')} FROM {self.local(depth)})", whole=2)
