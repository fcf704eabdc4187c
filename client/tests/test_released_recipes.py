"""The recipes of the last release, as its manual had them, print with this package and cluster what that manual shows."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.cluster import Cluster
from harness.process import ROOT
from harness.temporary import temporary_cluster
from installed import EXCERPT, output, python

PAGE, EXAMPLE = "docs/book/programming/recipes.md", "client/examples/metering"
# What the first invoice leaves out: an adjustment, the reports, and the end of a month's events.
REST = """
import sys
from datetime import UTC, datetime
from decimal import Decimal
from isotherm_client import Client
from billing import adjust, expire_events
from layout import Event
from recording import record
from reports import chart, differences, invoices

db = Client(sys.argv[1])
assert adjust(db, "acme", "2026-04", "a1", Decimal(1)) and differences(db, "acme", "2026-03") == []
assert invoices(db, "acme") == [("2026-03", 6)] and chart(db, "acme", "2026-03", "search")[-1][2] == 150
expire_events(db, "acme", "2026-03")
print(record(db, Event("acme", "e1", "search", 60, datetime(2026, 3, 10, 9, tzinfo=UTC))).state)
"""


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder, commit = tmp_path_factory.mktemp("released"), output(ROOT / "scripts/released.sh", "--commit").strip()
    archive = subprocess.run(["git", "archive", commit, PAGE, EXAMPLE], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this clone lacks the released commit {commit}")
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    return folder


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with temporary_cluster("--nodes", 1, "--ranges", 1) as cluster:
        yield cluster


def run(cluster: Cluster, folder: Path, *arguments: str) -> str:
    interpreter, env = python("newest")
    return str(output(interpreter, *arguments, cluster.nodes()[0]["address"], cwd=folder, env=env))


def test_metering_by_keys_bills_as_before(released: Path, cluster: Cluster) -> None:
    output(released / EXAMPLE / "tables.sh", env={**cluster.env, "BIN": str(cluster.binary)})
    shown = re.findall(r"first_invoice\.py.*?```text\n(.*?)```", (released / PAGE).read_text(), re.DOTALL)[0]
    assert run(cluster, released / EXAMPLE, "first_invoice.py") == shown
    assert run(cluster, released / EXAMPLE, "-c", REST) == "expired\n"


def test_other_programs_print_as_before(released: Path, cluster: Cluster) -> None:
    blocks = re.findall(r"^```(\w+)\n(.*?)^```$", (released / PAGE).read_text(), re.MULTILINE | re.DOTALL)
    programs = [at for at, (kind, source) in enumerate(blocks) if kind == "python" and not EXCERPT.match(source)]
    assert len(programs) == 5
    # The upgrade step of the changelog for a table that can be empty, which the live dashboard has.
    cluster.declare("sales", "sales/{id}", "region:text", "price:numeric", "qty:bigint")
    for at in programs:
        assert run(cluster, released, "-c", blocks[at][1]) == blocks[at + 1][1]
