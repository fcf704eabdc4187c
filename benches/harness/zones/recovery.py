"""When a cluster has recovered for good, by what its clients saw. Infinity means that it has not."""

import math
import re
from bisect import bisect_left
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from statistics import median

WINDOW_S, STEP_S = 3, 0.25


@dataclass
class Attempt:
    """A write and a read of a key, or a `status`, which is good if it names the fault."""

    began: float
    ended: float = math.inf
    is_good: bool = False
    write_s: float = math.inf
    text: str = ""


def good_since(attempts: Sequence[Attempt]) -> float:
    """The first success of the attempts that began after the last bad one."""
    since = math.inf
    for attempt in attempts:
        if attempt.ended < math.inf:
            since = min(since, attempt.ended) if attempt.is_good else math.inf
    return since


def served_since(attempts: Sequence[Attempt], start: float) -> float:
    ended = [attempt for attempt in attempts if start <= attempt.ended < math.inf]
    return start if ended and all(attempt.is_good for attempt in ended) else good_since(ended)


def written_again(attempts: Sequence[Attempt], start: float) -> float:
    """The first acknowledgement of a write that began at `start` or later."""
    return min((attempt.began + attempt.write_s for attempt in attempts if attempt.began >= start), default=math.inf)


def p50(attempts: Sequence[Attempt]) -> float:
    """A failed write counts as endless."""
    return median([attempt.write_s for attempt in attempts] or [math.inf])


def fast_since(attempts: Sequence[Attempt], bound_s: float, start: float, end: float) -> float:
    """The middle of the window that follows the last slow one, because a median turns when half of its values have."""
    attempts = sorted(attempts, key=lambda attempt: attempt.began)
    times, since = [attempt.began for attempt in attempts], math.inf
    for step in range(math.floor((end - start - WINDOW_S) / STEP_S), -1, -1):
        first = start + step * STEP_S
        if p50(attempts[bisect_left(times, first) : bisect_left(times, first + WINDOW_S)]) > bound_s:
            break
        since = first + WINDOW_S / 2 if step else start
    return since


def names(problem: str, zones: Collection[int]) -> bool:
    """Whether a problem of `status` names a process of the faulty zone, or both ends of the faulty link.

    It also counts that one end is reported as down.
    """
    # The remedy follows the semicolon, and may name other processes.
    finding = problem.partition(";")[0]
    if "members cannot be reached" in finding:
        return any(f" {zone} (" in finding for zone in zones)
    named = [bool(re.search(rf"\b(node n?|member ){zone}\b", finding)) for zone in zones]
    if " is down" in finding:
        return any(named)
    return all(named) and bool(re.search(r"\b(link|slow|reach|no answer|round trip|sync)", finding))
