#!/usr/bin/env python3
"""Fails if a snapshot of the public surface has lost a line since the release, and the changelog does not name that break.

The tests compare the snapshots with the product, and this compares them with those of the released commit. The file breaks.txt
ties each removal to its place in the changelog.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

SNAPSHOTS = Path("crates/testing/compat/snapshots")
BREAKS = Path("crates/testing/compat/breaks.txt")


@dataclass(frozen=True)
class Break:
    snapshot: str
    lines: re.Pattern[str]
    words: str


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], text=True)


def breaks() -> Iterator[Break]:
    for row in BREAKS.read_text().splitlines():
        if row and not row.startswith("#"):
            snapshot, expression, words = re.split(r"\s{2,}", row, maxsplit=2)
            yield Break(snapshot, re.compile(expression), words)


def removed_lines(release: str) -> Iterator[tuple[str, str]]:
    """Each with the name of its snapshot. The tests of stored records compare bytes, so their lines may be reworded."""
    for path in map(Path, git("ls-tree", "--name-only", release, f"{SNAPSHOTS}/").splitlines()):
        if not path.name.startswith("stored-"):
            kept = set(path.read_text().split("\n")) if path.exists() else set()
            yield from ((path.stem, line) for line in git("show", f"{release}:{path}").split("\n") if line and line not in kept)


def faults(release: str) -> Iterator[str]:
    known = list(breaks())
    unused = set(known)
    for snapshot, line in removed_lines(release):
        reasons = {own for own in known if own.snapshot == snapshot and own.lines.search(line)}
        unused -= reasons
        if not reasons:
            yield f"{snapshot}.txt has lost a line that released programs rely on: {line}"
    newest_release = " ".join(Path("CHANGELOG.md").read_text().split("\n## ")[1].split())
    for own in known:
        if own.words not in newest_release:
            yield f"the newest release in CHANGELOG.md does not say {own.words!r}"
        if own in unused:
            yield f"{own.snapshot}.txt has lost no line that matches {own.lines.pattern!r}"


def main(release: str) -> None:
    found = list(faults(release))
    if found:
        sys.exit("\n".join([*found, f"A removal needs an upgrade step in the changelog, and a row in {BREAKS}."]))


if __name__ == "__main__":
    main(sys.argv[1])
