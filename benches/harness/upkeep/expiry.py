"""The cost of an expired row, in a table whose earlier events all have a deadline."""

import itertools
import time
from pathlib import Path

from harness import peaks, stored
from harness.cluster import Cluster, metric_in
from harness.process import read_bytes, require
from harness.results import Figures
from harness.sql.history import MONTH_MS, History

# No row of the history expires during a run.
HISTORY_TTL = "1year"
# A fifth of a million deadlines is twice what the leaders have room for, so they must find further ones in every turn.
MONTH_PARTS = 5
# The rows must outlive their import, which is several times as fast as this.
IMPORTED_PER_S = 25_000
SAMPLE_S, SWEEP_MAX_S = 0.5, 900
SWEPT, SCANS, LAG = "isotherm_expiry_swept_keys_total", "isotherm_expiry_scans_total", "isotherm_expiry_lag_seconds"
HIBERNATE = "range.hibernate_after"


class Expiry:
    def __init__(self, cluster: Cluster, earlier: History, seconds: int) -> None:
        self.cluster, self.earlier, self.rows = cluster, earlier, sum(earlier.shares.values()) // MONTH_PARTS
        self.ttl_s = seconds + self.rows // IMPORTED_PER_S
        self.ends_ms = itertools.count(earlier.start_ms, -MONTH_MS)

    def count(self) -> int:
        return int(self.cluster.run("aggregate", "--fn", "count", "--timeout", "10min")["count"])

    def write_older_month(self, path: Path) -> None:
        """Writes the events of an earlier month in the order of time, in which real events expire."""
        History(path, next(self.ends_ms), 1, self.rows, is_together=self.earlier.is_together)
        lines = path.read_text().splitlines(keepends=True)
        path.write_text("".join(sorted(lines, key=lambda line: line.partition('"time":')[2])))

    def bytes_read(self) -> int:
        return sum(read_bytes(node["pid"]) for node in self.cluster.nodes())

    def wait_for_sweeps(self, counts: stored.Counts) -> Figures:
        """Returns the peaks of the largest node."""
        found: Figures = {}
        end = time.monotonic() + SWEEP_MAX_S
        while True:
            counts.sample()
            for node in self.cluster.nodes():
                lines = counts.latest[node["pid"]]
                now = {"peak of deadlines, MiB": metric_in(lines, "isotherm_expiry_bytes") / (1 << 20)} | peaks.anonymous(node)
                now["files of deadlines, MB"] = metric_in(lines, "isotherm_expiry_file_bytes") / 1e6
                found |= {name: max(value, found.get(name, 0)) for name, value in now.items()}
            # Sweeps can name a key twice, so their number alone does not show that none is left.
            if counts.increase(SWEPT) >= self.rows and not any(metric_in(lines, LAG) for lines in counts.latest.values()):
                return found
            require(time.monotonic() < end, f"only {counts.increase(SWEPT):.0f} of {self.rows} rows were swept in {SWEEP_MAX_S} s")
            time.sleep(SAMPLE_S)

    def turn(self, suffix: str) -> dict[str, Figures]:
        """`suffix` is added to the names of its rows."""
        usual = self.cluster.run("config", "show")[HIBERNATE]
        # Writers keep a real table awake. A sleeping range would put off its sweep for up to a minute.
        self.cluster.run("config", "set", HIBERNATE, "1h")
        try:
            return {name + suffix: found for name, found in self.expire().items()}
        finally:
            self.cluster.run("config", "set", HIBERNATE, usual)

    def expire(self) -> dict[str, Figures]:
        cluster, staying, path = self.cluster, self.count(), self.cluster.dir / "expiring.tsv"
        self.write_older_month(path)
        # Leaders look for deadlines ahead of time, so the counts begin before the import.
        counts, read, cpu_at_import = stored.Counts(cluster), self.bytes_read(), cluster.cpu_seconds()
        due = time.monotonic() + self.ttl_s
        cluster.run("import", path, "--ttl", f"{self.ttl_s}s", "--timeout", "300s")
        added = self.count() - staying
        require(time.monotonic() < due, "rows have expired before all were written: raise BENCH_SECONDS")
        require(added == self.rows, f"the import has added {added} rows instead of {self.rows}")
        time.sleep(max(0, due - time.monotonic()))
        cpu_when_due = cluster.cpu_seconds()
        memory = self.wait_for_sweeps(counts)
        cpu, read, seconds = cluster.cpu_seconds(), self.bytes_read() - read, time.monotonic() - due
        left = self.count()
        require(left == staying, f"the table has {left} rows after the expiry instead of {staying}")
        work = {"bytes read per row": read / self.rows, "scans of a range": counts.increase(SCANS)}
        work |= {"swept keys": counts.increase(SWEPT), "first deadline to last sweep, s": seconds}
        spent = {"CPU of the nodes, µs": cpu - cpu_when_due, "with the import": cpu - cpu_at_import}
        spent |= {f"class {name}": used for name, used in counts.cpu_by_class().items()}
        return {
            "work of expiry": work,
            "CPU per expired row": {name: used * 1e6 / self.rows for name, used in spent.items()},
            "memory of expiry": memory,
        }
