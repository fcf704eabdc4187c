"""Compiles the tests and the manual's programs in TypeScript, where the package is installed and with its types."""

import shutil

from harness.process import ROOT
from installed import NODE_PROJECT, output, programs

for file in (ROOT / "client/typescript/tests").glob("*.ts"):
    shutil.copy(file, NODE_PROJECT)
for name, (source, _) in programs("ts").items():
    (NODE_PROJECT / f"{name}.ts").write_text(source)
# surface.ts uses the compiler as a library.
(NODE_PROJECT / "node_modules/typescript").symlink_to(ROOT / "client/typescript/node_modules/typescript")
tsc = ROOT / "client/typescript/node_modules/.bin/tsc"
output(tsc, "--strict", "--module", "nodenext", "--types", "node", *NODE_PROJECT.glob("*.ts"), cwd=NODE_PROJECT)
