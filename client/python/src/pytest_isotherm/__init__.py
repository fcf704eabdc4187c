"""The pytest fixture `isotherm`, and `start_cluster` for fixtures of other scopes.

pytest imports this module at every start. It is outside of `isotherm_client`, so that this does not import gRPC.
"""

import json
import os
import random
import shutil
import socket
import subprocess
import sysconfig
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

import pytest

__all__ = ["Cluster", "isotherm", "start_cluster"]

# With up to ten nodes, `isotherm up` uses the 40 ports from --base-port on, and those 1000 above them for HTTP.
_NODES_MAX, _PORTS, _HTTP_OFFSET = 10, 40, 1000
# These are below Linux's ephemeral ports, so no outgoing connection takes a port before its process has started.
_BASE_PORTS = [first + n for first in range(12_000, 32_000, 2 * _HTTP_OFFSET) for n in range(0, _HTTP_OFFSET, 50)]
# A line or the end of its input makes this stop the cluster. The kernel closes that pipe also after a SIGKILL.
_WATCHDOG = 'read -r line; isotherm down --dir "$1"; rm -rf "$1"'


@dataclass(frozen=True, kw_only=True)
class Cluster:
    """A running cluster. `addresses`, `redis` and `postgres` have one `host:port` for each node."""

    addresses: list[str]
    redis: list[str]
    postgres: list[str]
    certs: Path | None
    """The credentials of the administrator, if the cluster is secure."""
    dir: Path
    """Holds the data and the logs until the cluster ends."""
    env: dict[str, str] = field(repr=False)
    """An environment in which the command `isotherm` is on the PATH, and uses this cluster."""

    def run(self, *args: str | os.PathLike[str]) -> str:
        """Runs `isotherm` with these arguments, and returns its output. Raises `CalledProcessError` if it fails."""
        return _run(["isotherm", *args], self.env, subprocess.DEVNULL)


@pytest.fixture
def isotherm() -> Iterator[Cluster]:
    """A new, empty Isotherm cluster of one node for each test."""
    with start_cluster() as cluster:
        yield cluster


@contextmanager
def start_cluster(*, nodes: int = 1, secure: bool = False) -> Iterator[Cluster]:
    """Runs a new cluster on free ports. Its processes and files end with the block, or with this process."""
    if not 1 <= nodes <= _NODES_MAX:
        raise ValueError(f"nodes must be from 1 to {_NODES_MAX}, not {nodes}")
    # Every flag has a variable, and those of the caller could name another cluster.
    env = {name: value for name, value in os.environ.items() if not name.startswith("ISOTHERM_")}
    env["PATH"] = _search_path()
    with _free_ports() as port:
        folder = Path(tempfile.mkdtemp(prefix="isotherm."))
        # In a session of its own, the watchdog survives a signal to the process group of pytest.
        watchdog = subprocess.Popen(
            ["sh", "-c", _WATCHDOG, "sh", folder],
            env=env,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            start_new_session=True,
        )
        try:
            flags = [f"--dir={folder}", f"--base-port={port}", f"--nodes={nodes}", *(["--secure"] if secure else [])]
            up = ["isotherm", "up", "--detach", "--ranges=1", "--redis", "--postgres", "--output=json", *flags]
            # `up` holds the pipe open, so the watchdog cannot miss a process that starts after pytest was killed.
            ready = json.loads(_run(up, env, watchdog.stdin))
            env["ISOTHERM_META"] = ",".join(ready["meta"])
            if secure:
                env["ISOTHERM_CERTS"] = ready["certs"]
            yield Cluster(
                addresses=ready["nodes"],
                redis=ready["redis"],
                postgres=ready["postgres"],
                certs=Path(ready["certs"]) if secure else None,
                dir=folder,
                env=env,
            )
        finally:
            # Closing the pipe is not enough, because a fork of this process can still have it open.
            watchdog.communicate(b"\n")


def _search_path() -> str:
    """A PATH that has `isotherm`. It begins with the scripts of the virtual environment, which may not be activated."""
    scripts = sysconfig.get_path("scripts")
    path = os.pathsep.join([scripts, *os.get_exec_path()])
    if not shutil.which("isotherm", path=path):
        raise FileNotFoundError(
            f"the program `isotherm` is neither in {scripts} nor on the PATH. In a clone of Isotherm, run "
            "`make install`, or run `make release` and then `pip install release/isotherm-*.whl`"
        )
    return path


@contextmanager
def _free_ports() -> Iterator[int]:
    """Yields a base port. A socket on the port after its block is the lock that keeps other test processes out."""
    # In random order, so that a client that a test has left open seldom reaches the cluster of the next test.
    for base in random.SystemRandom().sample(_BASE_PORTS, len(_BASE_PORTS)):
        with socket.socket() as lock:
            try:
                lock.bind(("127.0.0.1", base + _PORTS))
                for port in range(base, base + _PORTS):
                    socket.create_server(("127.0.0.1", port)).close()
                    socket.create_server(("127.0.0.1", port + _HTTP_OFFSET)).close()
            except OSError:
                continue
            yield base
            return
    raise OSError(f"none of the {len(_BASE_PORTS)} blocks of ports for test clusters is free on 127.0.0.1")


def _run(argv: Sequence[str | os.PathLike[str]], env: dict[str, str], stdin: int | IO[bytes] | None) -> str:
    # pytest would print the arguments of this frame, and the environment can hold secrets.
    __tracebackhide__ = True
    done = subprocess.run(argv, env=env, stdin=stdin, capture_output=True, text=True, check=False)
    if done.returncode:
        error = subprocess.CalledProcessError(done.returncode, argv, done.stdout, done.stderr)
        error.add_note(done.stderr.strip())
        raise error
    return done.stdout
