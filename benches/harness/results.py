"""The JSON file of a benchmark."""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from harness.process import Failed, require

FORMAT = 1
CURRENT, BASELINE = "current", "baseline"
# Maps the heading of each column to its figure. Ratios compare the first figure.
Figures = dict[str, float]


@dataclass
class Series:
    """Every round of one variant with one binary. Its ratio is to the variant `reference`."""

    variant: str
    build: str = CURRENT
    reference: str = ""
    rounds: list[Figures] = field(default_factory=list)

    def values(self, figure: str = "") -> list[float]:
        figure = figure or next(iter(self.rounds[0]))
        return [figures[figure] for figures in self.rounds if figure in figures]


@dataclass
class Result:
    benchmark: str
    date: str
    command: str
    parameters: dict[str, str]
    builds: dict[str, dict[str, str]]
    machine: dict[str, str]
    notes: list[str]
    series: list[Series]

    def find(self, variant: str, build: str = CURRENT) -> Series | None:
        return next((series for series in self.series if (series.variant, series.build) == (variant, build)), None)


def write(result: Result, folder: Path) -> None:
    text = json.dumps({"format": FORMAT} | asdict(result), indent=1, ensure_ascii=False, allow_nan=False)
    partial = folder / f"{result.benchmark}.partial"
    partial.write_text(text + "\n", encoding="utf-8")
    partial.replace(partial.with_suffix(".json"))


def read(path: Path) -> Result:
    try:
        fields = json.loads(path.read_text(encoding="utf-8"))
        version = fields.pop("format")
        require(version == FORMAT, f"{path} has format {version}, not {FORMAT}: run the benchmark again")
        return Result(**fields | {"series": [Series(**series) for series in fields["series"]]})
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise Failed(f"{path} is damaged ({error!r}): run the benchmark again") from error
