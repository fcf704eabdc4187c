"""The memory of idle Redis connections to one node.

Each connection has read one value. The figures are the node's resident memory, without TLS and without the kernel's
memory for sockets. Each round has a new cluster, because a node would reuse the memory of earlier connections.
"""

import resource
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from harness import resp
from harness.cluster import metric
from harness.process import Skipped, require, resident_mib
from harness.results import Figures
from harness.run import Run, Variant

CONNECTIONS, VALUE = 10_000, "v" * 128
# A node keeps about half of them for its tables and peers.
FILES_MIN = 20_000


def turn(run: Run, binary: Path) -> Figures:
    # The node closes first. Otherwise the ports of the clients would stay in use for a minute.
    with ExitStack() as connections, run.new_cluster(binary, "--redis") as cluster:
        node = cluster.nodes()[0]
        resp.call_when_ready(node["redis"], "SET", "key", VALUE)
        before = resident_mib(node["pid"])
        for _ in range(CONNECTIONS):
            connection = connections.enter_context(resp.connect(node["redis"]))
            require(resp.send(connection, "GET", "key") == VALUE, "a read returned another value")
        run.wait_for_idle()
        after, held = resident_mib(node["pid"]), metric(node, "isotherm_redis_connections")
        require(held >= CONNECTIONS, f"the node has kept only {held:.0f} connections")
    added = after - before
    return {"added, MiB": added, "KiB per connection": added * 1024 / CONNECTIONS, "whole node, MiB": after}


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    if resp.has_port(run, binary):
        yield Variant(f"{CONNECTIONS:,} idle connections", partial(turn, run, binary))


def measure(run: Run) -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < FILES_MIN:
        raise Skipped(f"the hard limit of open files is {hard}: raise it to {FILES_MIN}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, FILES_MIN), hard))
    run.stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, (soft, hard))
    run.alternate(variants, rounds=3)
