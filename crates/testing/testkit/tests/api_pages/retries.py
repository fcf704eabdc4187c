"""Runs the program of a page behind a proxy that makes timestamps old and loses a response.

usage: retries.py NODE COMMAND…; the command gets the address of the proxy. Prints the output of its first run.
"""

import subprocess
import sys
import time
from typing import Any

import grpc
from isotherm.v1 import kv_pb2 as pb
from isotherm.v1 import kv_pb2_grpc
from proxy import LONG_AGO, Call, Proxy

NODE = kv_pb2_grpc.KvStub(grpc.insecure_channel(sys.argv[1]))
# Longer than the programs keep a timestamp.
PAUSE_SECONDS = 1.1


class Faults:
    """With `is_late`, the cluster has forgotten the lost result when the retry arrives."""

    def __init__(self, is_late: bool) -> None:
        self.is_late = is_late
        self.timestamps = 0
        self.increments: list[tuple[bytes, int]] = []

    def __call__(self, call: Call) -> Any:
        method, request = call.method, call.request
        if method == "Increment":
            self.increments.append((request.request_id, request.request_since))
            if self.is_late and len(self.increments) == 2:
                request.request_since = LONG_AGO
        response = call.forward()
        if method == "Timestamp":
            self.timestamps += 1
            if self.timestamps == 1:
                response.ts = LONG_AGO
        if method == "Increment" and len(self.increments) == 1:
            time.sleep(PAUSE_SECONDS)
            call.cut()
        return response


def run(faults: Faults) -> subprocess.CompletedProcess[str]:
    with Proxy(pb, sys.argv[1], faults) as proxy:
        return subprocess.run([*sys.argv[2:], proxy.address], capture_output=True, text=True, timeout=120, check=False)


def main() -> None:
    for key in (b"greeting", b"visits"):
        NODE.Delete(pb.DeleteRequest(key=key), timeout=30)

    faults = Faults(is_late=False)
    done = run(faults)
    assert done.returncode == 0, f"a first attempt that has expired must start again: {done.stderr}"
    lost, retry, *later = faults.increments
    assert retry == lost, "a retry must keep its id and its timestamp"
    assert any(since > lost[1] for _, since in later), "an old timestamp must be renewed"
    print(done.stdout, end="")

    faults = Faults(is_late=True)
    assert run(faults).returncode != 0, "a retry that has expired must fail"
    assert len(faults.increments) == 2, "a retry that has expired must not start again"


main()
