"""The fields of events in both systems, and which warning may change which use of them.

DuckDB reads the typed column. If Isotherm has given a warning that fits, DuckDB does exactly what that warning
admits instead, such as ordering by bytes. So an excused answer is still compared in every value.
"""

from events import TYPES, Cell, Events
from terms import either, quoted

# A hash has no quotes, so such an id is a number there.
IS_NUMBER = "regexp_full_match(sha, '[1-9][0-9]*')"


class Fields:
    """`empty_text` is the setting of the statement, if it has one. `warned` has the codes of Isotherm's warnings."""

    def __init__(self, table: Events, empty_text: str, warned: frozenset[str]) -> None:
        self.table, self.empty_text, self.warned = table, empty_text, warned
        self.fitting = set[str]()

    def admits(self, code: str) -> bool:
        """Notes that the warning fits the statement, and tells whether it was given."""
        self.fitting.add(code)
        return code in self.warned

    def column(self, name: str) -> str:
        if name == "coupon" and (self.empty_text == "null" or (not self.empty_text and self.admits("empty_text"))):
            name = "nullif(coupon, '')"
        return (
            f"(CASE WHEN NOT broken THEN {name} END)" if self.table.broken and self.admits("broken_records") else name
        )

    def value(self, name: str) -> str:
        return either(name, self.column(name))

    def spelling(self, name: str) -> str:
        return either(name, self.column(f"{name}_text"))

    def shown(self, name: str) -> str:
        # A hash shows 8.50 as 8.5. That is worth a warning, but changes no value.
        if self.table.is_hash and name in ("balance", "ratio"):
            self.fitting.add("several_spellings")
        return self.value(name)

    def is_kept_apart(self, name: str) -> bool:
        self.shown(name)
        has_spellings = name == "settled" or (name == "balance" and not self.table.is_hash)
        return has_spellings and self.admits("several_spellings")

    def identity(self, name: str) -> str:
        """What GROUP BY and DISTINCT tell apart."""
        return self.spelling(name) if self.is_kept_apart(name) else self.value(name)

    def rank(self, name: str) -> str:
        """What is sorted."""
        if name == "ordered" and self.admits("text_order"):
            return self.spelling(name)
        if name == "sha" and self.admits("text_order") and self.table.is_hash:
            return either(name, f"((NOT {IS_NUMBER})::TEXT || sha)")
        return self.value(name)

    def extreme(self, function: str, name: str) -> str:
        value, rank = self.shown(name), self.rank(name)
        plain = f"{function}({value})"
        if name == "sha" and self.table.is_hash and self.admits("invalid_values"):
            return either(plain, f"coalesce({plain} FILTER (WHERE {IS_NUMBER}), {plain})")
        return plain if rank == value else either(plain, f"arg_{function}({value}, {rank})")

    def length_of_tags(self) -> str:
        return f"length({self.spelling('tags') if self.admits('array_length') else self.value('tags')})"

    def is_one(self, flag: str) -> str:
        is_word = flag == "trial" or (flag == "paid" and self.table.is_hash)
        if is_word and self.admits("type_mismatch"):
            return either(f"{flag} = 1", f"{self.spelling(flag)} = '1'")
        return f"{self.value(flag)} = 1"


def constant(name: str, cell: Cell, is_quoted: bool) -> str:
    """A value of the field, as a user would copy it from a record."""
    return either(quoted(cell.text) if is_quoted else cell.text, f"{quoted(cell.value)}::{TYPES[name]}")
