"""JDBC, which gives the session the time zone of its machine."""

import pytest
from compare import SLOW, Alike
from servers import jdbc


@pytest.mark.parametrize("part", ["prepared", "portions", "metadata"])
def test_part(alike: Alike, part: str) -> None:
    alike(lambda server: jdbc(server, part))


@pytest.mark.parametrize("zone", ["America/New_York", "GMT+05:30"])
def test_days_begin_in_the_zone_of_the_machine(alike: Alike, zone: str) -> None:
    sql = "SELECT date_trunc('day', ts), count(*), sum(units) FROM events GROUP BY 1 ORDER BY 1"
    alike(lambda server: jdbc(server, "query", sql, zone=zone))


def test_timeout(alike: Alike) -> None:
    alike(lambda server: jdbc(server, "timeout", SLOW))
