"""The peaks of a node's memory."""

import http.client
import re
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.cluster import Json, metric_lines
from harness.process import FAILURES
from harness.results import Figures

ANONYMOUS = "peak anonymous memory, MiB"
GAUGES = ("isotherm_memory_pool_bytes{", "process_allocated_memory_bytes ")


def anonymous(node: Json) -> Figures:
    """The kernel's own peaks include pages of files, which it can drop."""
    found = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{node['pid']}/status").read_text())
    return {ANONYMOUS: int(found[1]) / 1024} if found else {}


def gauges(node: Json) -> Figures:
    pairs = (line.rsplit(maxsplit=1) for line in metric_lines(node) if line.startswith(GAUGES))
    return {f"peak {name}, MiB": float(value) / (1 << 20) for name, value in pairs}


@contextmanager
def sampled(node: Json) -> Iterator[Figures]:
    """The peaks during the block. They are printed at its end, also after a failure."""
    peaks, done = anonymous(node), threading.Event()

    def sample(read: Callable[[Json], Figures], pause_s: float) -> None:
        while not done.is_set():
            # The benchmark reports a node that has ended.
            with suppress(*FAILURES, http.client.HTTPException):
                for name, value in read(node).items():
                    peaks[name] = max(value, peaks.get(name, 0))
            done.wait(pause_s)

    # A busy node is slow to send its metrics, which must not delay the other samples.
    threads = [threading.Thread(target=sample, args=args) for args in ((anonymous, 0.02), (gauges, 0.5))]
    for thread in threads:
        thread.start()
    try:
        yield peaks
    finally:
        done.set()
        for thread in threads:
            thread.join()
        for name, value in sorted(peaks.items()):
            print(f"{name}: {value:,.1f}", file=sys.stderr)
