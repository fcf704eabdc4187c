"""The queries over `lineitem`, and the checks of their answers."""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass
from decimal import ROUND_HALF_UP, Decimal

from harness.process import ROOT, Failed, require

# Only DuckDB's averages and doubles are floats.
Cell = Decimal | float | str
Table = list[list[Cell]]

OFFICIAL = {"query 1": "q1.sql", "query 6": "q6.sql"}
FURTHER = {
    "many groups": "select l_suppkey, sum(l_extendedprice) from lineitem group by l_suppkey order by l_suppkey",
    "top ten": "select l_orderkey, l_linenumber, l_extendedprice from lineitem"
    " order by l_extendedprice desc, l_orderkey, l_linenumber limit 10",
}
NAMES = [*OFFICIAL, *FURTHER]
# The TPC's answers for scale factor 1.
PUBLISHED = {
    "query 1": """
        A|F|37734107.00|56586554400.73|53758257134.87|55909065222.83|25.52|38273.13|0.05|1478493
        N|F|991417.00|1487504710.38|1413082168.05|1469649223.19|25.52|38284.47|0.05|38854
        N|O|74476040.00|111701729697.74|106118230307.61|110367043872.50|25.50|38249.12|0.05|2920374
        R|F|37719753.00|56568041380.90|53741292684.60|55889619119.83|25.51|38250.85|0.05|1478870
    """,
    "query 6": "123141078.23",
}
TOLERANCE = 1e-14
NUMBER = re.compile(r"-?\d+(\.\d+)?")


def text(name: str) -> str:
    """The text of a query on one line, without the semicolon."""
    source = FURTHER.get(name) or (ROOT / "crates/logic/sql/tests/tpch" / OFFICIAL[name]).read_text()
    return " ".join(re.sub("--.*", "", source).split()).removesuffix(";")


def portable(statement: str) -> str:
    """DuckDB and PostgreSQL refuse the precision of the interval in query 1."""
    return statement.replace("day (3)", "day")


def cell(word: str) -> Cell:
    return Decimal(word) if NUMBER.fullmatch(word) else word


def table(lines: str) -> Table:
    """Parses lines of cells that bars separate."""
    return [list(map(cell, line.strip().split("|"))) for line in lines.strip().splitlines()]


def agrees(found: Cell, expected: Cell, tolerance: float) -> bool:
    if isinstance(expected, float) and isinstance(found, Decimal | float):
        return math.isclose(found, expected, rel_tol=tolerance)
    return found == expected


def compare(found: Table, expected: Table, source: str, tolerance: float = TOLERANCE) -> None:
    require(len(found) == len(expected), f"wrong answer: {len(found)} rows, but {source} has {len(expected)}")
    for own, other in zip(found, expected, strict=True):
        if len(own) != len(other) or not all(agrees(a, b, tolerance) for a, b in zip(own, other, strict=True)):
            raise Failed(f"wrong answer: {own}, but {source} has {other}")


def rounded(value: Cell) -> Cell:
    return value if isinstance(value, str) else Decimal(value).quantize(Decimal("0.01"), ROUND_HALF_UP)


@dataclass
class Query:
    """A statement, and the answer that it must have."""

    name: str
    text: str
    expected: Table
    published: str | None = None
    parameters: Sequence[str] = ()
    tolerance: float = TOLERANCE
    source: str = "DuckDB"

    def check(self, found: Table) -> None:
        compare(found, self.expected, self.source, self.tolerance)
        if self.published:
            compare([list(map(rounded, row)) for row in found], table(self.published), "the published answer")


def of_lineitem(name: str, scale: float, expected: Table) -> Query:
    query = Query(name, text(name), expected, PUBLISHED.get(name) if scale == 1 else None)
    query.check(expected)
    return query
