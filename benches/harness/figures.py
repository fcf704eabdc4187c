"""The benchmarks that `make bench` records by default, which a user needs for choosing and sizing."""

import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field

LIMIT_MINUTES = 90


@dataclass(frozen=True)
class Member:
    """`minutes` are calculated for two cores. `variables` replace the defaults of the benchmark."""

    minutes: int
    variables: Mapping[str, str] = field(default_factory=dict)


# Each comment has the calculation: rounds × variants × the seconds of a turn with its checks and waits, and the rest.
SET = {
    # 5 × 19 × 6 s, 60 s for the trials of pools, 90 s of loading, 2 × 60 s of warm-ups.
    "meter": Member(14, {"BENCH_PARTS": "clients,batches,nodes", "BENCH_LAYOUTS": "spread,one-range"}),
    # 5 × 5 × 6 s, 105 s of starts and warm-ups.
    "merging": Member(4, {"BENCH_CLIENTS": "64"}),
    # 5 × 8 × 3.5 s, 60 s of warm-ups, 120 s of loading.
    "compare": Member(5, {"BENCH_WORKLOADS": "get", "PEERS": "etcd,postgres"}),
    # 5 × 9 × 4.5 s, 30 s of starts.
    "transfers": Member(4),
    # 5 × 8 × 1 s, 5 × 9 × 2 s beside updates, 5 × 4 × 8 s with restarts, 265 s of loading, 45 s of updating.
    "tpch": Member(10, {"BENCH_PARTS": "repeated,restart,updates,patched", "PEERS": "none"}),
    # 5 × 4 × 2 s, 15 s of loading.
    "redis-pipelines": Member(1, {"BENCH_PARTS": "get,set"}),
    # 5 × 2 × 71 s, of which 38 s are the schedule, and the rest a new cluster and its top rate.
    "overload": Member(
        12,
        {
            "BENCH_PARTS": "burst",
            "BENCH_WORKLOADS": "events",
            "BENCH_CALLERS": "grpc",
            "BENCH_AFTER_SECONDS": "20",
            "BENCH_ROUNDS": "5",
        },
    ),
    # 5 × 2 × (8 + 25) s at a fixed rate, 5 × 3 × 25 s at the top rate, 240 s of loading.
    "old-table": Member(16, {"BENCH_SIZES": "1000000 10000000", "BENCH_LAYOUTS": "spread", "BENCH_PARTS": "first,refresh,top"}),
    # 5 × 3 × 5 s, 45 s of starts.
    "ranges": Member(2),
    # 5 × 2 × (3 + 3 + 8 + 7 + 11) s, 40 s of replacing, 210 s of loading.
    "growth": Member(10, {"BENCH_SIZES": "1000000 10000000", "BENCH_PARTS": "put,get,total,size,failover,restart,replace"}),
    # 5 × (26 + 5 + 6 + 26) s, 10 s of loading.
    "backup": Member(5, {"BENCH_MB": "100", "BENCH_ROUNDS": "5"}),
    # 3 × 8 × 4.5 s, 3 × 60 s of warm-ups, 45 s of starts.
    "zone-latency": Member(6),
}
MINUTES = sum(member.minutes for member in SET.values())


def environment(name: str, given: Mapping[str, str]) -> dict[str, str]:
    """The variables of the caller win, unless they are empty, which everywhere means the default."""
    variables = SET[name].variables if name in SET else {}
    return {**given, **{variable: given.get(variable) or value for variable, value in variables.items()}}


def listing() -> str:
    lines = [f"the set of --figures, with {MINUTES} calculated minutes on two cores:"]
    for name, member in SET.items():
        variables = " ".join(f"{variable}={shlex.quote(value)}" for variable, value in member.variables.items())
        lines.append(f"  {name:18}{member.minutes:2}  {variables}".rstrip())
    return "\n".join(lines)
