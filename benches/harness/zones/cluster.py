"""A cluster with default settings, of which member N and node N run in zone N."""

import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from harness.cluster import Cluster, Command, Json
from harness.process import Skipped, has_ended, installed, output, require, wait_until
from harness.zones.network import ZONES, Network, host

META_PORT, NODE_PORT, REDIS_PORT = 7400, 7410, 7420
# Redis keys with each of these prefixes have their own range.
PREFIXES = [f"k{number}:" for number in range(6)]
SLOW_SYNC_MS = 400


def slow_sync_library(folder: Path, delay_ms: int = SLOW_SYNC_MS) -> Path:
    """The flag `--log-sync-delay` would not do: members lack it, and it needs a restart."""
    if not installed("cc"):
        raise Skipped("slow syncs need a C compiler: install cc")
    library, source = folder / "slow_sync.so", Path(__file__).with_name("slow_sync.c")
    output("cc", "-shared", "-fPIC", "-O2", f"-DSLOW_SYNC_MS={delay_ms}", "-o", library, source)
    return library


class ZonedCluster(Cluster):
    """Commands run in the zone `home`."""

    def __init__(self, binary: Path, folder: Path, network: Network, logs: Path, preload: Path | None) -> None:
        super().__init__(binary, folder, META_PORT, len(ZONES), ())
        self.network, self.logs, self.preload, self.home = network, logs, preload, ZONES[0]
        self.env["ISOTHERM_META"] = ",".join(f"{host(zone)}:{META_PORT}" for zone in ZONES)
        self.servers: dict[str, list[Json]] = {"meta": [], "node": []}
        self.killed: int | None = None

    def up(self, wrapper: Sequence[object] = ()) -> None:
        join = ",".join(f"{zone}={host(zone)}:{META_PORT}" for zone in ZONES)
        has_labels = "--label" in output(self.binary, "meta", "--help")
        for zone in ZONES:
            label = ["--label", f"zone={zone}"] if has_labels else []
            self.serve(wrapper, "meta", zone, META_PORT, "--id", zone, "--join", join, "--bootstrap-ranges", 1, *label)
        wait_until("the members have a leader", partial(self.succeeds, "node", "list"), 60)
        for zone in ZONES:
            redis = f"{host(zone)}:{REDIS_PORT}"
            self.serve(wrapper, "node", zone, NODE_PORT, "--redis-listen", redis, "--label", f"zone={zone}")
            # Ids follow the order of joining.
            wait_until(f"node {zone} joins", partial(self.succeeds, "node", "show", zone), 60)
        wait_until("the cluster is healthy", partial(self.succeeds, "status"), 60)

    def serve(self, wrapper: Sequence[object], role: str, zone: int, port: int, *flags: object) -> None:
        name = f"{role}-{zone}"
        argv = [*wrapper, self.binary, role, "--listen", f"{host(zone)}:{port}", "--data-dir", self.dir / name]
        shim = {"LD_PRELOAD": str(self.preload), "SLOW_SYNC_FILE": str(self.dir / f"{name}.slow")}
        env = self.env | shim if self.preload else self.env
        with (self.logs / f"{name}.log").open("w") as log, self.network.inside(zone):
            words = list(map(str, [*argv, "--insecure", *flags]))
            self.commands.append(subprocess.Popen(words, env=env, stdout=log, stderr=log, text=True))
        self.servers[role].append({"id": zone, "pid": self.commands[-1].pid, "data_dir": self.dir / name})

    def down(self) -> None:
        for command in self.commands:
            with command:
                command.kill()

    def log_files(self) -> list[Path]:
        return sorted(self.logs.glob("*.log"))

    def start(self, *args: object, wrapper: Sequence[object] = ()) -> Command:
        with self.network.inside(self.home):
            return super().start(*args, wrapper=wrapper)

    def nodes(self, kind: str = "nodes") -> list[Json]:
        return self.servers[kind.removesuffix("s")]

    def split(self) -> None:
        for prefix in PREFIXES[1:]:
            self.run("range", "split", f"redis/0/{prefix}")
        wait_until("all ranges are listed", lambda: len(self.leaders()) == len(PREFIXES), 30)

    def lead_from(self, zones: Sequence[int]) -> None:
        """Gives the ranges leaders in these zones in turn."""
        leaders = [zones[part % len(zones)] for part in range(len(PREFIXES))]
        self.place([[leader, *(zone for zone in ZONES if zone != leader)] for leader in leaders])

    def leaders(self) -> list[int | None]:
        return [part["leader"] for part in self.run("range", "list")]

    def zones_from_meta_leader(self) -> list[int]:
        """All zones, beginning with the meta leader's."""
        leaders = [member["id"] for member in self.run("meta", "list") if member["leader"]]
        require(leaders, "the members have no leader")
        return sorted(ZONES, key=lambda zone: (zone - leaders[0]) % len(ZONES))

    def slow_syncs(self, zone: int) -> None:
        for role in self.servers:
            (self.dir / f"{role}-{zone}.slow").touch()

    def kill(self, zone: int) -> None:
        self.killed = zone
        for servers in self.servers.values():
            os.kill(servers[ZONES.index(zone)]["pid"], signal.SIGKILL)

    def verify(self) -> None:
        """Fails if the cluster has had another fault than the intended one."""
        require(self.network.router.poll() is None, "the router between the zones has ended")
        for role, servers in self.servers.items():
            for server in servers:
                require(server["id"] == self.killed or not has_ended(server["pid"]), f"{role} {server['id']} has ended")
        for switch in self.dir.glob("*.slow"):
            require(switch.stat().st_size, f"no sync of {switch.stem} was delayed: use a dynamically linked binary")


@contextmanager
def zoned_cluster(
    binary: Path, round_trip_ms: float, logs: Path | None = None, preload: Path | None = None
) -> Iterator[ZonedCluster]:
    """`preload` is the `slow_sync_library`, which `slow_syncs` needs."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="isotherm-bench.")))
        cluster = ZonedCluster(binary, folder, Network(stack, round_trip_ms), logs or folder, preload)
        cluster.logs.mkdir(parents=True, exist_ok=True)
        stack.callback(cluster.down)
        cluster.up()
        yield cluster
        cluster.check_logs()
