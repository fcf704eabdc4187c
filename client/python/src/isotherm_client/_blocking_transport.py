"""Calls that block their thread."""

import os
import threading
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any, TypeVar, cast

import grpc
from google.protobuf.message import Message

from . import _failure as failure
from ._credentials import Credentials
from ._process import RunningCall, adapt_to_gevent, check_fork
from ._transport import SERVICE, Channels, Transport, Work, options, silence

if TYPE_CHECKING:
    from grpc import _CallIterator

T = TypeVar("T")


def complete(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as done:
        return cast(T, done.value)
    raise AssertionError("a blocking call has awaited something other than its transport")


class BlockingTransport(Transport):
    def __init__(self, credentials: Credentials | None) -> None:
        super().__init__(credentials)
        self._by_process: dict[int, tuple[threading.Lock, Channels[grpc.Channel]]] = {}

    def _own(self) -> "tuple[threading.Lock, Channels[grpc.Channel]]":
        """A forked child must neither use nor close the connections of its parent, and may find their lock taken."""
        return self._by_process.setdefault(os.getpid(), (threading.Lock(), Channels()))

    def _connect(self, address: str) -> grpc.Channel:
        check_fork()
        adapt_to_gevent()
        if self.tls:
            return grpc.secure_channel(address, self.tls, options(address))
        return grpc.insecure_channel(address, options(address))

    def _channel(self, address: str) -> tuple[grpc.Channel, Callable[[], None]]:
        """The channel for one call, and what to call after it."""
        (lock, channels), call = self._own(), object()
        with lock:
            if self.is_closed:
                raise failure.closed()
            for unused in channels.take_unused():
                unused.close()
            return channels.begin(call, address, self._connect), lambda: channels.end(call)

    def retire(self, address: str) -> None:
        lock, channels = self._own()
        with lock:
            channels.retire(address)

    async def call_alone(self, address: str, method: str, request: Message, seconds: float) -> bytes:
        (channel, release), running = self._channel(address), RunningCall()
        try:
            stub: grpc.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(SERVICE + method)
            return stub(request.SerializeToString(), timeout=seconds, metadata=self.headers)
        except grpc.RpcError as error:
            raise self.failure(address, error) from None
        except ValueError:
            # This is how gRPC reports that another thread has closed the channel.
            if self.is_closed:
                raise failure.closed(may_be_applied=True) from None
            raise
        finally:
            running.end()
            release()

    def open(self, address: str, method: str, request: Message, seconds: float | None = None) -> "BlockingStream":
        channel, release = self._channel(address)
        try:
            stub: grpc.UnaryStreamMultiCallable[bytes, bytes] = channel.unary_stream(SERVICE + method)
            call = stub(request.SerializeToString(), timeout=seconds, metadata=self.headers)
            return BlockingStream(self, address, call, release)
        except ValueError:
            release()
            if self.is_closed:
                raise failure.closed() from None
            raise

    def _new_wakeup(self) -> "ThreadWakeup":
        return ThreadWakeup()

    def spawn(self, work: Work) -> "BackgroundThread":
        return BackgroundThread(work)

    def close(self) -> None:
        lock, channels = self._own()
        with lock:
            self.is_closed = True
            opened = channels.all()
        self._wake_all()
        for channel in opened:
            channel.close()


class ThreadWakeup:
    def __init__(self) -> None:
        self._woken = threading.Event()

    async def wait(self, seconds: float) -> None:
        self._woken.wait(min(seconds, threading.TIMEOUT_MAX))
        self._woken.clear()

    def wake(self) -> None:
        self._woken.set()


class BackgroundThread:
    def __init__(self, work: Work) -> None:
        self._stopped = threading.Event()
        threading.Thread(target=lambda: complete(work(self)), name="isotherm", daemon=True).start()

    async def pause(self, seconds: float) -> bool:
        return not self._stopped.wait(seconds)

    def stop(self) -> None:
        self._stopped.set()


class BlockingStream:
    def __init__(
        self, transport: Transport, address: str, call: "_CallIterator[bytes]", release: Callable[[], None]
    ) -> None:
        self._transport, self._address, self._call, self._release = transport, address, call, release
        self._is_cancelled = False
        self._running = RunningCall()
        if not call.add_callback(self._running.end):
            self._running.end()

    async def receive(self, seconds: float) -> bytes | None:
        # gRPC can limit only the whole call, which would also count the time of the consumer.
        watchdog = threading.Timer(seconds, self.cancel)
        watchdog.daemon = True
        watchdog.start()
        try:
            return next(self._call, None)
        except grpc.RpcError as error:
            if self._is_cancelled:
                raise silence(self._address, seconds) from None
            raise self._transport.failure(self._address, error) from None
        except ValueError:
            if self._transport.is_closed:
                raise failure.closed() from None
            raise
        finally:
            watchdog.cancel()

    def cancel(self) -> None:
        self._is_cancelled = True
        self._call.cancel()
        self._running.end()
        self._release()
