"""What scripts/test-packages.sh has installed, and the programs of the manual."""

import os
import re
import subprocess
from pathlib import Path

from harness.process import ROOT

PACKAGES = Path(os.environ["ISOTHERM_PACKAGES"])
TOOLS = Path(os.environ["ISOTHERM_PACKAGE_TOOLS"])
NODE_PROJECT = PACKAGES / "node"
PAGES = ("python", "node", "packages", "recipes")
EXAMPLE = ROOT / "client/examples/metering"
# A block whose first line names a file is a part of that file of the example, and no program.
EXCERPT = re.compile(r"(?:#|--) (\w+\.(?:py|sql))\n")


def python(libraries):
    """The interpreter with the "newest" or the "oldest" libraries, and an environment in which it finds the package."""
    [site] = (PACKAGES / libraries).glob("lib/*/site-packages")
    return TOOLS / libraries / "bin/python", {**os.environ, "PYTHONPATH": str(site)}


def output(*argv, **options):
    done = subprocess.run(argv, capture_output=True, text=True, timeout=120, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def with_examples(page):
    """The text of a page, in which each link to an example in TypeScript is replaced by a block with its source."""
    path = ROOT / f"docs/book/programming/{page}.md"
    link = re.compile(r"\[[^]]+\]\((\S+\.mts)\)")
    return link.sub(lambda found: f"\n```ts\n{(path.parent / found[1]).read_text()}```\n", path.read_text())


def programs(language):
    """By the page and the heading, each block of a language, and the output that the next block of text shows."""
    found = {}
    for page in PAGES:
        for section in re.split(r"^#+ ", with_examples(page), flags=re.MULTILINE):
            blocks = re.findall(r"^```(\w+)\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)
            name = re.sub(r"\W+", "-", f"{page} {section.partition(chr(10))[0].lower()}")
            for at, (kind, source) in enumerate(blocks):
                if kind == language and not EXCERPT.match(source):
                    assert name not in found, f"{name} has two programs"
                    found[name] = source, next((text for kind, text in blocks[at:] if kind == "text"), "")
    return found
