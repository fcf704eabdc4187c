"""When what happens. Durations are shares of the run, so that a short one has the shape of the hour."""

from harness.overload.offers import Step
from harness.process import require
from harness.run import Run

SECONDS_MIN, BURST_FACTOR = 20, 3
# The time for measuring the top rate, as a multiple of the warm-up. It covers several flushes.
TOP_WARM_UPS = 6
# With these times, the second and the last quarter each have a killed member, a killed node and a burst.
KILL_PHASE, BURSTS_AT = 0.55, (0.34, 0.84)
# The load goes on until the harness interrupts it, because its check must wait for the last deadline.
TAIL_S = 86_400


class Plan:
    def __init__(self, run: Run) -> None:
        self.seconds = seconds = run.seconds(3600)
        require(seconds >= SECONDS_MIN, f"BENCH_SECONDS takes a number from {SECONDS_MIN}")
        self.interval_s = run.count("BENCH_INTERVAL_SECONDS", self.share(30))
        self.kill_s = run.count("BENCH_KILL_SECONDS", self.share(6))
        self.down_s = min(seconds / 360, self.kill_s / 4)
        self.grace_s, self.ttl_s = self.share(60), self.share(60)
        self.bursts = [range(start := round(seconds * at), start + self.share(240)) for at in BURSTS_AT]
        # Writing these rows is load on top of half the top rate.
        self.expiring = run.count("BENCH_EXPIRING_PERCENT", 25) / 100
        # A shorter run must have the hour's load per second, so these times shrink only below ten minutes.
        self.warm_up_s = run.count("BENCH_WARM_UP", min(20, self.share(30)))
        self.top_s = TOP_WARM_UPS * self.warm_up_s
        self.refresh_s = run.count("BENCH_REFRESH_SECONDS", min(10, self.share(60)))

    def share(self, parts: int) -> int:
        return max(1, round(self.seconds / parts))

    def quarter(self, number: int) -> range:
        return range(self.seconds * (number - 1) // 4, self.seconds * number // 4)

    def steps(self, rate: int, burst_rate: int) -> list[Step]:
        found: list[Step] = []
        at = 0
        for burst in self.bursts:
            found += [(rate, burst.start - at), (burst_rate, len(burst))]
            at = burst.stop
        return [*found, (rate, self.seconds - at + TAIL_S)]
