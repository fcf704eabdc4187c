"""Pieces of SQL, with what has to be known about them to keep DuckDB exact."""

import re
from dataclasses import dataclass, replace
from enum import Enum, auto


class Kind(Enum):
    NUMBER = auto()
    TEXT = auto()
    BOOLEAN = auto()
    DATE = auto()
    TIMESTAMP = auto()


class Width(Enum):
    """The type of a number in DuckDB."""

    # An integer or a short decimal, whose arithmetic can overflow at 32 bits.
    NARROW = auto()
    # A decimal of 128 bits, with room for more places.
    WIDE = auto()
    # A decimal of up to 38 digits. CASE and COALESCE drop the places of other branches to make them fit it.
    FULL = auto()


@dataclass(frozen=True)
class Term:
    """`whole` and `scale` bound the digits before and after the point. `tolerance` is relative."""

    text: str
    kind: Kind = Kind.NUMBER
    whole: int = 0
    scale: int = 0
    width: Width = Width.NARROW
    tolerance: float = 0
    # Isotherm returns a field as it is stored, so any spelling of DuckDB's value is right.
    is_stored: bool = False
    # The time on the clocks of a zone, which is printed without Z.
    is_local: bool = False

    def __str__(self) -> str:
        return self.text

    def spelled(self, text: str) -> "Term":
        return replace(self, text=text)

    def wide(self, more_places: int = 0) -> "Term":
        """The same value, with a cast that only DuckDB gets."""
        if self.width is Width.WIDE and not more_places:
            return self
        scale = self.scale + more_places
        text = cast_in_duckdb(self, f"DECIMAL({max(19, self.whole + scale)}, {scale})")
        return replace(self, text=text, scale=scale, width=Width.WIDE)


def either(isotherm: object, duckdb: object) -> str:
    """Marks a place where the two systems get different text."""
    return f"⟦{for_isotherm(str(isotherm))}¦{for_duckdb(str(duckdb))}⟧"


def for_isotherm(text: str) -> str:
    return re.sub("⟦([^¦]*)¦[^⟧]*⟧", r"\1", text)


def for_duckdb(text: str) -> str:
    return re.sub("⟦[^¦]*¦([^⟧]*)⟧", r"\1", text)


def cast_in_duckdb(term: object, target: str) -> str:
    return either(term, f"CAST({term} AS {target})")


def quoted(text: object) -> str:
    return "'" + str(text).replace("'", "''") + "'"


def escaped(text: str, escape: str) -> str:
    """The pattern of LIKE that matches only this text."""
    return "".join(escape + letter if letter in ("%", "_", escape) else letter for letter in text)


def listed(*terms: object) -> str:
    return ", ".join(map(str, terms))
