"""The command line."""

import argparse
import os
import shutil
import signal
import sys
import time
import traceback
from collections.abc import Mapping
from pathlib import Path

from harness import figures, origin, pages, results
from harness.benchmarks import BENCHMARKS, DESCRIPTIONS
from harness.process import FAILURES, ROOT, Failed, Skipped, output, require
from harness.results import BASELINE, CURRENT, Result
from harness.run import Run

PUBLISHED = ROOT / "benches/results"
VARIABLES = {CURRENT: "BIN", BASELINE: "BASELINE"}
RECORDED, SKIPPED, FAILED = "recorded", "SKIPPED", "FAILED"


def find_binaries() -> dict[str, Path]:
    names = {
        CURRENT: os.environ.get("BIN")
        or output("make", "-s", "--no-print-directory", "-C", ROOT, "dist-binary").strip()
    }
    if os.environ.get("BASELINE"):
        names[BASELINE] = os.environ["BASELINE"]
    for build, name in names.items():
        require(shutil.which(name), f"{VARIABLES[build]}: {name} is not a program; `make dist` builds one")
    return {build: Path(str(shutil.which(name))).absolute() for build, name in names.items()}


def measure(name: str, binaries: dict[str, Path], builds: dict[str, dict[str, str]], env: Mapping[str, str]) -> Result:
    run = Run(binaries, env)
    machine = origin.machine(run.tool("disk-sync"))
    with run.stack:
        BENCHMARKS[name].measure(run)
    if run.failures:
        print(pages.so_far(run.series), flush=True)
        raise Failed("; ".join(run.failures))
    date = time.strftime("%Y-%m-%d", time.gmtime())
    return Result(name, date, run.command(name), run.parameters, builds, machine, run.notes, run.series)


def summary(outcomes: list[tuple[str, float, str]]) -> str:
    """A table of the name, the duration and the outcome of each benchmark."""
    total = ("total", sum(seconds for _, seconds, _ in outcomes), "")
    return "\n".join(f"{name:18}{seconds / 60:5.1f} min  {outcome}".rstrip() for name, seconds, outcome in [*outcomes, total])


def run_all(names: list[str], is_set: bool = False) -> None:
    """Goes on after a failed benchmark, whose earlier result stays. With `is_set`, members get the variables of the set."""
    folder, binaries = Path(os.environ.get("BENCH_RESULTS") or PUBLISHED).resolve(), find_binaries()
    builds = {build: origin.build(binary, VARIABLES[build], os.environ) for build, binary in binaries.items()}
    require(
        folder != PUBLISHED or origin.UNKNOWN not in builds[CURRENT].values(),
        "BIN is not from `make dist`: describe it with BIN_COMMIT and BIN_BUILT, or write elsewhere with BENCH_RESULTS=DIR",
    )
    folder.mkdir(parents=True, exist_ok=True)
    outcomes: list[tuple[str, float, str]] = []
    for name in names:
        started, outcome = time.monotonic(), FAILED
        try:
            result = measure(name, binaries, builds, figures.environment(name, os.environ) if is_set else os.environ)
            results.write(result, folder)
            print(pages.section(result, DESCRIPTIONS[name]) + "\n", flush=True)
            if folder == PUBLISHED:
                pages.update(ROOT, DESCRIPTIONS)
            outcome = RECORDED
        except Skipped as why:
            outcome = SKIPPED
            print(f"SKIPPED: {name}: {why}", file=sys.stderr)
        except FAILURES as error:
            print(f"FAILED: {name}: {error}", file=sys.stderr)
        except Exception:  # noqa: BLE001
            # A mistake in one benchmark must not cost the results of the others.
            print(f"FAILED: {name}: {traceback.format_exc()}", file=sys.stderr)
        seconds = time.monotonic() - started
        outcomes.append((name, seconds, outcome))
        print(f"{name} took {seconds:.0f} s", file=sys.stderr)
    if len(outcomes) > 1:
        print(summary(outcomes), file=sys.stderr)
    failed = [name for name, _, outcome in outcomes if outcome == FAILED]
    require(not failed, f"failed: {' '.join(failed)}")


def main() -> None:
    listing = "\n".join(f"  {name:18}{text.splitlines()[0]}" for name, text in DESCRIPTIONS.items())
    parser = argparse.ArgumentParser(
        prog="benches/run",
        description="Runs benchmarks of the binary BIN. benches/README.md lists the variables.",
        epilog=f"benchmarks:\n{listing}\n\n{figures.listing()}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("names", nargs="*", metavar="BENCHMARK")
    parser.add_argument("--figures", action="store_true", help="run the set of benchmarks for choosing and sizing")
    parser.add_argument("--readme", action="store_true", help="run all benchmarks whose figures the README shows")
    parser.add_argument("--pages", action="store_true", help="generate RESULTS.md and the tables of other pages")
    parser.add_argument("--check", action="store_true", help="fail if those pages are out of date")
    args = parser.parse_args()
    if args.readme:
        args.names = list(dict.fromkeys([*pages.IN_README, *args.names]))
    if args.figures:
        args.names = list(dict.fromkeys([*figures.SET, *args.names]))
    if bool(args.names) == (args.pages or args.check) or not set(args.names) <= set(BENCHMARKS):
        parser.error(f"give --figures, --readme, --pages, --check, or some of: {' '.join(BENCHMARKS)}")
    # By default these signals end Python without leaving the `with` blocks, and the clusters would keep running.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    try:
        if args.names:
            run_all(args.names, args.figures)
        else:
            pages.update(ROOT, DESCRIPTIONS, args.check)
    except FAILURES as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)
