"""The client for asyncio."""

import inspect
from collections.abc import Awaitable, Callable, Iterable
from typing import Self, TypeVar

from . import _transaction as transaction
from ._asyncio_transport import AsyncTransport
from ._attempts import Session
from ._calls import ATTEMPT_TIMEOUT_S, TIMEOUT_S, Calls
from ._credentials import Credentials
from ._transaction import AsyncTransaction
from ._values import Duration

T = TypeVar("T")


class AsyncClient(Calls):
    """A client for the tasks of one event loop. It connects at its first call.

    `timeout` limits a call with all its retries, and `attempt_timeout` each of them. A write whose task is cancelled
    may still be applied.
    """

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        credentials: Credentials | None = None,
        timeout: Duration = TIMEOUT_S,
        attempt_timeout: Duration = ATTEMPT_TIMEOUT_S,
    ) -> None:
        self._transport = AsyncTransport(credentials)
        super().__init__(Session(addresses, self._transport, timeout, attempt_timeout))

    async def transaction(
        self, function: Callable[[AsyncTransaction], Awaitable[T]], *, timeout: Duration | None = None
    ) -> T:
        """Runs `function`, commits its writes, and returns its value. If a key that it read has changed, it runs again.

        So it should have no other effects. `timeout` limits when a run may begin, and each request of a run.
        """

        def run(txn: AsyncTransaction) -> Awaitable[T]:
            running = function(txn)
            if not inspect.isawaitable(running):
                raise TypeError("AsyncClient.transaction needs a coroutine function: define it with `async def`")
            return running

        return await transaction.run(self._session.attempts(timeout), AsyncTransaction, run)

    async def close(self) -> None:
        """Closes the connections. Calls that are running fail."""
        await self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
