"""Loads that follow a schedule of rates, and their figures."""

import json
import sys
from collections.abc import Sequence
from dataclasses import dataclass

from harness import loads, meters
from harness.cluster import Cluster, Command, Json, result
from harness.process import COMMAND_MAX_S, require
from harness.results import Figures
from harness.run import Run

RANGES, CONNECTIONS, RUST_CLIENTS = 6, 32, 4
# A rate, and its seconds.
Step = tuple[float, int]


def rates(steps: Sequence[Step]) -> str:
    return ",".join(f"{max(1, round(rate))}:{seconds}" for rate, seconds in steps)


@dataclass
class Load:
    run: Run
    cluster: Cluster
    workload: str = "events"
    is_rust: bool = False

    def tool(self, *flags: object) -> Command:
        ports = ",".join(node["redis"] for node in self.cluster.nodes())
        servers = ports if self.workload == "redis" else self.cluster.env["ISOTHERM_META"]
        return self.cluster.driven_by(self.run.required_tool("open-load")).start(self.workload, "--servers", servers, *flags)

    def clients(self) -> list[object]:
        return ["--clients", RUST_CLIENTS, "--rust-client"] if self.is_rust else ["--clients", CONNECTIONS]

    def prepare(self) -> float:
        """Gives each node two ranges to lead, and returns the top rate."""
        if self.workload == "events":
            meters.Isotherm(self.cluster, 0, RANGES)
        else:
            self.cluster.place(meters.placement(RANGES, [node["id"] for node in self.cluster.nodes()]))
        top: float = result(self.tool(*self.clients(), "--seconds", self.run.count("BENCH_WARM_UP", 5)))["ops_per_s"]
        require(top, "no operation succeeded")
        print(f"top rate: {top:,.0f}", file=sys.stderr)
        return top

    def start(self, steps: Sequence[Step], *flags: object) -> Command:
        """Returns when the schedule begins."""
        flags = (*(flags or self.clients()), "--rates", rates(steps))
        is_meter = self.workload == "events"
        command = loads.start(self.cluster, "meter", "--resume", *flags) if is_meter else self.tool(*flags)
        meters.wait_for_line(command, meters.BEGIN)
        return command


def finish(command: Command) -> tuple[Json, list[Json]]:
    """The sum and the seconds of a load. It prints a sum only if its check has passed, but also if nothing succeeded."""
    out, err = command.communicate(timeout=COMMAND_MAX_S)
    require(out and "offered" in json.loads(out), f"{command.args!r} ended with {command.returncode}: {out}{err[-2000:]}")
    seconds = [json.loads(line) for line in err.splitlines() if '"until_s"' in line]
    names = ("until_s", "offered", "never_begun", "tries", "ops_per_s", "succeeded", "busy", "timed_out", "failed")
    print(*(f"{name:>11}" for name in (*names, "p50, ms", "p99, ms")), file=sys.stderr)
    for second in seconds:
        numbers = [*(second[name] for name in names), loads.ms(second, "p50"), loads.ms(second, "p99")]
        print(*(f"{number:11.0f}" for number in numbers), second["last_error"][:80], file=sys.stderr)
    return json.loads(out), seconds


def percent(interval: Json) -> float:
    """The successes among the operations that were due."""
    return float(100 * interval["succeeded"] / (interval["offered"] + interval["never_begun"]))


def recovery(after: Sequence[Json]) -> Figures:
    """The time to recover, from the seconds after a disturbance. Without a recovery, all these seconds count."""
    took = max((n + 1 for n, second in enumerate(after) if percent(second) < 99), default=0)
    # The last tries of a collapsed load succeed once that load has ended.
    is_real = any(second["until_s"] + loads.ms(second, "p99") / 1000 <= after[-1]["until_s"] for second in after[took:])
    return {"until 99 % succeed, s": took if is_real else len(after), "recovered, %": 100 * is_real}
