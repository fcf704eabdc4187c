"""All that differs between the two clients: how they call a node, and how they wait.

The logic of the package is written once, as coroutines that await only a `Transport`. The coroutines of the blocking
transport never suspend, so `Client` runs that logic without an event loop.
"""

import os
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from typing import Any, Generic, Protocol, TypeAlias, TypeVar

import grpc
from google.protobuf.message import Message

from . import _failure as failure
from ._credentials import Credentials

C = TypeVar("C")
M = TypeVar("M", bound=Message)


OPTIONS = (
    # The API keeps its responses far below this.
    ("grpc.max_receive_message_length", 32 << 20),
    # During a call, pings find a node that has frozen or whose network is cut.
    ("grpc.keepalive_time_ms", 3000),
    ("grpc.keepalive_timeout_ms", 3000),
    ("grpc.http2.ping_timeout_ms", 3000),
    ("grpc.http2.max_pings_without_data", 0),
    # By default, gRPC ignores a node that has returned for up to two minutes.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    # Despite its name, this is the time limit for connecting.
    ("grpc.min_reconnect_backoff_ms", 5000),
    # By default, gRPC keeps trying the old address of a name for 30 s.
    ("grpc.dns_min_time_between_resolutions_ms", 1000),
    # Otherwise clients with different tokens would share a connection.
    ("grpc.use_local_subchannel_pool", 1),
)
SERVICE = "/isotherm.v1.Kv/"
LOOPBACK = re.compile(r"(localhost|127(\.\d+){3}|\[::1\]):\d+", re.IGNORECASE)


def options(address: str) -> tuple[tuple[str, int], ...]:
    # The proxy of https_proxy would take a loopback address for one of its own machine.
    return (*OPTIONS, ("grpc.enable_http_proxy", 0 if LOOPBACK.fullmatch(address) else 1))


class Channels(Generic[C]):
    """Closing a channel would end its calls, so a retired one is kept until it has none. Only `end` needs no lock."""

    def __init__(self) -> None:
        self._current: dict[str, C] = {}
        self._retired: list[C] = []
        self._calls: dict[object, C] = {}

    def begin(self, call: object, address: str, connect: Callable[[str], C]) -> C:
        if address not in self._current:
            self._current[address] = connect(address)
        channel = self._calls[call] = self._current[address]
        return channel

    def end(self, call: object) -> None:
        self._calls.pop(call, None)

    def retire(self, address: str) -> None:
        if address in self._current:
            self._retired.append(self._current.pop(address))

    def take_unused(self) -> list[C]:
        """The retired channels that the caller has to close."""
        unused = [channel for channel in self._retired if channel not in self._calls.copy().values()]
        self._retired = [channel for channel in self._retired if channel not in unused]
        return unused

    def all(self) -> list[C]:
        return [*self._current.values(), *self._retired]


class Stream(Protocol):
    """The responses of one call."""

    async def receive(self, seconds: float) -> bytes | None:
        """The next message, or None at the end. Raises `Failure`, also if none arrives in time."""

    def cancel(self) -> None:
        """Ends the call, unless it has ended."""


class Wakeup(Protocol):
    """Lets one call wait for others."""

    async def wait(self, seconds: float) -> None:
        """Returns early if `wake` is called, or was called since the last wait."""

    def wake(self) -> None: ...


class Background(Protocol):
    """Work that runs beside the program."""

    async def pause(self, seconds: float) -> bool:
        """Lets the work wait. Returns False as soon as it should end."""

    def stop(self) -> None:
        """Asks the work to end, and does not wait for that."""


Work: TypeAlias = Callable[[Background], Coroutine[Any, Any, None]]


class Transport(ABC):
    def __init__(self, credentials: Credentials | None) -> None:
        self.is_closed = False
        # With the id of their process, because a forked child may find the locks of its parent taken.
        self._wakeups: dict[Wakeup, int] = {}
        self.tls: grpc.ChannelCredentials | None = None
        self.headers: tuple[tuple[str, str], ...] = ()
        if credentials is not None:
            if not isinstance(credentials, Credentials):
                raise TypeError("credentials must be Credentials: use Credentials.from_dir for a directory")
            self.tls = grpc.ssl_channel_credentials(credentials.ca, credentials.key, credentials.certificate)
            if credentials.token:
                self.headers = (("authorization", f"Bearer {credentials.token}"),)

    async def call(self, address: str, method: str, request: Message, response: type[M], seconds: float) -> M:
        """One attempt. Raises `Failure`."""
        return response.FromString(await self.call_alone(address, method, request, seconds))

    @abstractmethod
    async def call_alone(self, address: str, method: str, request: Message, seconds: float) -> bytes:
        """One attempt in a request of its own. Raises `Failure`."""

    @abstractmethod
    def open(self, address: str, method: str, request: Message, seconds: float | None = None) -> Stream:
        """Begins a call with many responses. Raises `Failure`."""

    @abstractmethod
    def retire(self, address: str) -> None:
        """Further calls get a new channel. Those that run go on."""

    @abstractmethod
    def _new_wakeup(self) -> Wakeup: ...

    @abstractmethod
    def spawn(self, work: Work) -> Background: ...

    @contextmanager
    def wakeup(self) -> Iterator[Wakeup]:
        """Closing the client wakes it. Check `is_closed` before each wait."""
        wakeup = self._new_wakeup()
        self._wakeups[wakeup] = os.getpid()
        try:
            yield wakeup
        finally:
            del self._wakeups[wakeup]

    def _wake_all(self) -> None:
        for wakeup, pid in self._wakeups.copy().items():
            if pid == os.getpid():
                wakeup.wake()

    async def sleep(self, seconds: float) -> None:
        """Returns early if the client is closed."""
        with self.wakeup() as wakeup:
            if not self.is_closed:
                await wakeup.wait(seconds)

    def failure(self, address: str, error: grpc.RpcError | grpc.aio.AioRpcError) -> failure.Failure:
        if self.is_closed:
            return failure.closed(may_be_applied=True)
        return failure.of_status(address, error.code(), error.details(), error.trailing_metadata())


def silence(address: str, seconds: float) -> failure.Failure:
    return failure.no_response(f"no response from {address} within {seconds:.1f} s", is_timeout=True)
