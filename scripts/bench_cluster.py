"""A local cluster for the benchmarks that are written in Python. BIN is the path of the isotherm binary."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

BIN = os.environ["BIN"]
PORT = int(os.environ.get("BENCH_PORT", 27700))
IDLE_CORES = 0.15

# By default SIGTERM would end Python without leaving the `with` blocks, and their clusters would keep running.
signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))


class Cluster:
    """Three nodes without a scheduler, for the duration of a `with` block. `flags` are those of `up`."""

    def __init__(self, *flags, port=PORT, ranges=1, binary=BIN):
        self.binary = binary
        self.flags = ["--base-port", port, "--ranges", ranges, *flags]
        self.env = os.environ | {"ISOTHERM_META": f"127.0.0.1:{port}", "ISOTHERM_OUTPUT": "json"}
        self.commands = []

    def __enter__(self):
        self.dir = Path(tempfile.mkdtemp(prefix="isotherm-bench."))
        try:
            self.env["ISOTHERM_CERTS"] = self.up().get("certs", "")
            self.run("config", "set", "scheduler.enabled", "false")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for command in self.commands:
            command.kill()
        self.start("down", "--dir", self.dir / "cluster").communicate()
        shutil.rmtree(self.dir)

    def up(self):
        """Starts the processes that do not run."""
        return self.run("up", "--detach", "--dir", self.dir / "cluster", *self.flags)

    def start(self, *args):
        """Starts a command; `result` or `interrupt` waits for it."""
        argv, pipe = [self.binary, *map(str, args)], subprocess.PIPE
        self.commands.append(subprocess.Popen(argv, env=self.env, stdout=pipe, stderr=pipe, text=True))
        return self.commands[-1]

    def run(self, *args):
        return result(self.start(*args))

    def nodes(self, kind="nodes"):
        return json.loads((self.dir / "cluster/cluster.json").read_text())[kind]

    def cpu_seconds(self, kind="nodes"):
        """CPU time of all nodes so far, or with "meta" of the meta service."""
        stats = [Path(f"/proc/{node['pid']}/stat").read_text().rpartition(") ")[2].split() for node in self.nodes(kind)]
        return sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK")


def result(command, codes=(0,)):
    """The JSON that a command prints."""
    out, err = command.communicate()
    if command.returncode not in codes:
        raise RuntimeError(f"{' '.join(command.args)}: {err}")
    return json.loads(out or "null")


def interrupt(bench):
    """Ends a load, and returns what it has measured so far."""
    bench.send_signal(signal.SIGINT)
    return result(bench, codes=(130,))


def ms(load, quantile):
    """A latency of the result of `bench`, in milliseconds."""
    return round(load["latency_us"][quantile] / 1000, 1)


def metric(node, name, label=""):
    """The sum of the values of a metric whose labels contain `label`."""
    with urllib.request.urlopen(f"http://{node['http']}/metrics", timeout=10) as response:
        lines = response.read().decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith((name + " ", name + "{")) and label in line)


def turns(variants, rounds):
    """Each variant once per round. Every other round is reversed, so that a drift of the machine favours none."""
    for number in range(rounds):
        yield from list(variants)[:: -1 if number % 2 else 1]


def wait_for_idle(running, limit_s=10):
    """Waits for the compactions of one load, which would slow down the next."""
    for _ in range(limit_s * 2):
        before = sum(cluster.cpu_seconds() for cluster in running)
        time.sleep(0.5)
        if sum(cluster.cpu_seconds() for cluster in running) - before < IDLE_CORES / 2:
            return
    print(f"the nodes are still busy after {limit_s} s", file=sys.stderr)


def wait_until(condition, limit_s=600):
    deadline = time.monotonic() + limit_s
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {limit_s} s")
        time.sleep(0.5)


def row(*cells):
    """Prints a row of a table."""
    print("|", " | ".join(f"{cell:,}" if isinstance(cell, int) else str(cell) for cell in cells), "|", flush=True)


def header(*cells):
    print()
    row(*cells)
    print("|---" * len(cells) + "|")
