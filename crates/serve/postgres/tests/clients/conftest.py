"""One PostgreSQL and one cluster for all tests, with the same rows."""

from collections.abc import Callable, Iterator

import pytest
from compare import Alike, assert_same
from harness.cluster import Cluster
from harness.temporary import temporary_cluster
from rows import TABLES
from servers import (
    Server,
    drop_tables,
    fill_isotherm,
    fill_postgres,
    port_of,
    temporary_postgres,
)


@pytest.fixture(scope="session")
def postgres() -> Iterator[Server]:
    with temporary_postgres() as server:
        fill_postgres(server, TABLES)
        yield server


@pytest.fixture(scope="session")
def cluster() -> Iterator[Cluster]:
    with temporary_cluster("--postgres", "--ranges", 1) as cluster:
        cluster.schedule(False)
        for key in ("events/5", "events/b"):
            cluster.run("range", "split", key)
        fill_isotherm(cluster, TABLES)
        # A key of another shape is no row of the table.
        cluster.run("put", "events/5/count", "9")
        yield cluster


@pytest.fixture(scope="session")
def isotherm(cluster: Cluster) -> Server:
    return Server(port_of(cluster))


@pytest.fixture
def scratch(postgres: Server, isotherm: Server) -> Iterator[None]:
    """For a test that creates tables, which the tests of the catalog must not see."""
    yield
    for server in (postgres, isotherm):
        drop_tables(server, kept=TABLES)


@pytest.fixture
def alike(postgres: Server, isotherm: Server) -> Alike:
    def compare(ask: Callable[[Server], object]) -> None:
        expected = ask(postgres)
        assert expected, "the test has nothing to compare"
        assert_same(ask(isotherm), expected)

    return compare
