"""Rounds, parameters, and what fails a run."""

import tempfile
import unittest
from decimal import Decimal
from functools import partial
from pathlib import Path
from unittest.mock import patch

from harness import loads, origin, rows
from harness.cluster import Cluster
from harness.process import ROOT, Failed, output
from harness.results import BASELINE, CURRENT, Figures
from harness.run import Run, Variant


class RunTest(unittest.TestCase):
    def test_variants_and_binaries_take_turns_in_five_rounds(self) -> None:
        run, order = Run({CURRENT: Path("new"), BASELINE: Path("old")}, {}), []

        def turn(name: str) -> Figures:
            order.append(name)
            return {"turn": len(order)}

        run.alternate(lambda _, binary: [Variant(name, partial(turn, f"{name} {binary}")) for name in "ab"])
        self.assertEqual(order[:8], ["a new", "a old", "b new", "b old", "b old", "b new", "a old", "a new"])
        self.assertEqual(run.series[0].values(), [1, 8, 9, 16, 17])

    def test_a_run_that_keeps_going_drops_only_the_variant_that_fails(self) -> None:
        def wrong() -> Figures:
            raise Failed("wrong total")

        run, variants = Run({}, {}), {CURRENT: [Variant("a", wrong), Variant("b", lambda: {"turn": 1})]}
        self.assertRaisesRegex(Failed, "round 1, a", run.take_turns, variants, 2)
        run.keeps_going = True
        run.take_turns(variants, 2)
        self.assertEqual([(series.variant, series.values()) for series in run.series], [("b", [1, 1])])
        self.assertEqual(run.failures, ["round 1, a (current): wrong total"])

    def test_a_panic_in_a_rotated_log_fails_the_run_when_its_cluster_ends(self) -> None:
        def use_cluster(rotated: str) -> None:
            with Run({CURRENT: Path("isotherm")}, {}).new_cluster(Path("isotherm"), ranges=None) as cluster:
                (cluster.dir / "cluster").mkdir()
                (cluster.dir / "cluster/node-1.log").write_text("INFO node started")
                (cluster.dir / "cluster/node-1.log.1").write_text(rotated)

        with patch.object(Cluster, "up"), patch.object(Cluster, "down"):
            use_cluster("INFO node stopped")
            self.assertRaisesRegex(Failed, "a panic in node-1.log.1", use_cluster, "thread 'pacer' panicked at read.rs:1:1:")

    def test_the_command_has_the_given_parameters_and_the_result_all(self) -> None:
        run = Run({}, {"BENCH_SIZES": "20 10", "BENCH_UNUSED": "1"})
        self.assertEqual((rows.sizes(run), run.seconds()), ([10, 20], 3))
        self.assertEqual(run.command("totals"), "BENCH_SIZES='20 10' benches/run totals")
        self.assertEqual(run.parameters, {"BENCH_SIZES": "20 10", "BENCH_SECONDS": "3"})

    def test_a_bad_parameter_is_named(self) -> None:
        for text in ("0", "-1", "x", "1 2", " ", "nan"):
            run = Run({}, {"N": text})
            self.assertRaisesRegex(Failed, "N takes", run.count, "N", 1)
            self.assertRaisesRegex(Failed, "N takes", run.amount, "N", 1)

    def test_a_failed_request_or_a_missing_key_fails_a_load(self) -> None:
        good = {"ops": 9, "errors": 0, "errors_by_kind": {}, "misses": 0}
        busy = good | {"errors": 1, "errors_by_kind": {"Busy": 1}}
        self.assertEqual(loads.checked(good), good)
        for bad in (busy, good | {"misses": 1}, good | {"ops": 0}):
            self.assertRaises(Failed, loads.checked, bad)

    def test_only_the_exact_total_of_the_rows_passes(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            data = rows.generate(Path(folder), 500)
            total = sum(Decimal(line.split("\t")[1]) for line in data.path.read_text().splitlines())
        data.check(500, total)
        self.assertRaises(Failed, data.check, 499, total)
        self.assertRaises(Failed, data.check, 500, total + Decimal("0.01"))

    def test_the_record_of_a_build_holds_only_for_that_binary(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            binary = Path(folder, "isotherm")
            binary.write_text("first")
            output(ROOT / "scripts/record-build.sh", binary, "dist")
            self.assertEqual(origin.build(binary, "BIN", {})["built"], "dist")
            binary.write_text("second")
            found = origin.build(binary, "BIN", {"BIN_COMMIT": "abc"})
        self.assertEqual((found["commit"], found["built"]), ("abc", origin.UNKNOWN))
