"""Clusters and drivers. A test that takes `driver` runs once for each client."""

import itertools
from contextlib import ExitStack, closing

import pytest
from isotherm_client import Client
from isotherm_client._stubs import kv_pb2 as pb

from faults import forward, lose
from harness.temporary import temporary_cluster
from proxy import Proxy
from remote import start_driver

CLIENTS = ("blocking", "asyncio", "typescript")
numbers = itertools.count(1)


@pytest.fixture(scope="session")
def cluster():
    """Keys that begin with "!" and "t" are in different ranges."""
    with temporary_cluster("--ranges", 1) as cluster:
        cluster.schedule(False)
        cluster.run("range", "split", "a")
        yield cluster


@pytest.fixture(scope="session")
def addresses(cluster):
    return [node["address"] for node in cluster.nodes()]


@pytest.fixture(scope="session")
def direct(addresses):
    """Prepares and checks keys, past every proxy."""
    with Client(addresses) as client:
        yield client


@pytest.fixture
def drops_tables(cluster, direct):
    """Declared tables would change what later tests see. Counters are listed too, and go with their tables."""
    yield
    if names := [table["name"] for table in cluster.run("table", "list") if "/~//" not in table["key"]]:
        direct.execute(f"DROP TABLE {', '.join(names)}")


@pytest.fixture
def lossy(addresses):
    """The address of a proxy that loses the first response to every other write."""
    seen = set()

    def fault(call):
        request_id = getattr(call.request, "request_id", None)
        is_lost = request_id and request_id not in seen and call.number % 2
        seen.add(request_id)
        return (lose if is_lost else forward)(call)

    with Proxy(pb, addresses[0], fault) as proxy:
        yield proxy.address


@pytest.fixture
def prefix():
    return f"t{next(numbers)}/"


@pytest.fixture(scope="session")
def drivers():
    """Starts a driver when it is first asked for."""
    running = {}

    def driver(name):
        if name not in running:
            running[name] = stack.enter_context(closing(start_driver(name)))
        return running[name]

    with ExitStack() as stack:
        yield driver


@pytest.fixture(params=CLIENTS)
def driver(request, drivers):
    return drivers(request.param)


@pytest.fixture
def all_drivers(drivers):
    return [drivers(name) for name in CLIENTS]


@pytest.fixture
def disturbed(driver, addresses):
    """Returns a client and its proxy. Each keyword names a method, and gives the fault for its calls."""

    def connect(options=None, **faults):
        def fault(call):
            return faults[call.method](call) if call.method in faults else call.forward()

        proxy = stack.enter_context(Proxy(pb, addresses[0], fault))
        return stack.enter_context(driver.connect([proxy.address], **options or {})), proxy

    with ExitStack() as stack:
        yield connect
