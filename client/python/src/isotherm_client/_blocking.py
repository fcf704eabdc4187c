"""The blocking client. It runs the coroutines of `Calls` over a transport that never suspends them."""

import functools
import inspect
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Iterable
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from . import _transaction as transaction
from ._attempts import Session
from ._blocking_transport import BlockingTransport, complete
from ._calls import ATTEMPT_TIMEOUT_S, TIMEOUT_S, Calls
from ._credentials import Credentials
from ._values import Duration, Key, parse_json

P = ParamSpec("P")
T = TypeVar("T")


def _iterate(items: AsyncGenerator[T, None]) -> Generator[T, None, None]:
    try:
        while True:
            yield complete(items.asend(None))
    except StopAsyncIteration:
        return
    finally:
        complete(items.aclose())


def _call(method: Callable[Concatenate[Calls, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate["Client", P], T]:
    @functools.wraps(method)
    def blocking(client: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return complete(method(client._calls, *args, **kwargs))

    return blocking


def _iterator(
    method: Callable[Concatenate[Calls, P], AsyncGenerator[T, None]],
) -> Callable[Concatenate["Client", P], Generator[T, None, None]]:
    @functools.wraps(method)
    def blocking(client: "Client", /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        return _iterate(method(client._calls, *args, **kwargs))

    return blocking


class Transaction(transaction.Buffer):
    """What `Client.transaction` gives to its function."""

    def get(self, key: Key) -> bytes | None:
        """The value at the timestamp of this run, with the effects of its earlier writes."""
        return complete(self._get(key))

    def get_json(self, key: Key) -> Any:
        """The same, parsed. None if the key is absent."""
        return parse_json(key, self.get(key))


class Client:
    """A client that threads can share. It connects at its first call.

    `timeout` limits a call with all its retries, and `attempt_timeout` each of them.
    """

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        credentials: Credentials | None = None,
        timeout: Duration = TIMEOUT_S,
        attempt_timeout: Duration = ATTEMPT_TIMEOUT_S,
    ) -> None:
        self._transport = BlockingTransport(credentials)
        self._session = Session(addresses, self._transport, timeout, attempt_timeout)
        self._calls = Calls(self._session)

    get = _call(Calls.get)
    get_json = _call(Calls.get_json)
    get_entry = _call(Calls.get_entry)
    get_many = _call(Calls.get_many)
    timestamp = _call(Calls.timestamp)
    put = _call(Calls.put)
    delete = _call(Calls.delete)
    compare_and_set = _call(Calls.compare_and_set)
    increment = _call(Calls.increment)
    add = _call(Calls.add)
    expire = _call(Calls.expire)
    persist = _call(Calls.persist)
    ttl = _call(Calls.ttl)
    batch = _call(Calls.batch)
    transact = _call(Calls.transact)
    transact_many = _call(Calls.transact_many)
    query = _call(Calls.query)
    insert = _call(Calls.insert)
    execute = _call(Calls.execute)
    execute_block = _call(Calls.execute_block)
    scan = _iterator(Calls.scan)
    watch = _iterator(Calls.watch)
    watch_query = _iterator(Calls.watch_query)

    def transaction(self, function: Callable[[Transaction], T], *, timeout: Duration | None = None) -> T:
        """Runs `function`, commits its writes, and returns its value. If a key that it read has changed, it runs again.

        So it should have no other effects. `timeout` limits when a run may begin, and each request of a run.
        """

        async def run(txn: Transaction) -> T:
            value = function(txn)
            if inspect.iscoroutine(value):
                value.close()
                raise TypeError("Client.transaction cannot run a coroutine function: use AsyncClient")
            return value

        return complete(transaction.run(self._session.attempts(timeout), Transaction, run))

    def close(self) -> None:
        """Closes the connections. Calls that are running in other threads fail."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
