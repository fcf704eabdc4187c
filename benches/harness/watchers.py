"""The loads of the program `watch-load`."""

import json
from dataclasses import dataclass

from harness.banks import Etcd
from harness.cluster import Cluster, Json
from harness.process import output
from harness.results import Figures
from harness.run import Run


@dataclass
class Watched:
    """A cluster of either system. Each load watches through the next server, so that no leader is favoured."""

    run: Run
    servers: list[str]
    meta: str = ""

    @classmethod
    def isotherm(cls, run: Run, cluster: Cluster) -> "Watched":
        return cls(run, [f"http://{node['address']}" for node in cluster.nodes()], cluster.env["ISOTHERM_META"])

    @classmethod
    def etcd(cls, run: Run) -> "Watched":
        return cls(run, Etcd(run).urls)

    def command(self, *args: object) -> list[object]:
        self.servers = [*self.servers[1:], self.servers[0]]
        meta = ["--meta", self.meta] if self.meta else []
        return [self.run.required_tool("watch-load"), "--servers", ",".join(self.servers), *meta, *args]

    def load(self, *args: object) -> Json:
        return dict(json.loads(output(*self.command(*args))))

    def latency(self, writes: int, rate: int) -> Figures:
        load = self.load("latency", "--writes", writes, "--rate", rate)
        return {"p50, ms": load["p50"], "p99, ms": load["p99"], "p50 of the put alone, ms": load["put_p50"]}
