"""Makes a statement from a seed. Its rows have only one right order."""

import random
import re

from compare import ZONES
from random_forms import CHOICES, FOR_EVERY_KIND, JOINED, LEAVES, OPERATIONS, PARAMETERS

# The name of the only column of decimals whose last digits may differ.
ROUNDED = "rounded"
SHAPES = [
    "SELECT {any}, {any} AS Second @ ORDER BY e.id",
    "SELECT {any} @ ORDER BY e.id DESC",
    "SELECT {rounded} AS rounded @ ORDER BY e.id",
    "SELECT {failing} AS rounded @ ORDER BY e.id",
    "SELECT e.id, {any} @ ORDER BY 2 {direction}, 1 LIMIT 20 OFFSET {small}",
    "SELECT {any} AS units @ ORDER BY units {direction} LIMIT 50",
    "SELECT DISTINCT {any} @ ORDER BY 1 {direction}",
    "SELECT {total}, {total} @",
    "SELECT {any}, {total} @ GROUP BY 1 ORDER BY 1 {direction}",
    "SELECT {any} AS k, {rounded_total} AS rounded @ GROUP BY k ORDER BY k",
    "SELECT meter, {any}, {total} @ GROUP BY 1, 2 HAVING count(*) > 1 ORDER BY 3 {direction}, 2, 1 LIMIT 30",
    "SELECT length(note) AS note, {total} @ GROUP BY note ORDER BY 1, 2",
    "SELECT {window} @ ORDER BY e.id",
    "SELECT {window} @ ORDER BY ts, e.id LIMIT 100",
    "SELECT k, max(v) FROM (SELECT {any} AS k, {ordered} AS v @) AS t GROUP BY k ORDER BY k {direction}",
    "WITH t AS (SELECT {any} AS k, {total} AS v @ GROUP BY 1) SELECT *, lag(v) OVER (ORDER BY k) FROM t ORDER BY k",
    "SELECT {time} @ UNION SELECT since FROM customers ORDER BY 1 {direction}",
    "SELECT {amount} @ UNION ALL SELECT count(*) FROM customers ORDER BY 1 {direction}",
]
JOINS = [
    "JOIN customers AS c ON c.id = e.customer",
    "LEFT JOIN public.customers c ON e.customer = c.id AND c.plan <> 'free'",
]
# Each keeps about a tenth of the rows, and the last two have changes of summer time.
PARTS = ["e.id BETWEEN '4' AND '6'", "day IN ('2026-03-07', '2026-03-08', '2026-03-28', '2026-03-29')", "ts >= '2026-04-10'"]


class Statement:
    """`forms` are the parts of the grammar that it uses."""

    def __init__(self, seed: int) -> None:
        self.seed, self.rng = seed, random.Random(seed)
        self.zone, self.is_binary = self.rng.choice(ZONES), self.chance(0.5)
        self.values: list[object] = []
        self.forms: set[str] = set()
        self.join = f" {self.pick(JOINS)}" if self.chance(0.2) else ""
        condition = self.pick(PARTS) + (" AND {bool}" if self.chance(0.3) else "")
        shape = self.pick(SHAPES).replace("@", f"FROM events AS e{self.join} WHERE {condition}")
        self.text = self.filled(shape, self.rng.choice([1, 1, 2, 3]))

    def __str__(self) -> str:
        return f"seed {self.seed}, {self.zone}, {'binary' if self.is_binary else 'text'}: {self.text} {self.values or ''}"

    def chance(self, share: float) -> bool:
        return self.rng.random() < share

    def pick(self, forms: list[str]) -> str:
        form = self.rng.choice(forms)
        self.forms.add(form)
        return form

    def filled(self, form: str, depth: int) -> str:
        return re.sub(r"\{(\w+)\}", lambda found: self.of_kind(found[1], depth), form)

    def of_kind(self, kind: str, depth: int) -> str:
        if kind in CHOICES:
            return self.filled(self.pick(CHOICES[kind]), depth)
        if kind in OPERATIONS and depth and self.chance(0.8):
            common = [form.replace("@", f"{{{kind}}}") for form in FOR_EVERY_KIND]
            return self.filled(self.pick(common if self.chance(0.2) else OPERATIONS[kind]), depth - 1)
        if kind in PARAMETERS and self.chance(0.1):
            self.forms.add(f"a parameter for {{{kind}}}")
            self.values.append(self.rng.choice(PARAMETERS[kind]))
            return f"${len(self.values)}"
        if kind in JOINED and self.join and self.chance(0.4):
            return JOINED[kind]
        return self.filled(self.pick(LEAVES[kind]), 0)
