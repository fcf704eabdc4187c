"""JDBC, which gives the session the time zone of its machine."""

import pytest
from compare import SLOW, Alike
from servers import Server, jdbc


@pytest.mark.parametrize("part", ["prepared", "batches", "metadata"])
def test_part(alike: Alike, part: str) -> None:
    alike(lambda server: jdbc(server, part))


@pytest.mark.parametrize("zone", ["America/New_York", "Asia/Kolkata", "GMT+05:00"])
def test_days_begin_in_the_zone_of_the_machine(alike: Alike, zone: str) -> None:
    sql = "SELECT date_trunc('day', ts), count(*), sum(units) FROM events GROUP BY 1 ORDER BY 1"
    alike(lambda server: jdbc(server, "query", sql, zone=zone))


def test_offset_with_minutes_is_refused_unlike_in_postgres(isotherm: Server) -> None:
    with pytest.raises(AssertionError, match="write a name such as"):
        jdbc(isotherm, "query", "SELECT 1", zone="GMT+05:30")


def test_timeout(alike: Alike) -> None:
    alike(lambda server: jdbc(server, "timeout", SLOW))
