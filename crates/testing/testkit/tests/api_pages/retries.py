"""Runs the program of a page behind a proxy that makes timestamps old and loses a response.

usage: retries.py NODE COMMAND…; the command gets the address of the proxy. Prints the output of its first run.
"""

import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from isotherm.v1 import kv_pb2 as pb
from isotherm.v1 import kv_pb2_grpc

NODE = kv_pb2_grpc.KvStub(grpc.insecure_channel(sys.argv[1]))
# Older than the results of any range that has taken a write.
LONG_AGO = 1
# Longer than the programs keep a timestamp.
PAUSE_SECONDS = 1.1


class Proxy:
    """With `is_late`, the cluster has forgotten the lost result when the retry arrives."""

    def __init__(self, is_late: bool) -> None:
        self.is_late = is_late
        self.timestamps = 0
        self.increments: list[tuple[bytes, int]] = []

    def __getattr__(self, method: str) -> Any:
        return lambda request, context: self.call(method, request, context)

    def call(self, method: str, request: Any, context: Any) -> Any:
        if method == "Increment":
            self.increments.append((request.request_id, request.request_since))
            if self.is_late and len(self.increments) == 2:
                request.request_since = LONG_AGO
        try:
            response = getattr(NODE, method)(request, timeout=30)
        except grpc.RpcError as error:
            context.set_trailing_metadata(error.trailing_metadata())
            context.abort(error.code(), error.details())
        if method == "Timestamp":
            self.timestamps += 1
            if self.timestamps == 1:
                response.ts = LONG_AGO
        if method == "Increment" and len(self.increments) == 1:
            time.sleep(PAUSE_SECONDS)
            context.abort(grpc.StatusCode.UNAVAILABLE, "the response is lost")
        return response


def run(proxy: Proxy) -> subprocess.CompletedProcess[str]:
    server = grpc.server(ThreadPoolExecutor(4))
    kv_pb2_grpc.add_KvServicer_to_server(proxy, server)
    command = [*sys.argv[2:], f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"]
    server.start()
    try:
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    finally:
        server.stop(None)


def main() -> None:
    for key in (b"greeting", b"visits"):
        NODE.Delete(pb.DeleteRequest(key=key), timeout=30)

    proxy = Proxy(is_late=False)
    done = run(proxy)
    assert done.returncode == 0, f"a first attempt that has expired must start again: {done.stderr}"
    lost, retry, *later = proxy.increments
    assert retry == lost, "a retry must keep its id and its timestamp"
    assert any(since > lost[1] for _, since in later), "an old timestamp must be renewed"
    print(done.stdout, end="")

    proxy = Proxy(is_late=True)
    assert run(proxy).returncode != 0, "a retry that has expired must fail"
    assert len(proxy.increments) == 2, "a retry that has expired must not start again"


main()
