"""The random statement of a seed about events. It has no cast that a typed column would not need."""

from random import Random

from event_fields import Fields, constant
from events import AMOUNTS, EVENT_TABLES, FLAGS, TIMES, TYPES, US_DATE, Cell
from local import DataError
from queries import Query
from terms import Kind, Term, either, for_duckdb, for_isotherm, listed, quoted

# DuckDB rounds after each of some thousand additions. The doubles are positive, so nothing cancels.
DOUBLE_SUM_TOLERANCE = 1e-12
NUMBERS = [*AMOUNTS, "ratio"]
SORTABLE = [*TIMES, *TIMES, *NUMBERS, "amount", "customer", "sha", "coupon", "tier", "ordered"]
INEQUALITIES = ["<", "<=", ">", ">="]


def event_query(seed: int) -> Query:
    select = EventSelect(Random(seed))
    text = select.random.choices([select.totals, select.grouped, select.top, select.distinct], [6, 9, 4, 1])[0]()
    if setting := select.fields.empty_text:
        text += either(f" SETTINGS empty_text = '{setting}'", "")
    fitting = frozenset(select.fields.fitting)
    return Query(seed, for_isotherm(text), for_duckdb(text), select.outputs, select.table, True, fitting)


class EventSelect:
    def __init__(self, random: Random) -> None:
        self.random, self.pick = random, random.choice
        self.table = random.choices(EVENT_TABLES, [12, 1, 7])[0]
        self.fields = Fields(self.table, random.choices(["", "value", "null"], [5, 1, 4])[0])
        self.value = self.fields.value
        self.outputs: list[Term] = []

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def name(self, names: list[str]) -> str:
        if "coupon" in names and self.chance(0.15):
            return "coupon"
        # No typed column has both numbers and empty text as values.
        return self.pick([name for name in names if name != "discount" or self.fields.empty_text == "null"])

    def cell(self, name: str) -> Cell:
        while True:
            cell = self.table.rows[self.pick(self.table.keys)].get(name)
            if cell and (cell.text or self.fields.empty_text != "null"):
                return cell

    def parsed_date(self) -> str:
        return either(f"{self.pick(['strptime', 'try_strptime'])}(ordered, {US_DATE})", self.value("ordered"))

    def tag_count(self) -> str:
        if self.chance(0.3):
            return self.fields.length_of_tags()
        return f"{either(self.pick(['json_array_length', 'array_length']), 'len')}({self.value('tags')})"

    def bounded(self) -> str:
        name = self.name([*TIMES, *TIMES, *NUMBERS, "secs", "customer"])
        cells = [self.cell(name), self.cell(name)]
        cells.sort(key=lambda cell: float(cell.text) if name in NUMBERS else str(cell.value))
        low, high = (constant(name, cell, name in (*TIMES, "customer") or self.chance(0.3)) for cell in cells)
        if name in TIMES and self.chance(0.5):
            prefix, length = self.pick([("", 10), ("DATE ", 10), ("", 19), ("TIMESTAMP ", 19)])
            low, high = (prefix + quoted(str(cell.value)[:length]) for cell in cells)
        field = self.value(name)
        spans = [f"{field} BETWEEN {low} AND {high}", f"({field} >= {low} AND {field} < {high})"]
        return self.pick([*spans, f"{field} {self.pick(INEQUALITIES)} {low}", f"{high} > {field}"])

    def among(self) -> str:
        name = self.name(["customer", "customer", "sha", "sha", "coupon", "secs", *NUMBERS, *TIMES])
        cells = [self.cell(name) for _ in range(self.pick([1, 1, 3, 40, 40, 90, 300, 1000]))]
        is_quoted = cells[0].is_quoted and (name not in NUMBERS or self.chance(0.4))
        self.fields.admit(DataError.SPELLINGS, name == "balance" and is_quoted)
        field, items = (self.value(name), [constant(name, cell, is_quoted) for cell in cells])
        if len(items) == 1:
            return f"{field} {self.pick(['=', '<>'])} {items[0]}"
        return f"{field} {self.pick(['IN', 'IN', 'NOT IN'])} ({listed(*items, *['NULL'] * self.chance(0.1))})"

    def two_fields(self) -> str:
        names = self.pick([TIMES, NUMBERS])
        a = self.name(names)
        b, operator = (self.name([name for name in names if name != a]), self.pick([*INEQUALITIES, "=", "<>"]))
        are_quoted = not self.table.is_hash and {a, b} <= set(AMOUNTS) - {"units"}
        self.fields.admit(DataError.SPELLINGS, are_quoted and operator not in INEQUALITIES)
        return f"{self.value(a)} {operator} {self.value(b)}"

    def flagged(self) -> str:
        name = self.pick(FLAGS)
        if name != "opted" and self.chance(0.25):
            return self.fields.is_one(name)
        if name != "paid" and not self.table.is_hash and self.chance(0.15):
            return f"{self.value('paid')} = {self.value(name)}"
        forms = ["{}", "NOT {}", "{} = true", "{} = false", "{} <> true", "{} IS TRUE", "{} IS NOT FALSE"]
        return self.pick(forms).format(self.value(name))

    def dated(self) -> str:
        cell, operator = self.cell("ordered"), self.pick(INEQUALITIES)
        if self.chance(0.7):
            return f"{self.parsed_date()} {operator} DATE '{cell.value}'"
        return f"{self.fields.rank('ordered')} {operator} {constant('ordered', cell, True)}"

    def present(self) -> str:
        name = self.name(["coupon", "coupon", "discount", "created", "customer", "tags"])
        if name == "tags":
            return f"{self.tag_count()} > 1"
        tests = ["<> 'TEST'", "NOT LIKE 'S%'", "< 'TEST'"] if name == "coupon" else []
        return f"{self.value(name)} {self.pick(['IS NULL', 'IS NOT NULL', *tests])}"

    def condition(self, lists: int = 0) -> str:
        """`lists` is the weight of IN. A statement has room for one long list."""
        forms = [self.bounded, self.among, self.two_fields, self.flagged, self.dated, self.present]
        return self.random.choices(forms, [5, lists, 3, 3, 1, 2])[0]()

    def select(self, word: str = "") -> str:
        items = listed(*(f"{term} AS c{at}" for at, term in enumerate(self.outputs, 1)))
        text = f'SELECT {word}{items} FROM "{self.table.name}"'
        if self.chance(0.75):
            text += f" WHERE {self.condition(lists=6)}"
            if self.chance(0.3):
                text += f" {self.pick(['AND', 'AND', 'OR'])} {self.condition()}"
        return text

    def figure(self, is_exact: bool = False) -> Term:
        match self.random.randrange(10):
            case 0:
                return Term(f"count(*) FILTER (WHERE {self.condition()})")
            case 1:
                return Term(f"count({self.value(self.name(list(TYPES)))})" if self.chance(0.5) else "count(*)")
            case 2 | 3:
                return Term(f"count(DISTINCT {self.fields.identity(self.name([*SORTABLE, 'customer', 'sha']))})")
            case 4 | 5 | 6:
                name = self.name([name for name in SORTABLE if not is_exact or name not in ("sha", "ordered")])
                return Term(self.fields.extreme(self.pick(["min", "max"]), name), is_stored=True)
            case 7 if not is_exact:
                function, name = self.pick([("sum", "ratio"), ("avg", "ratio"), ("avg", "amount")])
                return Term(f"{function}({self.value(name)})", tolerance=DOUBLE_SUM_TOLERANCE)
            case _:
                factor = f" * {self.value('units')}" if self.chance(0.2) else ""
                return Term(f"sum({self.value(self.name(AMOUNTS))}{factor})")

    def bucket(self) -> Term:
        match self.random.randrange(10):
            case 0 | 1 | 2:
                unit = self.pick(["minute", "hour", "hour", "day", "week", "month"])
                kind = Kind.TIMESTAMP if unit in ("minute", "hour") else Kind.DATE
                return Term(f"date_trunc('{unit}', {self.value(self.pick(TIMES))})", kind)
            case 3 | 4 | 5:
                name, width = (self.pick([*TIMES, "secs", "millis"]), self.pick([300, 900, 3600, 86_400]))
                epoch = f"extract(epoch FROM {self.value(name)})" if name in TIMES else self.value(name)
                number = f"floor({epoch} / {width * 1000 if name == 'millis' else width}){either('', '::BIGINT')}"
                start = Term(f"to_timestamp({number} * {width}){either('', '::TIMESTAMP')}", Kind.TIMESTAMP)
                return self.pick([Term(number), Term(f"{number} * {width}"), start])
            case 6:
                return Term(f"date_trunc('{self.pick(['month', 'year'])}', {self.parsed_date()})", Kind.DATE)
            case 7:
                time = self.value(self.pick(TIMES))
                return self.pick([Term(f"{time}::DATE", Kind.DATE), Term(f"extract(hour FROM {time})")])
            case 8:
                return Term(f"{self.value(self.pick(FLAGS))}::BOOLEAN", Kind.BOOLEAN)
            case _ if self.table.is_hash or self.chance(0.7):
                return Term(self.tag_count())
            case _:
                return Term(f"{self.value('tags')}[{either(0, 1)}]", Kind.TEXT)

    def add_key(self) -> tuple[str, str]:
        """Adds an output. Returns what to group by, and what to order by."""
        if self.chance(0.55):
            self.outputs.append(self.bucket())
            return str(len(self.outputs)), str(len(self.outputs))
        name = self.name([*SORTABLE, "customer", "sha", "tier", "paid", "active", "trial"])
        value, rank = self.fields.identity(name), self.fields.rank(name)
        self.outputs.append(Term(value, is_stored=True))
        return value, rank

    def order(self, *terms: object) -> str:
        directed = (f"{term}{self.pick(['', '', ' DESC', ' DESC', ' DESC NULLS FIRST'])}" for term in terms)
        return f" ORDER BY {listed(*directed)} LIMIT {self.pick([1, 10, 10, 100, 100, 500])}"

    def totals(self) -> str:
        self.outputs = [self.figure() for _ in range(self.random.randint(1, 3))]
        return self.select()

    def grouped(self) -> str:
        groups, ranks = zip(*(self.add_key() for _ in range(self.pick([1, 1, 1, 2]))), strict=True)
        is_top = self.chance(0.3)
        self.outputs += [self.figure(is_top) for _ in range(self.random.randint(1, 2))]
        figures = range(len(groups) + 1, len(self.outputs) + 1) if is_top else range(0)
        text = f"{self.select()} GROUP BY {listed(*groups)}"
        if self.chance(0.15):
            name = self.pick([*TIMES, "amount", "threshold"])
            text += f" HAVING max({self.value(name)}) >= {constant(name, self.cell(name), name in TIMES)}"
        return text + (self.order(*figures, *ranks) if is_top else self.order(*ranks, *figures))

    def distinct(self) -> str:
        group, rank = self.add_key()
        return self.select(either("DISTINCT ", "")) + either("", f" GROUP BY {group}") + self.order(rank)

    def top(self) -> str:
        names = [self.name(SORTABLE) for _ in range(self.pick([1, 1, 2]))]
        shown = [*names[self.pick([0, 0, 1]) :], self.name(list(TYPES))]
        self.outputs = [Term("_key", Kind.TEXT), *(Term(self.fields.shown(name), is_stored=True) for name in shown)]
        return self.select() + self.order(*map(self.fields.rank, names), "_key")
