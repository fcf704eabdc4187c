"""Runs the tests of what only the TypeScript package has."""

import os
import re

from installed import NODE_PROJECT, output


def test_own_tests_pass(addresses):
    env = {**os.environ, "ADDRESSES": ",".join(addresses)}
    report = output("node", "--test", "--test-reporter=tap", "package.test.js", cwd=NODE_PROJECT, env=env)
    assert re.search(r"^# pass [1-9]", report, re.MULTILINE), report
