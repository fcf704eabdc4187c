"""A network with a file of hosts of its own, in which tests move a name and decide what an address does."""

import os
import socket
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NoReturn

import pytest

from harness.process import ROOT, Failed, installed, output
from harness.zones.network import entered

NAME, PORT = "node.isotherm.test", 7410
ESTABLISHED, SYN_SENT = "01", "02"


def skip(why: str) -> NoReturn:
    """As the testkit does: `make test` lists the reason at its end, and ISOTHERM_NO_SKIPS=1 makes it a failure."""
    assert subprocess.run([ROOT / "scripts/skip.sh", why], check=False).returncode == 0, why
    if path := os.environ.get("ISOTHERM_SKIPS_FILE"):
        with open(path, "a") as skips:
            print(why, file=skips)
    pytest.skip(why)


def nft(commands: str) -> None:
    output(installed("nft") or "nft", commands)


def sockets(address: str, state: str) -> int:
    """How many sockets of this thread's network lead to an address, and are in a state of proc_net(5)."""
    host, _, port = address.partition(":")
    peer = f"{socket.htonl(int.from_bytes(socket.inet_aton(host))):08X}:{int(port):04X}"
    tables = Path("/proc/thread-self/net").glob("tcp*")
    rows = [line.split() for table in tables for line in table.read_text().splitlines()]
    return sum(row[2].endswith(peer) and row[3] == state for row in rows)


class Network:
    """The commands that `wrapper` runs find `NAME` where `publish` says. No name server answers them."""

    def __init__(self, folder: Path) -> None:
        self.hosts = folder / "hosts"
        self.hosts.touch()
        (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        script = 'for file in hosts resolv.conf; do mount --bind "$0/$file" "/etc/$file" || exit; done; exec "$@"'
        self.wrapper = ["unshare", "--mount", "--propagation", "private", "sh", "-c", script, str(folder)]

    def publish(self, host: str) -> None:
        # In place, because a mount does not follow a new file.
        self.hosts.write_text(f"{host} {NAME}\n")

    def drop(self, host: str) -> None:
        nft(f"add rule ip test input ip daddr {host} drop")


@contextmanager
def own_network(folder: Path) -> Iterator[Network]:
    """The sockets, threads and processes that this thread makes in the block reach only each other."""
    network = Network(folder)
    with ExitStack() as stack:
        try:
            stack.enter_context(entered(None))
            output(installed("ip") or "ip", "link", "set", "lo", "up")
            nft("add table ip test; add chain ip test input { type filter hook input priority 0; }")
            output(*network.wrapper, "true")
        except (OSError, Failed) as error:
            skip(f"the packages' tests of changed names need root, mounts, ip and nft ({str(error).strip()})")
        yield network


class Relay:
    """Puts a running server at another address, as if it had been started there."""

    def __init__(self, host: str, server: str) -> None:
        self.server = server
        self.accepted: list[socket.socket] = []
        self.listener = socket.create_server((host, PORT))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                host, _, port = self.server.partition(":")
                server = socket.create_connection((host, int(port)))
                self.accepted.append(client)
                for ends in (client, server), (server, client):
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    @staticmethod
    def copy(source: socket.socket, sink: socket.socket) -> None:
        with source:
            with suppress(OSError):
                while data := source.recv(1 << 16):
                    sink.sendall(data)
            end(sink)

    def replace(self, server: str) -> None:
        """Another server takes the address, without a moment in which it refuses connections."""
        self.server, ended, self.accepted = server, self.accepted, []
        for client in ended:
            end(client)

    def close(self) -> None:
        for one in self.listener, *self.accepted:
            end(one)
        self.listener.close()


def end(one: socket.socket) -> None:
    with suppress(OSError):
        one.shutdown(socket.SHUT_RDWR)
