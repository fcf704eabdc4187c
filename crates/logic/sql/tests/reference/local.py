"""A cluster on this machine, and `isotherm sql` as its client."""

import json
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal
from enum import Enum
from typing import NamedTuple

from harness.cluster import Cluster
from harness.process import Failed
from harness.temporary import temporary_cluster

Value = Decimal | str | bool | None
ANSWER_MAX_S = 60


@contextmanager
def new_cluster(nodes: int = 3, env: Mapping[str, str] | None = None) -> Iterator[Cluster]:
    """It has one range, which only the test divides."""
    with temporary_cluster("--nodes", nodes, "--ranges", 1, "--redis", env=env) as cluster:
        cluster.schedule(False)
        yield cluster


def spread_leaders(cluster: Cluster, keys: list[str]) -> None:
    """Lets each node lead the range of one of the keys, so that partial results cross the network."""
    for key, node in zip(keys, cluster.nodes(), strict=True):
        cluster.lead(key, node)


class DataError(Enum):
    """The errors about stored values, each with a part of its messages."""

    VALUE = "cannot be computed"
    BROKEN = "has no valid JSON"
    ORDER = "if bytes are meant"
    SPELLINGS = "spellings"
    TYPES = "values of different types are compared"


class Refused(Exception):
    """The command has ended with an error."""

    @property
    def kind(self) -> DataError | None:
        return next((one for one in DataError if one.value in str(self)), None)


class Warned(NamedTuple):
    code: str
    message: str
    number: int


@dataclass(frozen=True)
class Answer:
    columns: list[str]
    rows: list[list[Value]]
    warnings: list[Warned]
    rows_read: int
    ranges: int

    @property
    def codes(self) -> frozenset[str]:
        return frozenset(warning.code for warning in self.warnings)


class Shell:
    """One process answers many statements, because its start takes longer than most of them."""

    def __init__(self, cluster: Cluster, *flags: str) -> None:
        self.cluster, self.flags = cluster, flags
        self.process: subprocess.Popen[bytes] | None = None
        self.errors = cluster.dir / f"shell-{id(self)}.log"

    def ask(self, statement: str) -> Answer:
        process = self.process = self.process or self.start()
        assert process.stdin and process.stdout
        watchdog = threading.Timer(ANSWER_MAX_S, process.kill)
        watchdog.start()
        try:
            process.stdin.write(f"{statement.rstrip().removesuffix(';')};\n".encode())
            process.stdin.flush()
            line = process.stdout.readline()
            answer = json.loads(line, parse_float=Decimal, parse_int=Decimal) if line.endswith(b"}\n") else {}
            if "rows_read" not in answer:
                code = process.wait()
                self.close()
                if code < 0:
                    raise Failed(f"signal {-code}, or no answer within {ANSWER_MAX_S} s: {statement}")
                raise Refused(f"exit code {code}: {self.errors.read_text().rpartition('isotherm: ')[2].strip()}")
        finally:
            watchdog.cancel()
        warnings = [Warned(one["code"], one["message"], int(one["count"])) for one in answer["warnings"]]
        return Answer(answer["columns"], answer["rows"], warnings, int(answer["rows_read"]), int(answer["ranges"]))

    def start(self) -> subprocess.Popen[bytes]:
        argv, pipe = [str(self.cluster.binary), "sql", *self.flags], subprocess.PIPE
        with self.errors.open("wb") as errors:
            return subprocess.Popen(argv, env=self.cluster.env, stdin=pipe, stdout=pipe, stderr=errors)

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.communicate()
            self.process = None
