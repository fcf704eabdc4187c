"""A cluster of real processes on this machine, and the commands that use it."""

import copy
import http.client
import itertools
import json
import os
import signal
import subprocess
from collections.abc import Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any

from harness.process import COMMAND_MAX_S, cpu_seconds, has_ended, require, wait_until

Json = dict[str, Any]
Command = subprocess.Popen[str]
REPLICAS = 3
PANIC = "panicked at"


class Cluster:
    """A cluster that `isotherm up` starts with `flags`."""

    def __init__(self, binary: Path, folder: Path, port: int, members: int, flags: Sequence[object]) -> None:
        # The binary whose `bench` sends the loads. That of a baseline can lack their flags.
        self.generator = binary
        self.binary, self.dir = binary, folder
        self.flags = ["--base-port", port, "--meta-nodes", members, *flags]
        # Every flag has a variable, so the caller's variables could change the load without a trace in the result.
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("ISOTHERM_")}
        self.env["ISOTHERM_META"] = ",".join(f"127.0.0.1:{port + n}" for n in range(members))
        self.env["ISOTHERM_OUTPUT"] = "json"
        self.commands: list[Command] = []
        self.seeds = itertools.count(1)

    def up(self, wrapper: Sequence[object] = ()) -> None:
        """Starts the processes that do not run."""
        started = result(self.start("up", "--detach", "--dir", self.dir / "cluster", *self.flags, wrapper=wrapper))
        if started.get("certs"):
            self.env["ISOTHERM_CERTS"] = started["certs"]

    def down(self) -> None:
        for command in self.commands:
            command.kill()
            command.wait()
        self.succeeds("down", "--dir", self.dir / "cluster")

    def log_files(self) -> list[Path]:
        """The logs of all processes, including the rotated files."""
        return sorted((self.dir / "cluster").glob("*.log*"))

    def check_logs(self) -> None:
        """The panic of a job fails only its request, which a client may repeat without telling."""
        logs = self.log_files()
        require(logs, "the cluster has no logs")
        panicked = [log.name for log in logs if PANIC.encode() in log.read_bytes()]
        require(not panicked, f"a panic in {', '.join(panicked)}")

    def driven_by(self, binary: Path) -> "Cluster":
        """A view of this cluster that runs commands with another binary. `down` of this cluster ends them too."""
        view = copy.copy(self)
        view.binary = binary
        return view

    def start(self, *args: object, wrapper: Sequence[object] = ()) -> Command:
        """Starts a command; `result` waits for it."""
        argv, pipe = list(map(str, [*wrapper, self.binary, *args])), subprocess.PIPE
        self.commands.append(subprocess.Popen(argv, env=self.env, stdout=pipe, stderr=pipe, text=True))
        return self.commands[-1]

    def run(self, *args: object) -> Any:
        return result(self.start(*args))

    def succeeds(self, *args: object) -> bool:
        command = self.start(*args)
        command.communicate(timeout=COMMAND_MAX_S)
        return command.returncode == 0

    def declare(self, name: str, key: str, *columns: str) -> None:
        """The PostgreSQL port serves only declared tables."""
        self.run("table", "create", name, f"--key={key}", *(f"--column={column}" for column in columns))

    def schedule(self, enabled: bool) -> None:
        self.run("config", "set", "scheduler.enabled", str(enabled).lower())

    def lead(self, key: str, node: Json) -> None:
        """Makes a node the leader of the range of a key."""
        transfer = ["range", "transfer-leader", self.run("range", "show", key)["id"], "--to", node["id"]]
        wait_until("the leadership moves", lambda: self.succeeds(*transfer), 60)

    def place(self, places: Sequence[Sequence[int]]) -> None:
        """Moves the ranges, in key order, to these nodes, of which the first leads."""
        parts = self.run("range", "list")
        require(len(parts) == len(places), f"the cluster has {len(parts)} ranges instead of {len(places)}")
        for part, wanted in zip(parts, places, strict=True):
            present = {replica["node"] for replica in part["replicas"]}
            for old, new in zip(present - set(wanted), set(wanted) - present, strict=True):
                self.run("range", "move", part["id"], "--from", old, "--to", new, "--wait")
            if part["leader"] != wanted[0]:
                transfer = partial(self.succeeds, "range", "transfer-leader", part["id"], "--to", wanted[0])
                wait_until("the leadership moves", transfer, 60)

    def nodes(self, kind: str = "nodes") -> list[Json]:
        """The nodes, or with "meta" the members of the meta service."""
        return list(json.loads((self.dir / "cluster/cluster.json").read_text())[kind])

    def running(self) -> list[Json]:
        return [node for node in self.nodes() if not has_ended(node["pid"])]

    def cpu_seconds(self, kind: str = "nodes") -> float:
        return sum(cpu_seconds(node["pid"]) for node in self.nodes(kind))

    def disk_mb(self) -> float:
        """The space of the largest node."""
        return max(allocated_bytes(Path(node["data_dir"])) for node in self.nodes()) / 1e6

    def metric(self, name: str, label: str = "") -> float:
        return sum(metric(node, name, label) for node in self.nodes())


def result(command: Command, code: int = 0) -> Any:
    """The JSON that a command prints."""
    out, err = command.communicate(timeout=COMMAND_MAX_S)
    require(command.returncode == code, f"{command.args!r} ended with {command.returncode}: {err}")
    return json.loads(out or "null")


def allocated_bytes(folder: Path) -> int:
    total = 0
    for path in folder.rglob("*"):
        # Compactions delete files meanwhile.
        with suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def kill(node: Json, how: signal.Signals = signal.SIGKILL) -> None:
    os.kill(node["pid"], how)
    wait_until("the node ends", lambda: has_ended(node["pid"]), 60)


def metric_lines(node: Json) -> list[str]:
    with closing(http.client.HTTPConnection(node["http"], timeout=30)) as connection:
        connection.request("GET", "/metrics")
        response = connection.getresponse()
        require(response.status == 200, f"the metrics of node {node['id']}: status {response.status}")
        return response.read().decode().splitlines()


def metric(node: Json, name: str, label: str = "") -> float:
    return metric_in(metric_lines(node), name, label)


def metric_in(lines: Sequence[str], name: str, label: str = "") -> float:
    """The sum of the values of a metric whose labels contain `label`."""
    return sum(float(line.split()[-1]) for line in lines if line.startswith((name + " ", name + "{")) and label in line)
