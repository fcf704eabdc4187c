#!/usr/bin/env python3
"""Fails if code or documents contain a term of scripts/private-terms.txt."""

import re
import subprocess
import sys
from pathlib import Path

TABLE = "scripts/private-terms.txt"
EXACT_CASE = "(?-i)"


def terms():
    for line in Path(TABLE).read_text().splitlines():
        if line and not line.startswith("#"):
            expression, instead = re.split(r"\s{2,}", line, maxsplit=1)
            flags = 0 if expression.startswith(EXACT_CASE) else re.IGNORECASE
            yield re.compile(expression.removeprefix(EXACT_CASE), flags), instead


def lines(expressions):
    """The lines with a match, each as `path:number:text`."""
    search = ["git", "grep", "--untracked", "--extended-regexp", "-inI", "|".join(expressions)]
    # Data of tests may contain anything.
    search += ["--", ".", f":!{TABLE}", ":!*.tsv", ":!LICENSE"]
    found = subprocess.run(search, capture_output=True, text=True)
    if found.returncode > 1:
        sys.exit(found.stderr)
    return found.stdout.splitlines()


def main():
    known = list(terms())
    hits = 0
    for line in lines(expression.pattern for expression, _ in known):
        path, number, text = line.split(":", 2)
        for expression, instead in known:
            for hit in expression.finditer(text):
                hits += 1
                print(f"{path}:{number}: {hit.group()!r}: write {instead}")
    if hits:
        sys.exit(f"{hits} private terms")


main()
