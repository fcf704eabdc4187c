"""Seeded sequences of declarations and writes on one table."""

import random
from dataclasses import dataclass

# For each type: texts that fit it, and texts that do not. Several are spellings of one value, which must be one key.
VALUES: dict[str, tuple[list[str], list[str]]] = {
    "text": (["a", "A", "", " a", "a/b", "a%2Fb", "it's", "7", "007", "é🌡", "null", "{}"], []),
    "varchar(3)": (["a", "abc", "äöü", "", "ab    "], ["abcd"]),
    "smallint": (["0", "1", "-1", " 7 ", "007", "32767"], ["32768", "1.5", "x"]),
    "integer": (["0", "1", "2", "3", "+3", "-5", "2147483647"], ["2147483648", "", "1e3"]),
    "bigint": (["0", "1", "2", "02", "-9223372036854775808", "9007199254740993"], ["9223372036854775808", "0.5"]),
    "numeric": (["0", "1.5", "1.50", "-0.001", "1e3", "12345678901234567890.123"], ["1,5", "x"]),
    "numeric(5,2)": (["0", "1.005", "1.01", "-999.99", "2.5"], ["999.995", "1000"]),
    "double precision": (["0", "0.1", "-2.5", "1e20"], ["x"]),
    "boolean": (["true", "f", "yes", "0"], ["maybe"]),
    "date": (["2026-03-01", "2024-02-29", "1999-12-31"], ["2026-02-30", "soon"]),
    "timestamp": (["2026-03-29 02:30:00", "2026-03-29T02:30:00.000", "2026-01-01"], ["2026-13-01 00:00:00"]),
    "timestamptz": (["2026-03-01 12:00:00+01", "2026-03-01T11:00:00Z", "2026-07-01 00:00:00.123456"], ["noon"]),
    "uuid": (["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "A0EEBC999C0B4EF8BB6D6BB9BD380A11", "0" * 32], ["a0ee"]),
    "jsonb": (['{"bb": 1, "a": [null, "é"]}', '{"a": 1, "a": 2}', "[]", "[1.50, 1e2]", '{"": {}}'], ["{", "x", "null"]),
}
KEY_TYPES = ["text", "text", "integer", "integer", "bigint", "varchar(3)", "date", "timestamptz", "uuid", "numeric(5,2)"]
NUMBERS = {"smallint", "integer", "bigint", "numeric", "numeric(5,2)"}
TEXTS = {"text", "varchar(3)"}


@dataclass(frozen=True)
class Write:
    """A statement. With `is_undone`, it runs behind a savepoint and is rolled back."""

    text: str
    values: list[str | None]
    is_single_row: bool = False
    is_undone: bool = False


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


class Writer:
    """The caller keeps `columns` equal to the table, whose first ones are the key."""

    def __init__(self, seed: int, table: str) -> None:
        self.rng, self.table = random.Random(seed), table
        self.keys = [f"k{n}" for n in range(self.rng.choice([1, 1, 2]))]
        self.columns: dict[str, str] = {}
        self.values: list[str | None] = []

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def text(self, kind: str, mistakes: float) -> str:
        good, bad = VALUES[kind]
        return self.rng.choice(bad if bad and self.chance(mistakes) else good)

    def value(self, column: str, mistakes: float = 0.03) -> str:
        kind = self.columns[column]
        text = None if self.chance(mistakes if column in self.keys else 0.12) else self.text(kind, mistakes)
        if self.chance(0.3):
            self.values.append(text)
            return f"${len(self.values)}"
        if text is None:
            return "NULL"
        is_bare = kind in NUMBERS and text.lstrip("-").replace(".", "", 1).isdigit() and self.chance(0.6)
        return text if is_bare else quoted(text)

    def check(self, name: str, kind: str) -> str:
        if kind in NUMBERS:
            return self.rng.choice([f"{name} >= 0", f"{name} BETWEEN -1 AND 100", f"{name} <> 2"])
        return f"length({name}) > 0" if kind in TEXTS else f"{name} IS NOT NULL"

    def definition(self, name: str) -> str:
        kind = self.rng.choice(list(VALUES))
        parts = [name, kind]
        parts += ["NOT NULL"] * self.chance(0.15) + [f"DEFAULT {quoted(self.text(kind, 0))}"] * self.chance(0.35)
        return " ".join(parts + [f"CHECK ({self.check(name, kind)})"] * self.chance(0.15))

    def create(self) -> Write:
        columns = [f"{key} {self.rng.choice(KEY_TYPES)}" for key in self.keys]
        columns += [self.definition(f"c{n}") for n in range(self.rng.randint(1, 4))]
        return Write(f"CREATE TABLE {self.table} ({', '.join(columns)}, PRIMARY KEY ({', '.join(self.keys)}))", [])

    def fields(self) -> list[str]:
        return [name for name in self.columns if name not in self.keys]

    def alter(self) -> Write:
        # Few names, so that a dropped or renamed one returns.
        new, old = f"c{self.rng.randrange(6)}", self.rng.choice(self.fields() or ["c0"])
        kind = self.columns.get(old, "text")
        change = self.rng.choice(
            [
                f"ADD COLUMN {self.definition(new)}",
                f"ADD COLUMN IF NOT EXISTS {self.definition(new)}",
                f"DROP COLUMN {old}",
                f"DROP COLUMN IF EXISTS {new}",
                f"RENAME COLUMN {old} TO {new}",
                f"ALTER COLUMN {old} {self.rng.choice(['SET', 'DROP'])} NOT NULL",
                f"ALTER COLUMN {old} SET DEFAULT {quoted(self.text(kind, 0))}",
                f"ALTER COLUMN {old} DROP DEFAULT",
                f"ADD CONSTRAINT rule CHECK ({self.check(old, kind)})",
                "DROP CONSTRAINT rule",
            ]
        )
        return Write(f"TRUNCATE {self.table}" if self.chance(0.08) else f"ALTER TABLE {self.table} {change}", [])

    def expression(self, column: str, row: str = "") -> str:
        kind = self.columns[column]
        same = [name for name, other in self.columns.items() if other == kind]
        choices = ["DEFAULT", row + self.rng.choice(same), f"coalesce({row}{column}, {row}{self.rng.choice(same)})"]
        if kind in NUMBERS:
            choices += [f"{row}{column} + 1", f"{row}{column} - 2", f"{row}{column} * 1.5"]
        if kind in TEXTS:
            choices += [f"{row}{column} || 'x'", f"upper({row}{column})"]
        if row:
            choices += [f"excluded.{column}"] * 3
        # A constant that does not fit would fail in PostgreSQL even without a row.
        return self.value(column, 0) if self.chance(0.35) else self.rng.choice(choices)

    def assignments(self, row: str = "") -> str:
        fields = self.fields()
        names = self.rng.sample(fields, min(len(fields), self.rng.randint(1, 2)))
        return ", ".join(f"{name} = {self.expression(name, row)}" for name in names)

    def condition(self, is_by_key: bool) -> str:
        if is_by_key:
            return " AND ".join(f"{key} = {self.value(key, 0)}" for key in self.keys)
        name = self.rng.choice([name for name, kind in self.columns.items() if kind != "jsonb"])
        if self.chance(0.3):
            return self.rng.choice(["true", f"{name} IS NULL", f"{name} IS NOT NULL"])
        return f"{name} {self.rng.choice(['=', '<>', '<', '>='])} {self.value(name, 0)}"

    def insert(self) -> tuple[str, bool]:
        names = self.keys + [name for name in self.fields() if self.chance(0.8)]
        self.rng.shuffle(names)
        listed, count = ", ".join(names), self.rng.choice([1, 1, 1, 2, 3])
        if self.chance(0.08):
            sources = [self.value(name, 0) + f"::{self.columns[name]}" if name == self.keys[0] else name for name in names]
            return f"INSERT INTO {self.table} ({listed}) SELECT {', '.join(sources)} FROM {self.table} WHERE {self.condition(True)}", True
        rows = [", ".join("DEFAULT" if self.chance(0.05) else self.value(name) for name in names) for _ in range(count)]
        text = f"INSERT INTO {self.table} ({listed}) VALUES ({'), ('.join(rows)})"
        if self.chance(0.25):
            text += " ON CONFLICT DO NOTHING"
        elif self.fields() and self.chance(0.4):
            text += f" ON CONFLICT ({', '.join(self.keys)}) DO UPDATE SET {self.assignments(f'{self.table}.')}"
            text += f" WHERE {self.table}.{self.rng.choice(self.fields())} IS NOT NULL" * self.chance(0.2)
        return text, count == 1

    def write(self, is_undone: bool = False) -> Write:
        self.values, draw, is_single_row = [], self.rng.random(), self.chance(0.6)
        if draw < 0.55:
            text, is_single_row = self.insert()
        elif draw < 0.8 and self.fields():
            text = f"UPDATE {self.table} SET {self.assignments()} WHERE {self.condition(is_single_row)}"
        elif draw < 0.86:
            key = self.rng.choice(self.keys)
            text, is_single_row = f"UPDATE {self.table} SET {key} = {self.value(key, 0)} WHERE {self.condition(True)}", True
        elif draw < 0.93:
            text = f"DELETE FROM {self.table} WHERE {self.condition(is_single_row)}"
        else:
            return Write(f"SELECT * FROM {self.table} WHERE {self.condition(is_single_row)}", self.values, True, is_undone)
        return Write(text + " RETURNING *" * self.chance(0.4), self.values, is_single_row, is_undone)

    def step(self) -> list[Write]:
        """Several statements are a block."""
        if self.chance(0.12):
            return [self.alter()]
        if self.chance(0.2):
            return [self.write(is_undone=self.chance(0.15)) for _ in range(self.rng.randint(2, 4))]
        return [self.write()]
