"""Network namespaces that reach only each other. They have no names, so they vanish with their processes."""

import ctypes
import fcntl
import itertools
import json
import os
import struct
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager

from harness.process import Skipped, installed, output, require
from harness.zones import router

ZONES = (1, 2, 3)
# It has no delay to any zone, so one load generator there stands for a caller beside each node.
EVERYWHERE = 4
# The sending and the receiving zone.
Link = tuple[int, int]
LINKS: list[Link] = list(itertools.permutations(ZONES, 2))
CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x4000_0000, 0x4004_54CA, 0x1, 0x1000
OWN_NAMESPACE = "/proc/thread-self/ns/net"
LIBC = ctypes.CDLL(None, use_errno=True)


def host(zone: int) -> str:
    return f"10.77.0.{zone}"


def check(code: int) -> None:
    if code:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@contextmanager
def entered(namespace: int | None) -> Iterator[None]:
    """Moves this thread into a namespace, or into a new one."""
    with open(OWN_NAMESPACE, "rb") as home:
        check(LIBC.unshare(CLONE_NEWNET) if namespace is None else LIBC.setns(namespace, CLONE_NEWNET))
        try:
            yield
        finally:
            check(LIBC.setns(home.fileno(), CLONE_NEWNET))


class Network:
    """A network namespace for each zone, and the router between them. They last as long as `stack`."""

    def __init__(self, stack: ExitStack, round_trip_ms: float) -> None:
        self.stack, self.round_trip_ms = stack, round_trip_ms
        self.namespaces: dict[int, int] = {}
        try:
            devices = [self.add(zone) for zone in (*ZONES, EVERYWHERE)]
        except (PermissionError, FileNotFoundError) as error:
            raise Skipped(f"zones need root, /dev/net/tun and the program ip of iproute2 ({error})") from error
        argv, pipe = [sys.executable, router.__file__, *map(str, devices)], subprocess.PIPE
        self.router = stack.enter_context(
            subprocess.Popen(argv, stdin=pipe, stdout=pipe, text=True, pass_fds=devices, start_new_session=True)
        )
        self.shape(LINKS)
        self.set_links([link for zone in ZONES for link in ((zone, EVERYWHERE), (EVERYWHERE, zone))], 0, 0)

    def hold(self, path: str, flags: int) -> int:
        descriptor = os.open(path, flags)
        self.stack.callback(os.close, descriptor)
        return descriptor

    def add(self, zone: int) -> int:
        """Returns the device of the new zone."""
        with entered(None):
            self.namespaces[zone] = self.hold(OWN_NAMESPACE, os.O_RDONLY)
            device = self.hold("/dev/net/tun", os.O_RDWR)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"zones", IFF_TUN | IFF_NO_PI))
            for line in ("link set lo up", f"address add {host(zone)}/24 dev zones", "link set zones up qlen 10000"):
                output(installed("ip") or "ip", *line.split())
        return device

    @contextmanager
    def inside(self, zone: int) -> Iterator[None]:
        """Sockets and processes that this thread makes in the block stay in the zone. The block must not await."""
        with entered(self.namespaces[zone]):
            yield

    def shape(self, links: Iterable[Link], round_trip_ms: float = 0, loss: float = 0) -> None:
        """Sets the delay and the loss of links. Each gets half of the round trip, by default of the network's."""
        self.set_links(links, (round_trip_ms or self.round_trip_ms) / 2000, loss)

    def set_links(self, links: Iterable[Link], delay_s: float, loss: float) -> None:
        assert self.router.stdin and self.router.stdout
        print(json.dumps([[*link, delay_s, loss] for link in links]), file=self.router.stdin, flush=True)
        require(self.router.stdout.readline(), "the router between the zones has ended")
