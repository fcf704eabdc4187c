"""From the JSON files to the pages."""

import tempfile
import unittest
from dataclasses import replace
from pathlib import Path

from harness import cli, pages, results
from harness.benchmarks import DESCRIPTIONS, compare
from harness.figures import SET
from harness.process import Failed
from harness.results import CURRENT, Result, Series


def puts(system: str, *rates: float) -> Series:
    rounds = [{"ops_per_s": rate, "p50_us": 1, "p99_us": 2, "ops_per_server_cpu_s": 4} for rate in rates]
    return compare.series({"system": system, "workload": "put", "clients": 1, "rounds": rounds})


class PagesTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = Path(folder.name)
        self.results, self.readme = self.root / "benches/results", self.root / "README.md"
        self.results.mkdir(parents=True)
        self.readme.write_text(f"before\n{pages.BEGIN}old\n{pages.END}\nafter\n")
        self.method = self.root / "benches/README.md"
        self.method.write_text(pages.BEGIN + pages.END)
        self.production = self.root / pages.PRODUCTION
        self.production.parent.mkdir(parents=True)
        self.production.write_text(pages.BEGIN + pages.END)
        self.sizing = self.root / pages.SIZING
        self.sizing.write_text(pages.BEGIN + pages.END)
        series = [puts("Isotherm", 100, 900, 200), puts("baseline", 50, 450, 100), puts("etcd", 400, 1000, 250)]
        builds = {CURRENT: {"commit": "abc", "built": "dist"}}
        machine = {"cpu": "a CPU", "cores": "2", "memory_gib": "8"}
        self.result = Result("compare", "2000-01-01", "benches/run compare", {}, builds, machine, [], series)
        rates = {"default cluster": (300, 1), "8 kept ranges, unary": (80, 8), "etcd": (100, 1)}
        series = [
            Series(f"64 clients: {name}", rounds=[{"operations/s": rate, "ranges afterwards": ranges}])
            for name, (rate, ranges) in rates.items()
        ]
        self.headline = replace(self.result, benchmark="merging", series=series)
        results.write(self.result, self.results)
        results.write(self.headline, self.results)
        pages.update(self.root, DESCRIPTIONS)
        self.page = (self.root / "benches/RESULTS.md").read_text()

    def test_a_table_has_medians_spreads_and_ratios_within_rounds(self) -> None:
        self.assertIn("| put, 1 client: Isotherm | 200 (100–900) | 0.80 (0.25–0.90) × etcd | 0.001 |", self.page)

    def test_older_code_and_other_builds_have_a_warning(self) -> None:
        self.assertIn("## compare\n\n> **The measured code is older than release 3.** **The [build]", self.page)
        self.assertIn("older than release 3.", self.readme.read_text())
        new = replace(self.result, date="2999-01-01")
        self.assertRegex(pages.with_warnings(new, "text"), r'^> \*\*The \[build\].* but "dist"\.\n\ntext$')
        self.assertNotIn("older", pages.headlines({"merging": replace(self.headline, date=new.date)}))
        shipped = replace(new, builds={CURRENT: {"commit": "abc", "built": pages.SHIPPED}})
        self.assertEqual(pages.with_warnings(shipped, "text"), "text")
        self.assertEqual(pages.next_release(replace(shipped, date=pages.RELEASE_DATES[4])), 4)

    def test_a_minor_figure_is_in_the_output_of_a_run_but_not_on_the_page(self) -> None:
        result = replace(self.result, benchmark="meter", series=[Series("one", rounds=[{"events/s": 1, "TCP packets": 2}])])
        self.assertIn("| one | 1 | 2 |\n", pages.section(result, ""))
        self.assertIn("| one | 1 |\n", pages.page(DESCRIPTIONS, {"meter": result}))

    def test_the_manual_has_a_row_for_each_request_between_zones(self) -> None:
        rounds = [{"mean, round trips": mean, "p99, ms": 40 * mean} for mean in (3.0, 9.0, 4.0)]
        series = [Series("20 ms, a total: alone", rounds=rounds), Series("20 ms, a total: at 9 events/s", rounds=rounds[:1])]
        results.write(replace(self.result, benchmark="zone-latency", series=series), self.results)
        pages.update(self.root, DESCRIPTIONS)
        self.assertIn("| a total | 20 ms | 4 (p99 160 ms) | 3 (p99 120 ms) |", self.production.read_text())

    def test_the_needs_of_a_service_follow_from_the_costs_of_an_event(self) -> None:
        each = {"CPU of all nodes, µs": 400.0, "disk of a node, bytes": 100, "base of the backup, bytes": 40}
        series = [
            Series("per event", rounds=[each | {"changes in the backup, bytes": 50}]),
            Series("a new node", rounds=[{"replaced, s": 20}]),
            Series("restore", rounds=[{"restored, s": 100, "rows": 10_000_000}]),
        ]
        results.write(replace(self.result, benchmark="soak", series=series), self.results)
        pages.update(self.root, DESCRIPTIONS)
        self.assertIn("| time to copy it to a new node | 2 µs |", self.sizing.read_text())
        self.assertIn("| 10 | 12 | 310 million | 31 GB | 12 GB | 43 MB | 10 min | 52 min |", self.sizing.read_text())
        self.assertIn("| 100 | 3 | 780 million | 78 GB | 31 GB | 430 MB | 26 min | 2.2 h |", self.sizing.read_text())
        # A run whose restore has failed gives no table.
        self.assertNotIn("|", pages.event_costs({"soak": replace(self.result, benchmark="soak", series=series[:2])}))

    def test_each_quantity_has_its_own_table(self) -> None:
        quantities = {"put": "operations/s", "restart": "ready, s", "get": "operations/s"}
        self.result.series = [Series(name, rounds=[{quantity: 1}]) for name, quantity in quantities.items()]
        text = pages.section(self.result, "")
        self.assertIn("\n\n| variant | operations/s |\n|---|---|\n| put | 1 |\n| get | 1 |\n\n", text)
        self.assertIn("\n\n| variant | ready, s |\n|---|---|\n| restart | 1 |\n\n", text)

    def test_a_baseline_is_in_the_output_of_a_run_but_not_on_the_page(self) -> None:
        printed = pages.section(self.result, "")
        self.assertIn("× etcd | 2 |", printed)
        self.assertIn("Isotherm (baseline)", printed)
        self.assertNotIn("baseline", self.page)

    def test_a_benchmark_without_a_result_has_only_its_command(self) -> None:
        self.assertIn("`benches/run syncs`", self.method.read_text())
        self.assertNotIn("`benches/run compare`", self.method.read_text())
        self.assertNotIn("## syncs", self.page)

    def test_another_run_stands_apart_with_its_own_base_and_build(self) -> None:
        rates = {"spread": 30, "PostgreSQL": 60}
        series = [Series(f"1 client: {name}", rounds=[{"events/s": rate}]) for name, rate in rates.items()]
        builds = {CURRENT: {"commit": "def", "built": "release"}}
        results.write(replace(self.result, benchmark="meter", builds=builds, series=series), self.results)
        pages.update(self.root, DESCRIPTIONS)
        text = self.readme.read_text()
        self.assertIn("* `merging`: commit abc (dist)", text)
        self.assertIn("* `meter`: commit def (release)", text)
        self.assertIn("| **0.50×** with one client, across two ranges (30/s, one round) |", text)
        self.assertIn("| **0.80×** by single gRPC calls, in 8 ranges (80/s, one round) |", text)

    def test_other_builds_are_left_out_once_the_whole_set_is_of_one(self) -> None:
        other = replace(self.result, builds={CURRENT: {"commit": "def", "built": "dist"}})
        whole = dict.fromkeys([*SET, "cpu"], self.result) | {"tls": other, "soak": other}
        self.assertEqual(whole.keys() - pages.current(whole).keys(), {"tls"})
        for unfinished in (whole | {"meter": other}, {name: whole[name] for name in whole.keys() - {"meter"}}, {"tls": other}):
            self.assertEqual(pages.current(unfinished), unfinished)

    def test_results_share_an_origin_only_if_build_and_machine_are_equal(self) -> None:
        same = replace(self.result, benchmark="merging")
        self.assertEqual(
            pages.origins([self.result, same]), "All figures are from commit abc (dist) on 2 cores (a CPU), 8 GiB."
        )
        elsewhere = replace(same, machine=same.machine | {"cpu": "another"})
        self.assertIn("* `merging`: commit abc (dist) on 2 cores (another)", pages.origins([self.result, elsewhere]))

    def test_every_headline_has_its_variants_in_the_recorded_results(self) -> None:
        recorded = {path.stem: results.read(path) for path in cli.PUBLISHED.glob("*.json")}
        self.assertNotIn("not measured", pages.headlines(recorded))

    def test_both_cases_of_a_headline_keep_its_base(self) -> None:
        for _, _, base, good, bad in pages.HEADLINES:
            for *_, reference in (good, bad):
                self.assertIn(f": {base}", reference)

    def test_a_median_of_several_rounds_has_no_remark(self) -> None:
        rates = {"one-range": (200, 900, 300), "PostgreSQL": (100, 100, 100)}
        series = [Series(f"256 clients: {name}", rounds=[{"events/s": n} for n in own]) for name, own in rates.items()]
        text = pages.headlines({"meter": replace(self.result, benchmark="meter", series=series)})
        self.assertIn("**3×** with 256 clients, in one range (300/s) |", text)

    def test_the_comparison_shows_ranges_only_for_a_system_that_reports_them(self) -> None:
        measured = {"ops_per_s": 10, "p50_us": 1, "p99_us": 2, "ops_per_server_cpu_s": 4}
        self.result.series = [
            compare.series({"system": name, "workload": "put", "clients": 1, "rounds": [measured | {"ranges": ranges}]})
            for name, ranges in (("Isotherm", 8), ("etcd", None))
        ]
        shown = [pages.row(self.result, series).get("ranges afterwards") for series in self.result.series]
        self.assertEqual(shown, ["8", None])

    def test_a_longer_time_is_a_lower_speed(self) -> None:
        times = {"repeated": 20, "DuckDB": 2}
        series = [Series(f"query 1: {name}", rounds=[{"time, ms": time}]) for name, time in times.items()]
        text = pages.headlines({"tpch": replace(self.result, benchmark="tpch", series=series)})
        self.assertIn("| DuckDB | **0.10×** from cached columns (20 ms, one round) |", text)

    def test_the_readme_shows_a_loss_and_keeps_its_other_text(self) -> None:
        text = self.readme.read_text()
        self.assertIn("| **3×** batched from Rust, in one range (300/s, one round) | **0.80×** by single gRPC calls", text)
        self.assertTrue(text.startswith(f"before\n{pages.BEGIN}") and text.endswith(f"{pages.END}\nafter\n"))

    def test_the_readme_says_that_a_bad_case_is_missing(self) -> None:
        self.headline.series = [series for series in self.headline.series if "unary" not in series.variant]
        self.assertIn("(300/s, one round) | not measured: ", pages.headlines({"merging": self.headline}))

    def test_the_check_finds_an_edited_figure_and_writes_nothing(self) -> None:
        pages.update(self.root, DESCRIPTIONS, check=True)
        for path in (self.readme, self.root / "benches/RESULTS.md"):
            path.write_text(path.read_text().replace("0.80", "1.80"))
            self.assertRaisesRegex(Failed, path.name, pages.update, self.root, DESCRIPTIONS, check=True)
            self.assertIn("1.80", path.read_text())

    def test_a_readme_without_both_markers_is_left_alone(self) -> None:
        self.readme.write_text(f"{pages.BEGIN}text")
        self.assertRaisesRegex(Failed, "needs the lines", pages.update, self.root, DESCRIPTIONS)
        self.assertEqual(self.readme.read_text(), f"{pages.BEGIN}text")

    def test_only_whole_files_of_this_format_are_read(self) -> None:
        path = self.results / "compare.json"
        self.assertEqual(results.read(path), self.result)
        text = path.read_text()
        for bad in (text.replace('"format": 1', '"format": 2'), text[:-9], "[]", "1", '{"format": 1}'):
            path.write_text(bad)
            self.assertRaisesRegex(Failed, "run the benchmark again", results.read, path)
