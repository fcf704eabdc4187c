#!/usr/bin/env python3
"""Checks that documents name only what exists.

In every Markdown file but the changelog, which names what existed at the time: links to files and headings of this
repository, paths in backticks, `make` targets, and names of metrics, all of which are registered in the catalogue.
A path may leave out the folders before it, and `src`. Where a document says "`name` in `path`", the file, or a file of
that folder, has to contain the name. Every page of the book has to be in its table of contents.

The documents for engineers are checked more strictly. In their backticks, a lower-case name of four or more words is a
test, a capitalized name is a type, and every name with a slash is a path. The tests that fault switches name have to exist too.
"""

import re
import subprocess
import sys
from pathlib import Path

BOOK = Path("docs/book")
SUMMARY = BOOK / "SUMMARY.md"
CATALOGUE = "crates/base/types/src/metrics.rs"
# The second is a part of a generated page, where its names and links are checked.
UNCHECKED = ("CHANGELOG.md", "crates/serve/redis/src/command/differences.md")
FOR_ENGINEERS = ("ARCHITECTURE.md", "CONTRIBUTING.md", "docs/glossary.md", "docs/rules.md")
SWITCHES = Path("crates/base/types/src/fault/table.rs")
TEST = re.compile(r"#\[(?:tokio::)?test\b.*?^\s*(?:async )?fn (\w+)", re.MULTILINE | re.DOTALL)
SOURCE = re.compile(r"[\w./-]+\.(md|proto|rs|sh|toml)")
PATH = re.compile(r"[\w.-]+(/[\w.-]+)+/?")


def tracked():
    listed = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    files = subprocess.run(listed, capture_output=True, text=True, check=True).stdout.splitlines()
    # Git lists a deleted file until the deletion is staged.
    return [file for file in files if Path(file).exists()]


def anchor(heading):
    """The anchor that GitHub gives a heading."""
    text = re.sub(r"[^\w\- ]", "", heading.strip().lower())
    return text.replace(" ", "-")


def anchors(document):
    headings = re.findall(r"^#+ (.*)$", document.read_text(), re.MULTILINE)
    return {anchor(heading) for heading in headings}


class Tree:
    def __init__(self):
        files = tracked()
        folders = {str(parent) for file in files for parent in Path(file).parents}
        self.files = files
        paths = {f"/{path}" for path in folders.union(files)}
        self.paths = paths.union(path.replace("/src/", "/") for path in paths)
        self.top = {file.split("/")[0] for file in files if "/" in file}
        self.documents = [Path(file) for file in files if file.endswith(".md") and file not in UNCHECKED]
        self.metrics = set(re.findall(r'"(isotherm_\w+)"', Path(CATALOGUE).read_text()))
        manifests = [Path(file).read_text() for file in files if file.endswith("Cargo.toml")]
        packages = re.findall(r'^name = "(.*)"$', "\n".join(manifests), re.MULTILINE)
        self.crates = {package.replace("-", "_") for package in packages}
        self.targets = set(" ".join(re.findall(r"^([\w -]+):(?!=)", Path("Makefile").read_text(), re.MULTILINE)).split())
        sources = {file: Path(file).read_text() for file in files if file.endswith(".rs")}
        self.tests = {test for text in sources.values() for test in TEST.findall(text)}
        self.words = {word for file, text in sources.items() if "src/" in file for word in re.findall(r"\w+", text)}

    def is_path(self, name):
        """Whether `name` is meant as a path of this repository."""
        return SOURCE.fullmatch(name) or (PATH.fullmatch(name) and name.split("/")[0] in self.top)

    def has_path(self, path):
        return any(known.endswith(f"/{path.rstrip('/')}") for known in self.paths)

    def is_in(self, name, path):
        files = [file for file in self.files if f"/{path}/" in f"/{file}/" and file.endswith(".rs")]
        word = re.compile(rf"\b{name.split('::')[-1]}\b")
        return any(word.search(Path(file).read_text()) for file in files)

    def is_metric(self, name):
        return re.sub(r"_(bucket|sum|count)$", "", name) in self.metrics or name in self.metrics

    def strict_fault(self, name: str) -> str | None:
        """Why `name` is wrong in a document for engineers."""
        # Shorter names are fields, and those with the prefix are crates and metrics. An abbreviated name is wrong.
        if re.fullmatch(r"(?!isotherm_)[a-z0-9_…]+", name) and (name.count("_") >= 3 or re.search("_…|…_", name)):
            return None if name in self.tests else "no test has this name"
        # Build output does not always exist, and `/health` is the path of a URL.
        if re.fullmatch(r"(?!target/|\.)[\w.-]+/[\w./-]*", name) and not self.has_path(name):
            return "this path does not exist"
        is_type = re.fullmatch(r"[A-Z][\w:]*", name) and not name.isupper()
        if is_type and not self.words.issuperset(name.split("::")) and not self.has_path(name):
            return "the sources do not contain this name"
        return None

    def faults(self, document, text):
        is_page = BOOK in document.parents and document != SUMMARY
        if is_page and f"({document.relative_to(BOOK)})" not in SUMMARY.read_text():
            yield f"{SUMMARY} does not list this page, so mdBook leaves it out"
        # Every second part is a code block.
        prose = "".join(text.split("```")[::2])
        for link in re.findall(r"\]\(([^)\s]+)\)", prose):
            file, _, heading = link.partition("#")
            target = document.parent / file if file else document
            if re.match(r"\w+:", link):
                continue
            if not target.exists():
                yield f"{link}: the link leads nowhere"
            elif heading and heading not in anchors(target):
                yield f"{link}: there is no such heading"
        for name in re.findall(r"`([^`]+)`", prose):
            if self.is_path(name) and not self.has_path(name):
                yield f"`{name}`: this path does not exist"
            elif str(document) in FOR_ENGINEERS and (fault := self.strict_fault(name)):
                yield f"`{name}`: {fault}"
        for name, path in re.findall(r"`([\w:]+)` in\s+`([\w./-]+)`", prose):
            if self.is_path(path) and not self.is_in(name, path):
                yield f"`{name}`: {path} does not contain this name"
        for target in re.findall(r"(?:`|^)make ([a-z][\w-]*)", text, re.MULTILINE):
            if target not in self.targets:
                yield f"make {target}: there is no such target"
        for name in set(re.findall(r"\bisotherm_[a-z_]+[a-z]\b", text)):
            if name not in self.crates and not self.is_metric(name):
                yield f"{name}: {CATALOGUE} has no such metric"


def check_itself(tree: Tree) -> None:
    """Shows that each kind of wrong name is found, and that no file to check has moved away."""
    document = Path(FOR_ENGINEERS[0])
    wrong = ["`no_test_has_this_name`", "`crates_have_…`", "`node/src/missing.rs`", "`no_such_file.rs`", "`missing/folder`"]
    wrong += ["`MissingType`", "[a link](missing.md)", "[a link](#missing)", "`make missing`", "isotherm_missing_total"]
    for text in [*wrong, "`NodeConfig` in `crates/base/codec`"]:
        assert len(list(tree.faults(document, text))) == 1, f"{text} is not reported once"
    right = "`crates_have_only_allowed_dependencies` `node/src` `tests/imports.rs` `Makefile` `NodeConfig` `conf_ver` `/health`"
    right += " `make check` [a link](CONTRIBUTING.md#build)\n```text\n`no_test_has_this_name`\n```"
    assert not list(tree.faults(document, right)), list(tree.faults(document, right))
    assert set(FOR_ENGINEERS) <= set(tree.files), f"one of {FOR_ENGINEERS} is missing"


def main():
    tree = Tree()
    check_itself(tree)
    faults = [f"{document}: {fault}" for document in tree.documents for fault in tree.faults(document, document.read_text())]
    named = re.findall(r",\s*found\s+by\s+(\w+);", SWITCHES.read_text())
    assert named, f"{SWITCHES} names no test"
    faults += [f"{SWITCHES}: `{test}`: no test has this name" for test in named if test not in tree.tests]
    print("\n".join(faults))
    if faults:
        sys.exit(f"{len(faults)} wrong names in documents")


main()
