"""Runs the tests of what only the TypeScript package has."""

import os
import re

from installed import NODE_PROJECT, output


def test_own_tests_pass(addresses):
    env = {**os.environ, "ADDRESSES": ",".join(addresses)}
    report = output("node", "--test", "--test-reporter=tap", "package.test.js", cwd=NODE_PROJECT, env=env)
    assert re.search(r"^# pass [1-9]", report, re.MULTILINE), report


def test_loader_without_es_modules_can_require_the_package(addresses, prefix):
    """Jest has such a loader."""
    program = f"""const {{ Client, Decimal }} = require('isotherm-client');
        const db = new Client({addresses});
        db.put('{prefix}', {{ price: new Decimal('0.1') }}).then(() => db.getJson('{prefix}')).then(console.log);"""
    assert output("node", "--no-experimental-require-module", "-e", program, cwd=NODE_PROJECT) == "{ price: 0.1 }\n"
