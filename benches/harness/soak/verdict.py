"""Which seconds belong to faults, how long each recovery took, and whether the other seconds meet the targets."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness import loads, sizing
from harness.cluster import Json
from harness.intervals import Samples
from harness.results import Figures
from harness.soak import seconds
from harness.soak.backup import LAG
from harness.soak.machine import FIXED_WORK
from harness.soak.plan import Plan
from harness.soak.processes import CPU, OTHERS, SPARED, SWEPT, Fault
from harness.soak.seconds import P99, UNANSWERED

RATIOS_MAX, LAG_MAX_S = {P99: 1.5, SPARED: 1.2, OTHERS: 1.2}, 15
RATIO_NAMES = {P99: "ratio of the p99", SPARED: "of the memory without kills", OTHERS: "of the other nodes' memory"}
CALM_S, CALM_FACTOR = 3, 2
RECOVERY = "recovery of the events, s"


@dataclass
class Verdict:
    """Judges a soak against its targets. `load` has a line for each second."""

    plan: Plan
    load: Sequence[Json]
    samples: Samples
    faults: Sequence[Fault]

    def window(self, fault: Fault) -> range:
        """The seconds that count as a fault. Their number is fixed, so a slow recovery counts against the targets.

        The window begins a second early, because events belong to the second in which they were due.
        """
        return range(max(0, int(fault.start_s) - 1), min(self.plan.seconds, math.ceil(fault.end_s) + self.plan.grace_s))

    def outside(self, span: range) -> set[int]:
        return set(span).difference(*map(self.window, self.faults))

    def figures(self, span: range) -> Figures:
        """The figures of the seconds of `span` that lie outside the faults."""
        if not (chosen := self.outside(span)):
            return {"seconds": 0}
        lines, sampled = [self.load[at] for at in chosen], self.samples.during(chosen)
        sweeps = {"swept keys/s": sampled[SWEPT] / len(chosen)}
        found = {"seconds": float(len(chosen))} | seconds.speed(lines) | seconds.p99_bounds(lines)
        return found | {name: sampled[name] for name in (LAG, SPARED, OTHERS, FIXED_WORK) if name in sampled} | sweeps

    def cpu_per_event(self) -> Figures:
        chosen = self.outside(range(self.plan.seconds))
        events = sum(self.load[at]["succeeded"] for at in chosen)
        return {sizing.CPU: 1e6 * self.samples.during(chosen)[CPU] / events} if events else {}

    def recoveries(self) -> Iterator[tuple[str, Figures]]:
        """Searches for each recovery until the next fault. The usual p99 is taken before the first fault, so no backlog raises it."""
        faults = sorted((fault for fault in self.faults if fault.end_s < self.plan.seconds), key=lambda fault: fault.start_s)
        usual = seconds.speed(self.load[: max(1, self.window(faults[0]).start)])[P99]
        is_calm = [not seconds.unanswered(line) and loads.ms(line, "p99") <= CALM_FACTOR * usual for line in self.load]
        for fault in faults:
            start, end = self.window(fault).start, math.ceil(fault.end_s)
            limit = min((int(other.start_s) for other in faults if other.start_s > end), default=self.plan.seconds)
            calm = next((at for at in range(end, limit - CALM_S + 1) if all(is_calm[at : at + CALM_S])), None)
            lags = [(at, lag) for at, lag in self.samples.of(LAG) if start <= at < limit]
            late = max((at for at, lag in lags if lag >= LAG_MAX_S), default=0)
            found: Figures = {RECOVERY: (limit if calm is None else calm) - end, "recovered, %": 100 * (calm is not None)}
            found |= {"lag last too high after, s": max(0, late - end), "excluded, s": len(self.window(fault))}
            found |= {"largest lag, s": max(lag for _, lag in lags)} if lags else {}
            found[UNANSWERED] = sum(map(seconds.unanswered, self.load[start:limit]))
            yield f"{fault.name} at {fault.start_s:.0f} s", found

    def judge(self) -> tuple[dict[str, Figures], list[str]]:
        """The rows, and the targets that are missed. One without a measurement is missed too."""
        second, last = self.figures(self.plan.quarter(2)), self.figures(self.plan.quarter(4))
        whole = self.figures(range(self.plan.seconds))
        ratios = {name: last[name] / second[name] for name in RATIOS_MAX if second.get(name) and name in last}
        # That latency stands for no answer, so two failing quarters would have a ratio of 1.
        if max(second.get(P99, 0), last.get(P99, 0)) >= seconds.UNANSWERED_MS:
            ratios.pop(P99, None)
        rows = {"second quarter outside faults": second, "last quarter outside faults": last, "whole run outside faults": whole}
        if ratios:
            rows["last quarter against the second"] = {RATIO_NAMES[name]: ratio for name, ratio in ratios.items()}
        missed = [f'"{name}" within {most} times' for name, most in RATIOS_MAX.items() if ratios.get(name, math.inf) > most]
        if whole.get(LAG, math.inf) >= LAG_MAX_S:
            missed.append(f"a lag below {LAG_MAX_S} s")
        if whole.get(UNANSWERED):
            missed.append("an answer to every event")
        return rows | dict(self.recoveries()), missed
