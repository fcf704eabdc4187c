"""Calls that suspend their task."""

import asyncio
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from typing import Any, TypeVar
from weakref import WeakSet

import grpc
from google.protobuf.message import Message

from . import _failure as failure
from ._credentials import Credentials
from ._joining import JOINED, Joiner
from ._process import check_fork
from ._transport import SERVICE, Channels, Transport, Work, options, silence

M = TypeVar("M", bound=Message)


class AsyncTransport(Transport):
    def __init__(self, credentials: Credentials | None) -> None:
        super().__init__(credentials)
        # A channel belongs to the loop that creates it, and a program may create its client before its loop.
        self._channels: Channels[grpc.aio.Channel] = Channels()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._streams: WeakSet[AsyncStream] = WeakSet()
        self._tasks: set[asyncio.Task[None]] = set()
        self._closing: set[asyncio.Task[None]] = set()
        self._joiner, self._joinable = Joiner(self, self._start), 0

    def _connect(self, address: str) -> grpc.aio.Channel:
        check_fork()
        if self.tls:
            return grpc.aio.secure_channel(address, self.tls, options(address))
        return grpc.aio.insecure_channel(address, options(address))

    def _channel(self, address: str) -> tuple[grpc.aio.Channel, Callable[[], None]]:
        """The channel for one call, and what to call after it."""
        if self.is_closed:
            raise failure.closed()
        self._loop = self._loop or asyncio.get_running_loop()
        if self._loop is not asyncio.get_running_loop():
            raise RuntimeError("this AsyncClient was used in another event loop: create one for each loop")
        for unused in self._channels.take_unused():
            task = asyncio.create_task(unused.close(None), name="isotherm")
            self._closing.add(task)
            task.add_done_callback(self._closing.discard)
        call = object()
        return self._channels.begin(call, address, self._connect), lambda: self._channels.end(call)

    def retire(self, address: str) -> None:
        self._channels.retire(address)

    @contextmanager
    def failures(self, address: str) -> Iterator[None]:
        try:
            yield
        except grpc.aio.AioRpcError as error:
            raise self.failure(address, error) from None
        except asyncio.CancelledError:
            # Closing a channel raises this in tasks that were not cancelled.
            task = asyncio.current_task()
            if self.is_closed and task and not task.cancelling():
                raise failure.closed(may_be_applied=True) from None
            raise

    async def call(self, address: str, method: str, request: Message, response: type[M], seconds: float) -> M:
        if method not in JOINED:
            return await super().call(address, method, request, response, seconds)
        self._joinable += 1
        until = time.monotonic() + seconds
        try:
            # A program that makes one call at a time does not even wait for the end of the turn.
            reply = await self._joiner.call(address, method, request, seconds) if self._joinable > 1 else None
            if isinstance(reply, response):
                return reply
            return await super().call(address, method, request, response, max(until - time.monotonic(), 0.001))
        finally:
            self._joinable -= 1

    async def call_alone(self, address: str, method: str, request: Message, seconds: float) -> bytes:
        channel, release = self._channel(address)
        try:
            stub: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(SERVICE + method)
            with self.failures(address):
                return await stub(request.SerializeToString(), timeout=seconds, metadata=self.headers)
        finally:
            release()

    def open(self, address: str, method: str, request: Message, seconds: float | None = None) -> "AsyncStream":
        channel, release = self._channel(address)
        stub: grpc.aio.UnaryStreamMultiCallable[bytes, bytes] = channel.unary_stream(SERVICE + method)
        call = stub(request.SerializeToString(), timeout=seconds, metadata=self.headers)
        stream = AsyncStream(self, address, call, release)
        self._streams.add(stream)
        return stream

    def _new_wakeup(self) -> "TaskWakeup":
        return TaskWakeup()

    def spawn(self, work: Work) -> "BackgroundTask":
        background = BackgroundTask()
        self._start(work(background))
        return background

    def _start(self, work: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
        task = asyncio.create_task(work, name="isotherm")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def close(self) -> None:
        self.is_closed = True
        self._wake_all()
        for stream in self._streams:
            stream.cancel()
        for task in self._tasks:
            task.cancel()
        for channel in self._channels.all():
            await channel.close(None)
        await asyncio.gather(*self._tasks, *self._closing, return_exceptions=True)


class TaskWakeup:
    def __init__(self) -> None:
        self._woken = asyncio.Event()

    async def wait(self, seconds: float) -> None:
        timer = asyncio.get_running_loop().call_later(seconds, self.wake)
        try:
            await self._woken.wait()
        finally:
            timer.cancel()
        self._woken.clear()

    def wake(self) -> None:
        self._woken.set()


class BackgroundTask:
    def __init__(self) -> None:
        self._stopped = asyncio.Event()

    async def pause(self, seconds: float) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._stopped.wait()
        return not self._stopped.is_set()

    def stop(self) -> None:
        self._stopped.set()


class AsyncStream:
    def __init__(
        self,
        transport: AsyncTransport,
        address: str,
        call: "grpc.aio.UnaryStreamCall[bytes, bytes]",
        release: Callable[[], None],
    ) -> None:
        self._transport, self._address, self._release = transport, address, release
        self._call: grpc.aio.UnaryStreamCall[bytes, bytes] | None = call

    async def receive(self, seconds: float) -> bytes | None:
        if self._call is None:
            raise failure.closed()
        try:
            async with asyncio.timeout(seconds):
                with self._transport.failures(self._address):
                    message = await self._call.read()
        except TimeoutError:
            raise silence(self._address, seconds) from None
        return message if isinstance(message, bytes) else None

    def cancel(self) -> None:
        if self._call is not None:
            self._call.cancel()
        # Even a cancelled call keeps its connection open, for as long as an iterator refers to it.
        self._call = None
        self._release()
