"""A proxy for `isotherm.v1.Kv` that records calls, and lets a test disturb them. `client/tests` uses it too."""

import copy
import functools
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Self

import grpc

# Older than the results of any range that has taken a write.
LONG_AGO = 1
WAIT_MAX_S = 120
# Clients may ping as often as they like, as they may with a node.
OPTIONS = [("grpc.http2.max_ping_strikes", 0), ("grpc.max_receive_message_length", -1)]


class Call:
    """`number` counts the calls of a method from 1. `received` keeps what the client sent, if `request` is changed."""

    def __init__(self, method: str, number: int, request: Any, stub: Any, context: Any) -> None:
        self.method, self.number, self.request, self.received = method, number, request, copy.deepcopy(request)
        self.stub, self.context = stub, context
        self.ended = threading.Event()
        if not context.add_callback(self.ended.set):
            self.ended.set()

    def forward(self) -> Any:
        """The response of the node, or an iterator of them. Its error ends the call."""
        try:
            response = self.stub(self.request, timeout=WAIT_MAX_S)
        except grpc.RpcError as error:
            self.fail(error)
        return self.messages(response) if isinstance(response, Iterator) else response

    def messages(self, stream: Any) -> Iterator[Any]:
        self.context.add_callback(stream.cancel)
        try:
            yield from stream
        except grpc.RpcError as error:
            self.fail(error)

    def fail(self, error: Any) -> None:
        self.context.set_trailing_metadata(error.trailing_metadata() or ())
        self.context.abort(error.code(), error.details())

    def cut(self) -> None:
        """Ends the call as a broken connection does."""
        self.context.abort(grpc.StatusCode.UNAVAILABLE, "the response is lost")

    def hold(self) -> None:
        """Says nothing until the client leaves."""
        self.ended.wait(WAIT_MAX_S)
        self.cut()


class Proxy:
    """`pb` is the module with the messages. `fault` gets each call, and returns what the client receives."""

    def __init__(self, pb: Any, node: str, fault: Callable[[Call], Any] = Call.forward) -> None:
        self.fault = fault
        self.all: list[Call] = []
        self.lock = threading.Lock()
        self.node = grpc.insecure_channel(node, OPTIONS)
        service, handlers = pb.DESCRIPTOR.services_by_name["Kv"], {}
        for method in service.methods:
            request, response = getattr(pb, method.input_type.name), getattr(pb, method.output_type.name)
            kind = "unary_stream" if method.server_streaming else "unary_unary"
            path = f"/{service.full_name}/{method.name}"
            stub = getattr(self.node, kind)(path, request.SerializeToString, response.FromString)
            serve = functools.partial(self.serve, method.name, stub)
            handler = getattr(grpc, f"{kind}_rpc_method_handler")
            handlers[method.name] = handler(serve, request.FromString, response.SerializeToString)
        generic = grpc.method_handlers_generic_handler(service.full_name, handlers)
        self.server = grpc.server(ThreadPoolExecutor(32), [generic], options=OPTIONS)
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"

    def serve(self, method: str, stub: Any, request: Any, context: Any) -> Any:
        with self.lock:
            call = Call(method, len(self.calls(method)) + 1, request, stub, context)
            self.all.append(call)
        return self.fault(call)

    def calls(self, method: str) -> list[Call]:
        return [call for call in self.all if call.method == method]

    def __enter__(self) -> Self:
        self.server.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.server.stop(None).wait()
        self.node.close()
