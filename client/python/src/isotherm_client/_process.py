"""What gRPC needs in a process that uses gevent, or that was forked."""

import functools
import importlib
import os
import sys
import warnings

import grpc

# Before this version, the calls of a child that was forked during a call time out, and can crash its parent.
# From it on they mostly work.
FORKABLE_GRPC = (1, 80)
FORKED = (
    "this process was forked during a call or a watch, which gRPC does not support: "
    "fork before these begin, or let multiprocessing use 'spawn' or 'forkserver'"
)
_running: set["RunningCall"] = set()


class RunningCall:
    """A child inherits these, and so learns what its parent was doing at the fork."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        _running.add(self)

    def end(self) -> None:
        _running.discard(self)


def check_fork() -> None:
    """To be called before a channel is created."""
    if any(call.pid != os.getpid() for call in _running.copy()):
        if tuple(map(int, grpc.__version__.split(".")[:2])) < FORKABLE_GRPC:
            raise RuntimeError(FORKED)
        warnings.warn(FORKED, RuntimeWarning, stacklevel=1)


def adapt_to_gevent() -> None:
    """To be called before a channel is created. A server may patch its workers after it has imported the program."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey and monkey.is_module_patched("threading"):
        _init_gevent()


@functools.cache
def _init_gevent() -> None:
    # gevent turns the thread in which gRPC waits for streams into a greenlet, which would otherwise never yield.
    importlib.import_module("grpc.experimental.gevent").init_gevent()
