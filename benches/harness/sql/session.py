"""An open connection to a system, through a program that answers the statements on its standard input."""

import os
import select
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from statistics import median

from harness.process import require
from harness.results import Figures
from harness.sql.queries import Query, Table

ANSWER_MAX_S = 300


@dataclass
class Answer:
    ms: float
    unparsed: bytes


class Client(ABC):
    """Times queries, and checks their answers."""

    @abstractmethod
    def ask(self, statement: str) -> Answer: ...

    @abstractmethod
    def rows(self, answer: Answer) -> Table: ...

    def repeat(self, query: Query, seconds: float) -> list[Answer]:
        """Asks at least once. Parsing is left for later, because it would be a pause between the queries."""
        deadline, answers = time.monotonic() + seconds, [self.ask(query.text)]
        while time.monotonic() < deadline:
            answers.append(self.ask(query.text))
        return answers

    def checked(self, query: Query, answers: Sequence[Answer]) -> Figures:
        for answer in answers:
            query.check(self.rows(answer))
        times = [answer.ms for answer in answers]
        return {"time, ms": median(times)} | ({"slowest, ms": max(times)} if len(times) > 1 else {})

    def measure(self, query: Query, seconds: float) -> Figures:
        return self.checked(query, self.repeat(query, seconds))


class Session(Client):
    """The program's errors go to the terminal."""

    def __init__(self, argv: Sequence[object], env: Mapping[str, str] | None = None) -> None:
        self.process = subprocess.Popen(list(map(str, argv)), env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def exchange(self, line: str, end: bytes = b"\n") -> bytes:
        """Sends a line, and returns the output before `end`."""
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()
        reply, pipe = bytearray(), self.process.stdout.fileno()
        while not reply.endswith(end):
            require(select.select([pipe], [], [], ANSWER_MAX_S)[0], f"no answer within {ANSWER_MAX_S} s: {line}")
            part = os.read(pipe, 1 << 16)
            require(part, f"the client has ended without an answer: {line}")
            reply += part
        return bytes(reply[: -len(end)])

    def close(self) -> None:
        if self.process.returncode is not None:
            return
        self.process.kill()
        with suppress(BrokenPipeError):
            self.process.communicate()
