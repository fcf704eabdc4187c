"""The fields of events in both systems, and which use of them may end with which error. DuckDB reads the typed column."""

from events import TYPES, Cell, Events
from local import DataError
from terms import either, quoted


class Fields:
    """`empty_text` is the setting of the statement, if it has one."""

    def __init__(self, table: Events, empty_text: str) -> None:
        self.table, self.empty_text = table, empty_text
        self.fitting = set[DataError]()

    def admit(self, kind: DataError, fits: bool) -> None:
        if fits:
            self.fitting.add(kind)

    def value(self, name: str) -> str:
        self.admit(DataError.BROKEN, bool(self.table.broken))
        return either(name, "nullif(coupon, '')") if name == "coupon" and self.empty_text == "null" else name

    def shown(self, name: str) -> str:
        # A hash would show 8.50 as 8.5.
        self.admit(DataError.SPELLINGS, self.table.is_hash and name in ("balance", "ratio"))
        return self.value(name)

    def identity(self, name: str) -> str:
        """What GROUP BY and DISTINCT tell apart."""
        self.admit(DataError.SPELLINGS, name in ("settled", "balance"))
        return self.shown(name)

    def rank(self, name: str) -> str:
        """What is sorted."""
        self.admit(DataError.ORDER, name in ("ordered", "sha"))
        return self.value(name)

    def extreme(self, function: str, name: str) -> str:
        # A hash has no quotes, so some ids are numbers there.
        self.admit(DataError.VALUE, name == "sha" and self.table.is_hash)
        self.shown(name)
        return f"{function}({self.rank(name)})"

    def length_of_tags(self) -> str:
        """Both count the characters."""
        return f"length({either(self.value('tags'), 'tags_text')})"

    def is_one(self, flag: str) -> str:
        self.admit(DataError.TYPES, flag == "trial" or (flag == "paid" and self.table.is_hash))
        return f"{self.value(flag)} = 1"


def constant(name: str, cell: Cell, is_quoted: bool) -> str:
    """A value of the field, as a user would copy it from a record."""
    return either(quoted(cell.text) if is_quoted else cell.text, f"{quoted(cell.value)}::{TYPES[name]}")
