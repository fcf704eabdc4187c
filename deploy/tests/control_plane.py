"""etcd, the API server and the controllers of Kubernetes on loopback. There is no machine, so no pod runs."""

import http.client
import json
import os
import secrets
import socket
import ssl
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

CONTROLLERS = "statefulset,deployment,replicaset,job,garbagecollector,serviceaccount,pvc-protection"
# Fewer collections of garbage save these programs much of their time.
ENVIRONMENT = {"PATH": os.environ["PATH"], "GOGC": "400"}


def wait_until(condition: Callable[[], object], what: str, seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s for {what}")
        time.sleep(0.1)


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


class ControlPlane:
    """Its processes and files last until `stack` is closed."""

    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="isotherm-helm.")))
        self.token = secrets.token_hex()
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.connection: http.client.HTTPSConnection | None = None
        self.lock = threading.Lock()
        # The namespaces in which the pods of Jobs succeed. Elsewhere they fail.
        self.jobs_succeed: set[str] = set()
        self.port, etcd_port, peer_port = free_ports(3)
        self.authority = self.folder / "certs/apiserver.crt"
        self.url, etcd = f"https://127.0.0.1:{self.port}", f"http://127.0.0.1:{etcd_port}"
        subprocess.run(["openssl", "genrsa", "-out", self.folder / "key", "2048"], capture_output=True, check=True, timeout=60)
        (self.folder / "tokens").write_text(f"{self.token},test,1,system:masters\n")
        self.start(
            f"etcd --listen-client-urls {etcd} --advertise-client-urls {etcd} --listen-peer-urls http://127.0.0.1:{peer_port}"
            " --unsafe-no-fsync"
        )
        self.start(
            f"kube-apiserver --etcd-servers {etcd} --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port {self.port}"
            " --cert-dir certs --endpoint-reconciler-type none --token-auth-file tokens --authorization-mode RBAC"
            " --service-cluster-ip-range 10.96.0.0/24 --service-account-key-file key --service-account-signing-key-file key"
            f" --service-account-issuer {self.url}"
            # With this, the server fills in a second default of rollingUpdate, which the chart does not set.
            " --feature-gates MaxUnavailableStatefulSet=true"
        )
        wait_until(self.is_ready, "the API server", 180)
        self.start(
            f"kube-controller-manager --kubeconfig {self.environment('default')['KUBECONFIG']} --secure-port 0 --leader-elect=false"
            f" --kube-api-qps 200 --kube-api-burst 200 --controllers {CONTROLLERS}"
        )
        self.stopping = threading.Event()
        machines = threading.Thread(target=self.play_machines)
        machines.start()
        stack.callback(machines.join)
        stack.callback(self.stopping.set)

    def environment(self, namespace: str) -> dict[str, str]:
        """Variables with which programs know this server, and no cluster or proxy of the user."""
        config = {
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": namespace}}],
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": str(self.authority)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
        }
        file = self.folder / f"{namespace}.config"
        file.write_text(json.dumps(config))
        file.chmod(0o600)
        return {**ENVIRONMENT, "HOME": str(self.folder), "KUBECONFIG": str(file)}

    def start(self, line: str) -> None:
        command = line.split()
        with open(self.folder / f"{command[0]}.log", "w") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=ENVIRONMENT, stdout=log, stderr=log)
        self.processes[command[0]] = process
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)

    def is_ready(self) -> bool:
        for name, process in self.processes.items():
            if process.poll() is not None:
                raise RuntimeError(f"{name} has ended: {(self.folder / f'{name}.log').read_text()[-2000:]}")
        try:
            return bool(self.call("GET", "/api/v1/namespaces/default/services/kubernetes"))
        except (OSError, RuntimeError):
            return False

    def call(self, method: str, path: str, body: object = None) -> Any:
        """The reply, or None if there is no such object."""
        form = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": form}
        with self.lock:
            if not self.connection:
                trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                trust.load_verify_locations(self.authority)
                self.connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=trust, timeout=30)
                self.stack.callback(self.connection.close)
            try:
                self.connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
                reply = self.connection.getresponse()
                text = reply.read()
            except OSError:
                self.connection.close()
                self.connection = None
                raise
        if reply.status == 404:
            return None
        if reply.status >= 400:
            raise RuntimeError(f"{method} {path}: {text.decode()}")
        return json.loads(text)

    def play_machines(self) -> None:
        """Reports new pods as ready and their volumes as bound, so that the controllers go on as in a real cluster."""
        while not self.stopping.wait(0.1):
            for pod in self.call("GET", "/api/v1/pods?fieldSelector=status.phase=Pending")["items"]:
                namespace, name = pod["metadata"]["namespace"], pod["metadata"]["name"]
                root = f"/api/v1/namespaces/{namespace}"
                for volume in pod["spec"].get("volumes", []):
                    if claim := volume.get("persistentVolumeClaim"):
                        self.call("PATCH", f"{root}/persistentvolumeclaims/{claim['claimName']}/status", {"status": {"phase": "Bound"}})
                status: object = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
                if pod["spec"]["restartPolicy"] == "Never":
                    status = {"phase": "Succeeded" if namespace in self.jobs_succeed else "Failed"}
                self.call("PATCH", f"{root}/pods/{name}/status", {"status": status})
