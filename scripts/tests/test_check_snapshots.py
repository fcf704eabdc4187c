"""A snapshot may lose a line only if the changelog names the break."""

import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[1] / "check-snapshots.py"
SNAPSHOT = "crates/testing/compat/snapshots/commands.txt"
BREAKS = "crates/testing/compat/breaks.txt"
CHANGELOG = "# Changelog\n\n## Release 2\n`--old` is\ngone.\n\n## Release 1\n`--older` is gone.\n"


class CheckSnapshots(unittest.TestCase):
    def check(self, snapshot: str | None, breaks: str = "") -> str:
        """What the script says about a release with the lines `get` and `get --old`. Without a snapshot, its file is deleted."""
        with tempfile.TemporaryDirectory() as folder:
            root = Path(folder)
            (root / SNAPSHOT).parent.mkdir(parents=True)
            (root / SNAPSHOT).write_text("get\nget --old\n")
            for command in ("init -q", "add .", "-c user.name=test -c user.email=test@localhost commit -qm release"):
                subprocess.check_call(["git", *command.split()], cwd=root)
            (root / SNAPSHOT).unlink()
            if snapshot:
                (root / SNAPSHOT).write_text(snapshot)
            (root / BREAKS).write_text(breaks)
            (root / "CHANGELOG.md").write_text(CHANGELOG)
            done = subprocess.run([SCRIPT, "HEAD"], cwd=root, capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode != 0, done.stderr != "")
            return done.stderr

    def test_addition_and_named_removal_pass(self) -> None:
        self.assertEqual(self.check("get\nget --new\nget --old\n"), "")
        self.assertEqual(self.check("get\n", "commands  --old$  `--old` is gone\n"), "")

    def test_removal_without_a_row_fails(self) -> None:
        self.assertIn("rely on: get --old\n", self.check("get\n"))
        self.assertIn("rely on: get\n", self.check(None, "commands  --old$  `--old` is gone\n"))
        self.assertIn("rely on: get --old\n", self.check("get\n", "metrics  --old$  `--old` is gone\n"))

    def test_row_needs_its_words_in_the_newest_release(self) -> None:
        self.assertIn("does not say", self.check("get\n", "commands  --old$  `--older` is gone\n"))

    def test_row_without_a_removal_fails(self) -> None:
        self.assertIn("has lost no line", self.check("get\nget --old\n", "commands  --old$  `--old` is gone\n"))
