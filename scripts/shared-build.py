#!/usr/bin/env python3
"""Lets the clones of a user share one target directory, although cargo judges sources by their times.

    shared-build.py COMMAND...   runs a build, and records the checksum and the time of every source
    shared-build.py --adopt      gives each source that equals the recorded one its time, so that cargo compiles only the others

A source that differs from the recorded one always gets a new time, or cargo would take another clone's build for its own.
Only --adopt moves times back. That would mislead builds in other target directories, so it is for checkouts of CI.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import shutil
import subprocess
import sys
import time
from dataclasses import asdict, dataclass
from pathlib import Path

FORMAT = 1


@dataclass
class Record:
    """A clone as it was when a build last began or ended."""

    format: int
    folder: str
    time_ns: int
    checksums: dict[str, str]
    times_ns: dict[str, int]


def checksum(path: Path) -> str:
    # Build scripts watch directories, whose times change with their entries.
    content = b"/".join(sorted(os.listdir(os.fsencode(path)))) if path.is_dir() else path.read_bytes()
    return hashlib.sha256(content).hexdigest()


def scan() -> Record:
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"])
    files = [Path(os.fsdecode(name)) for name in listed.split(b"\0") if name]
    record = Record(FORMAT, os.getcwd(), time.time_ns(), {}, {})
    for path in {*files, *(folder for file in files for folder in file.parents)}:
        try:
            before, content = path.stat().st_mtime_ns, checksum(path)
            if path.stat().st_mtime_ns == before:
                record.checksums[str(path)], record.times_ns[str(path)] = content, before
        except FileNotFoundError:
            continue
    return record


def load(file: Path) -> Record | None:
    try:
        record = Record(**json.loads(file.read_text()))
    except (FileNotFoundError, ValueError, TypeError):
        return None
    return record if record.format == FORMAT else None


def save(file: Path) -> None:
    new = file.with_suffix(".new")
    new.write_text(json.dumps(asdict(scan())))
    new.replace(file)


def forget_foreign_units(target: Path, last: Record) -> None:
    """Makes cargo compile again what it compiled from unrecorded sources, and what names the recorded folder."""
    folder = os.fsencode(last.folder + "/")
    moved = last.folder != os.getcwd() and not target.is_relative_to(last.folder)
    for unit in [*target.glob("*/.fingerprint/isotherm*"), *target.glob("*/*/.fingerprint/isotherm*")]:
        files = list(unit.iterdir())
        inputs = [*unit.glob("dep-*"), *(unit.parents[1] / "deps").glob(f"*-{unit.name.rpartition('-')[2]}.d")]
        is_later = any(file.stat().st_mtime_ns > last.time_ns for file in files)
        if is_later or (moved and any(folder in file.read_bytes() for file in inputs)):
            shutil.rmtree(unit)


def align(target: Path, last: Record, adopt: bool) -> None:
    now = scan()
    if adopt or now.folder != last.folder:
        forget_foreign_units(target, last)
    for name, content in now.checksums.items():
        if content != last.checksums.get(name):
            if now.times_ns[name] <= last.time_ns:
                os.utime(name)
        elif adopt or now.times_ns[name] < last.times_ns[name]:
            os.utime(name, ns=(last.times_ns[name], last.times_ns[name]))


def main(arguments: list[str]) -> int:
    if not arguments:
        sys.exit(__doc__)
    adopt = arguments == ["--adopt"]
    if not Path(".git").exists():
        return 0 if adopt else subprocess.call(arguments)
    target = Path(os.environ["CARGO_TARGET_DIR"]).resolve()
    target.mkdir(parents=True, exist_ok=True)
    file = target / "sources.json"
    with (target / "sources.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        last = load(file)
        if last is None:
            # Nothing tells from which sources these units are.
            forget_foreign_units(target, Record(FORMAT, os.getcwd(), 0, {}, {}))
        else:
            align(target, last, adopt)
        save(file)
        if adopt:
            return 0
        code = subprocess.call(arguments)
        save(file)
        return code


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
