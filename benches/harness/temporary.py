"""Clusters for tests, on ports that no other test uses."""

import fcntl
import os
import shutil
import signal
import socket
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.cluster import Cluster
from harness.process import Failed

PORTS_PER_BLOCK, HTTP_PORT_OFFSET = 32, 1000


@contextmanager
def free_ports(blocks: int = 1) -> Iterator[int]:
    """The first port of adjacent blocks, which are locked as in the testkit's `ports.rs`, so that all tests can run side by side."""
    locks = Path(tempfile.gettempdir(), "isotherm-test-ports")
    locks.mkdir(exist_ok=True)
    count = blocks * PORTS_PER_BLOCK
    for base in range(10_000, 10_000 + HTTP_PORT_OFFSET - count, PORTS_PER_BLOCK):
        with ExitStack() as held:
            try:
                for block in range(base, base + count, PORTS_PER_BLOCK):
                    lock = held.enter_context((locks / f"{block}.lock").open("a"))
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                for port in range(base, base + count):
                    socket.create_server(("127.0.0.1", port)).close()
                    socket.create_server(("127.0.0.1", port + HTTP_PORT_OFFSET)).close()
            except OSError:
                continue
            yield base
            return
    raise Failed("all blocks of test ports are in use")


@contextmanager
def temporary_cluster(*flags: object, members: int = 1, env: Mapping[str, str] | None = None) -> Iterator[Cluster]:
    """A cluster of the binary in ISOTHERM_BIN, which `isotherm up` starts with `flags`."""
    # The processes are detached, and would outlive a test that a signal ends without unwinding.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    binary = Path(os.environ["ISOTHERM_BIN"])
    # The ports for PostgreSQL's clients begin 30 above the first.
    with free_ports(2 if "--postgres" in flags else 1) as port, ExitStack() as stack:
        folder = Path(tempfile.mkdtemp(prefix="isotherm-test."))
        if os.environ.get("ISOTHERM_KEEP_DIR", "0") == "0":
            stack.callback(shutil.rmtree, folder)
        else:
            print(f"the files of the test and its cluster are kept in {folder}", file=sys.stderr)
        cluster = Cluster(binary, folder, port, members, flags)
        cluster.env.update(env or {})
        stack.callback(cluster.down)
        cluster.up()
        yield cluster
