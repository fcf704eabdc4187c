"""node-postgres, whose parameters are untyped texts, with times in the zone of its machine."""

import json
from pathlib import Path

import pytest
from compare import Alike
from servers import output


@pytest.mark.parametrize("part", ["rows", "parameters", "prepared", "cursor", "errors"])
def test_node_postgres(alike: Alike, part: str) -> None:
    program = Path(__file__).with_name("node-postgres.mjs")
    alike(lambda server: json.loads(output("node", program, server.url, part, TZ="America/New_York")))
