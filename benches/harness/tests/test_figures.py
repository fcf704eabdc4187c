"""The set of `make bench`, and the command that records it."""

import inspect
import io
import os
import signal
import sys
import tempfile
import unittest
from contextlib import redirect_stderr
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from harness import cli, figures, pages, results
from harness.benchmarks import (
    BENCHMARKS,
    growth,
    meter,
    old_table,
    overload,
    redis_pipelines,
    tpch,
)
from harness.process import Failed, Skipped
from harness.results import Series
from harness.run import Run


def run_of(name: str) -> Run:
    return Run({}, figures.environment(name, {}))


class SetTest(unittest.TestCase):
    def test_it_has_the_benchmarks_of_the_readme_and_fits_its_limit(self) -> None:
        self.assertLessEqual({*pages.IN_README, "zone-latency"}, set(figures.SET))
        self.assertLessEqual(figures.MINUTES, figures.LIMIT_MINUTES)

    def test_the_members_know_their_variables_and_parts(self) -> None:
        for name, member in figures.SET.items():
            source = inspect.getsource(sys.modules[BENCHMARKS[name].measure.__module__])
            # `Run.alternate` reads the rounds.
            for variable in member.variables.keys() - {"BENCH_ROUNDS"}:
                self.assertTrue(f'"{variable}"' in source, f"{name} does not read {variable}")
        parts = {"meter": meter.PARTS, "tpch": tpch.PARTS, "growth": growth.PARTS, "redis-pipelines": (*redis_pipelines.LOADS,)}
        for name, known in (parts | {"old-table": old_table.PARTS}).items():
            run_of(name).choices("BENCH_PARTS", known)

    def test_overload_has_two_bursts(self) -> None:
        names = [variant.name for variant in overload.variants(run_of("overload"), Path("isotherm"))]
        self.assertEqual(names, ["events × 2, grpc: quotas", "events × 10, grpc: quotas"])


class CommandTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder, self.printed = Path(folder.name), io.StringIO()
        self.errors: dict[str, Exception] = {}

    def stand_in(self, name: str) -> SimpleNamespace:
        def measure(run: Run) -> None:
            if name in self.errors:
                raise self.errors[name]
            run.text("BENCH_PARTS", "all")
            run.series.append(Series("puts", rounds=[{"operations/s": 1}]))

        return SimpleNamespace(measure=measure)

    def call(self, *args: str, **variables: str) -> None:
        env = {"BIN": "/bin/true", "BENCH_RESULTS": str(self.folder), "BENCH_TOOLS": str(self.folder)} | variables
        with (
            patch.dict(os.environ, env, clear=True),
            patch.dict(BENCHMARKS, {name: self.stand_in(name) for name in BENCHMARKS}),
            patch.object(sys, "argv", ["run", *args]),
            patch.object(signal, "signal"),
            redirect_stderr(self.printed),
        ):
            cli.main()

    def commands(self) -> dict[str, str]:
        return {path.stem: results.read(path).command for path in self.folder.glob("*.json")}

    def test_each_member_gets_and_records_only_its_own_variables(self) -> None:
        self.call("--figures", "soak", BENCH_PARTS="")
        commands = self.commands()
        self.assertEqual(set(commands), {*figures.SET, "soak"})
        self.assertEqual(commands["overload"], "BENCH_PARTS=burst benches/run overload")
        self.assertEqual((commands["ranges"], commands["soak"]), ("benches/run ranges", "benches/run soak"))

    def test_a_variable_of_the_caller_wins(self) -> None:
        self.call("--figures", BENCH_PARTS="mine")
        self.assertEqual(self.commands()["overload"], "BENCH_PARTS=mine benches/run overload")

    def test_other_commands_keep_the_defaults(self) -> None:
        self.call("--readme", "overload")
        self.assertEqual(self.commands(), {name: f"benches/run {name}" for name in [*pages.IN_README, "overload"]})

    def test_it_goes_on_after_failures_prints_the_times_and_fails_at_the_end(self) -> None:
        self.errors = {"meter": Failed("wrong total"), "tpch": KeyError("rows"), "overload": Skipped("not root")}
        with self.assertRaises(SystemExit) as ended:
            self.call("--figures")
        self.assertEqual(ended.exception.code, "failed: meter tpch")
        self.assertEqual(self.commands().keys(), figures.SET.keys() - self.errors.keys())
        for line in ("meter .* FAILED", "overload .* SKIPPED", r"ranges +\d+\.\d min  recorded", "total .* min", "KeyError.*"):
            self.assertRegex(self.printed.getvalue(), f"(?m)^{line}$")
