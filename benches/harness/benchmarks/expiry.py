"""A million keys that expire within one second.

The rows have an index, and 1,000 further rows stay. One client asks for totals and counts until all rows are swept, and
afterwards at timestamps within that second, also by a scan. Each must be exact for its timestamp. These reads compete
with the sweeps. Then `history.retention` is set to 1 s, and the turn waits up to `BENCH_SECONDS` for nine tenths of the
space to return. Memory and space are those of the largest node; space is counted above that of a new node. The peak
memory includes the load. The memory of expiry times ("deadlines") is sampled; its default budget is 32 MiB.
"""

import re
import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from harness import rows
from harness.cluster import Cluster, Json, metric
from harness.process import background, require, resident_mib, wait_until
from harness.results import Figures
from harness.run import Run, Variant

# A row with the value N expires N ms after the first one.
SPREAD_MS, STAYING = 1000, 1000
LOGICAL_BITS = 18


@dataclass
class Observer:
    cluster: Cluster
    rows_per_ms: int
    first_ms: int
    checked: int = 0
    longest_ms: float = 0
    deadline_bytes: float = 0

    def total(self, functions: str, *flags: object) -> Json:
        """Fails unless the total is exact."""
        total: Json = self.cluster.run("aggregate", "--fn", functions, "--explain", "--timeout", "60s", *flags)
        ms = (int(total["at"]) >> LOGICAL_BITS) - self.first_ms
        alive = range(max(ms + 1, 0), SPREAD_MS)
        exact = {"count": STAYING + self.rows_per_ms * len(alive), "sum": STAYING + self.rows_per_ms * sum(alive)}
        for name in functions.split(","):
            require(total[name] == exact[name], f"wrong {name} at {ms} ms {flags}: {total[name]}, not {exact[name]}")
        self.checked += 1
        self.longest_ms = max(self.longest_ms, total["ms"])
        return total

    def sample_memory(self) -> None:
        used = [metric(node, "isotherm_expiry_bytes") for node in self.cluster.nodes()]
        self.deadline_bytes = max(self.deadline_bytes, *used)

    def is_swept(self) -> bool:
        self.sample_memory()
        # Sweeps can name a key twice, but an index answers only if no expired row is left.
        are_named = self.cluster.metric("isotherm_expiry_swept_keys_total") >= self.rows_per_ms * SPREAD_MS
        self.total("count")
        total = self.total("count,sum")
        return are_named and total["count"] == STAYING and all(part["by"] != "scan" for part in total["parts"])


def peak_mib(node: Json) -> float:
    return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{node['pid']}/status").read_text())[0]) / 1024


def turn(run: Run, binary: Path, folder: Path, count: int) -> Figures:
    with run.new_cluster(binary) as cluster:
        new = cluster.disk_mb()
        cluster.run("import", folder / "staying.tsv")
        cluster.run("index", "create", "total", "--fn", "count,sum")
        first = time.time() + run.count("BENCH_LOAD_SECONDS", 20)
        observer = Observer(cluster, count // SPREAD_MS, int(first * 1000))
        args = [cluster.env["ISOTHERM_META"], folder / "expiring.tsv", observer.first_ms]
        with background(run.required_tool("expiring-rows"), *args, quiet=False) as writer:
            while time.time() < first - 1 and not writer.poll():
                observer.sample_memory()
                time.sleep(0.2)
            require(writer.poll() is not None, "the rows were not written in time: raise BENCH_LOAD_SECONDS")
            require(writer.returncode == 0, "the rows could not be written")
        written, resident = cluster.disk_mb() - new, max(resident_mib(node["pid"]) for node in cluster.nodes())
        wait_until("all rows are swept", observer.is_swept, 120)
        figures = {"first deadline to last sweep, s": time.time() - first, "longest total, ms": observer.longest_ms}
        for ms in (-1, 0, SPREAD_MS // 2, SPREAD_MS - 1):
            for way in ([], ["--no-index"]):
                observer.total("count,sum", "--at", (observer.first_ms + ms) << LOGICAL_BITS, *way)
        cluster.run("config", "set", "history.retention", "1s")
        released, limit = time.monotonic(), run.seconds(120)
        while (left := cluster.disk_mb() - new) > written / 10 and time.monotonic() < released + limit:
            time.sleep(1)
        observer.total("count,sum", "--no-index")
        return figures | {
            "exact totals": observer.checked,
            "memory before, MiB": resident,
            "peak memory, MiB": max(map(peak_mib, cluster.nodes())),
            "peak of deadlines, MiB": observer.deadline_bytes / (1 << 20),
            "MB before": written,
            "MB after": left,
            "waited for space, s": time.monotonic() - released,
        }


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    count, folder, letters = run.count("BENCH_ROWS", 1_000_000), run.folder(), rows.LETTERS
    require(count % SPREAD_MS == 0, f"BENCH_ROWS takes a multiple of {SPREAD_MS}")
    with (folder / "expiring.tsv").open("w") as file:
        file.writelines(f"{letters[n % len(letters)]}{n:015}\t{n % SPREAD_MS}\n" for n in range(count))
    (folder / "staying.tsv").write_text("".join(f"{letters[n % len(letters)]}stays{n}\t1\n" for n in range(STAYING)))
    yield Variant(f"{count:,} keys", partial(turn, run, binary, folder, count))


def measure(run: Run) -> None:
    run.alternate(variants)
