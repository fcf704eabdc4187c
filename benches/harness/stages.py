"""Turns that measure several rows of a table, because each stage prepares the next."""

from collections.abc import Callable, Iterable, Mapping

from harness.results import Figures, Series
from harness.run import Run, Variant

Stages = Iterable[tuple[str, Figures]]
SEPARATOR = "\t"


def variant(name: str, turn: Callable[[], Stages]) -> Variant:
    """`turn` yields the name and the figures of each row."""
    return Variant(name, lambda: {row + SEPARATOR + key: value for row, found in turn() for key, value in found.items()})


def take_turns(run: Run, by_build: Mapping[str, Iterable[Variant]], rounds: int, base: Callable[[str], str]) -> None:
    """`base` gives the reference of a row."""
    earlier = len(run.series)
    run.take_turns(by_build, rounds)
    rows: dict[tuple[str, str], Series] = {}
    for series in run.series[earlier:]:
        for number, figures in enumerate(series.rounds):
            for key, value in figures.items():
                row, figure = key.split(SEPARATOR)
                empty = Series(row, series.build, base(row), [{} for _ in series.rounds])
                rows.setdefault((row, series.build), empty).rounds[number][figure] = value
    run.series[earlier:] = rows.values()
