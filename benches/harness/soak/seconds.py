"""The figures of any set of the seconds that `bench meter --rates` has reported."""

import itertools
from collections.abc import Sequence

from harness import loads, meters
from harness.cluster import Json
from harness.results import Figures

P99, UNANSWERED = "p99, ms", "unanswered events"
QUANTILES = {"p50": 0.5, "p90": 0.9, "p99": 0.99, "p999": 0.999, "max": 1.0}
# Longer than the three tries of any success. Leaving these events out would let a failing cluster look fast.
UNANSWERED_MS = 10_000.0
# A number of events, and the least and the most that their latencies can be.
Band = tuple[float, float, float]


def unanswered(second: Json) -> int:
    return int(second["offered"] + second["never_begun"] - second["succeeded"])


def bands(seconds: Sequence[Json]) -> list[Band]:
    found: list[Band] = []
    for second in seconds:
        points = [(0.0, 0.0), *((share, loads.ms(second, name)) for name, share in QUANTILES.items())]
        found += [(second["succeeded"] * (upto - below), low, high) for (below, low), (upto, high) in itertools.pairwise(points)]
        found.append((unanswered(second), UNANSWERED_MS, UNANSWERED_MS))
    return [band for band in found if band[0]]


def quantile(among: Sequence[Band], share: float) -> float:
    """Takes the latencies within a band as evenly spread."""
    wanted, least, most = share * sum(count for count, _, _ in among), 0.0, max((high for _, _, high in among), default=0.0)
    while most - least > 0.001:
        ms = (least + most) / 2
        faster = sum(count if high <= ms else count * (ms - low) / (high - low) for count, low, high in among if low <= ms)
        least, most = (least, ms) if faster >= wanted else (ms, most)
    return most


def speed(seconds: Sequence[Json]) -> Figures:
    among = bands(seconds)
    return {
        meters.RATE: sum(second["succeeded"] for second in seconds) / len(seconds),
        "p50, ms": quantile(among, 0.5),
        P99: quantile(among, 0.99),
        "max, ms": max(loads.ms(second, "max") for second in seconds),
        UNANSWERED: sum(map(unanswered, seconds)),
    }


def p99_bounds(seconds: Sequence[Json]) -> Figures:
    """Bounds of the p99 that hold however the latencies are spread within the bands."""
    among = bands(seconds)
    return {
        "p99 at least": quantile([(count, low, low) for count, low, _ in among], 0.99),
        "p99 at most": quantile([(count, high, high) for count, _, high in among], 0.99),
    }
