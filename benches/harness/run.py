"""One run of a benchmark: its parameters, its clusters, and rounds in which the variants take turns."""

import itertools
import math
import shlex
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness.cluster import Cluster
from harness.process import FAILURES, Failed, require
from harness.results import BASELINE, CURRENT, Figures, Series

PORTS_EACH = 40
IDLE_CORES, IDLE_WINDOW_S = 0.2, 0.2


@dataclass
class Variant:
    """A row of a table. `measure` runs one round; the ratio is to the variant `reference`."""

    name: str
    measure: Callable[[], Figures]
    reference: str = ""


class Run:
    """The state of one benchmark. Resources in `stack` last until it ends."""

    def __init__(self, binaries: dict[str, Path], env: Mapping[str, str]) -> None:
        self.binaries, self.env = binaries, env
        self.stack = ExitStack()
        self.parameters: dict[str, str] = {}
        self.notes: list[str] = []
        self.series: list[Series] = []
        self.clusters: list[Cluster] = []
        self.ports: set[int] = set()
        self.keeps_going = False
        self.failures: list[str] = []

    def text(self, name: str, default: str) -> str:
        """A parameter from the environment, which is recorded in the result."""
        self.parameters[name] = self.env.get(name) or default
        return self.parameters[name]

    def counts(self, name: str, default: str) -> list[int]:
        words = self.text(name, default).split()
        valid = words and all(word.isdecimal() and int(word) > 0 for word in words)
        require(valid, f"{name} takes whole numbers from 1, such as {default}")
        return list(dict.fromkeys(map(int, words)))

    def count(self, name: str, default: int) -> int:
        first, *more = self.counts(name, str(default))
        require(not more, f"{name} takes one number, such as {default}")
        return first

    def amount(self, name: str, default: float) -> float:
        try:
            value = float(self.text(name, str(default)))
        except ValueError:
            value = 0
        require(0 < value < math.inf, f"{name} takes a number above 0, such as {default}")
        return value

    def choices(self, name: str, known: Sequence[str], default: str = "") -> list[str]:
        words = self.text(name, default or ",".join(known)).replace(",", " ").split()
        require(words and set(words) <= set(known), f"{name} takes some of {','.join(known)}")
        return [word for word in known if word in words]

    def seconds(self, default: int = 3) -> int:
        return self.count("BENCH_SECONDS", default)

    def command(self, benchmark: str) -> str:
        """The command of this run. Binaries are identified by their commits, not by paths."""
        given = [
            f"{name}={shlex.quote(value)}" for name, value in sorted(self.parameters.items()) if self.env.get(name)
        ]
        baseline = ["BASELINE=older-isotherm"] if BASELINE in self.binaries else []
        return " ".join([*baseline, *given, "benches/run", benchmark])

    def note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)
            print(text, file=sys.stderr)

    def tool(self, name: str) -> Path:
        """A program of this folder's crate."""
        return Path(self.env.get("BENCH_TOOLS") or self.binaries[CURRENT].parent) / name

    def required_tool(self, name: str) -> Path:
        require(self.tool(name).exists(), f"{self.tool(name)} is missing: `make bench` builds it")
        return self.tool(name)

    def folder(self) -> Path:
        return Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="isotherm-bench.")))

    @contextmanager
    def port(self) -> Iterator[int]:
        """The first of some ports that nothing else in this run uses."""
        port = next(n for n in itertools.count(self.count("BENCH_PORT", 27_000), PORTS_EACH) if n not in self.ports)
        self.ports.add(port)
        try:
            yield port
        finally:
            self.ports.remove(port)

    @contextmanager
    def new_cluster(
        self,
        binary: Path,
        *flags: object,
        ranges: int | None = 8,
        sync_delay_ms: int = 0,
        env: Mapping[str, str] | None = None,
    ) -> Iterator[Cluster]:
        """A cluster for one round: three nodes and three meta members, with the scheduler off.

        With `ranges=None` it has the default ranges and its scheduler is on. `--ranges 8` would not do for that,
        because the scheduler keeps the boundaries that an operator has asked for.
        """
        members = self.count("BENCH_META_NODES", 3)
        with self.port() as port, tempfile.TemporaryDirectory(prefix="isotherm-bench.") as folder:
            cluster = Cluster(binary, Path(folder), port, members, ["--ranges", ranges, *flags] if ranges else flags)
            cluster.generator = self.binaries[CURRENT]
            cluster.env.update(env or {})
            if sync_delay_ms:
                cluster.env["ISOTHERM_LOG_SYNC_DELAY"] = f"{sync_delay_ms}ms"
            self.clusters.append(cluster)
            try:
                cluster.up()
                if ranges:
                    cluster.schedule(False)
                yield cluster
            finally:
                self.clusters.remove(cluster)
                cluster.down()
            with self.surviving("the logs"):
                cluster.check_logs()

    def cluster(
        self,
        binary: Path,
        *flags: object,
        ranges: int | None = 8,
        sync_delay_ms: int = 0,
        env: Mapping[str, str] | None = None,
    ) -> Cluster:
        """Like `new_cluster`, but the cluster lasts for all rounds."""
        return self.stack.enter_context(self.new_cluster(binary, *flags, ranges=ranges, sync_delay_ms=sync_delay_ms, env=env))

    def start_scheduler(self, cluster: Cluster, load: Callable[[int], object], default_s: int = 0) -> None:
        """Switches the scheduler on, and gives it `BENCH_WARM_UP` seconds of a load. With 0 it stays off."""
        text = self.text("BENCH_WARM_UP", str(default_s))
        require(text.isdecimal(), "BENCH_WARM_UP takes a whole number from 0, such as 60")
        if seconds := int(text):
            cluster.schedule(True)
            load(seconds)
            self.note(f"The scheduler was on, and had {seconds} s of load before the first turn.")

    def wait_for_idle(self, limit_s: int = 5) -> None:
        """Waits for the compactions of one load, which would slow down the next."""
        deadline = time.monotonic() + limit_s
        while self.clusters:
            before = [cluster.cpu_seconds() for cluster in self.clusters]
            time.sleep(IDLE_WINDOW_S)
            used = max(cluster.cpu_seconds() - old for cluster, old in zip(self.clusters, before, strict=True))
            if used < IDLE_CORES * IDLE_WINDOW_S:
                return
            if time.monotonic() > deadline:
                self.note("Some rounds began while nodes were still busy with earlier work.")
                return

    def alternate(self, variants: "Variants", rounds: int = 5) -> None:
        """Measures each variant with each binary once per round."""
        rounds = self.count("BENCH_ROUNDS", rounds)
        self.take_turns({build: variants(self, binary) for build, binary in self.binaries.items()}, rounds)

    def take_turns(self, by_build: Mapping[str, Iterable[Variant]], rounds: int) -> None:
        """A variant that fails has no further turns, and no figures."""
        by_name: dict[str, list[tuple[Variant, Series]]] = {}
        for build, variants in by_build.items():
            for variant in variants:
                by_name.setdefault(variant.name, []).append((variant, Series(variant.name, build, variant.reference)))
        turns = list(itertools.chain(*by_name.values()))
        self.wait_for_idle(30)
        for number in range(1, rounds + 1):
            # Every other round is reversed, so that a drift of the machine favours no variant.
            for variant, series in turns if number % 2 else turns[::-1]:
                turn = f"round {number}, {variant.name} ({series.build})"
                with self.surviving(turn):
                    self.wait_for_idle()
                    series.rounds.append({name: round(value, 4) for name, value in variant.measure().items()})
                    print(f"{turn}: {series.values()[-1]:,.1f}", file=sys.stderr)
            turns = [(variant, series) for variant, series in turns if len(series.rounds) == number]
        self.series += [series for _, series in turns]

    @contextmanager
    def surviving(self, what: str) -> Iterator[None]:
        """Names a failure. With `keeps_going` it fails the run only at its end, so a long setup is not wasted."""
        try:
            yield
        except FAILURES as error:
            if not self.keeps_going:
                raise Failed(f"{what}: {error}") from error
            self.failures.append(f"{what}: {error}")
            print(f"FAILED: {self.failures[-1]}", file=sys.stderr)


Variants = Callable[[Run, Path], Iterable[Variant]]
