"""Queries on bare sockets, by gRPC and by PostgreSQL's protocol.

Python's drivers for the two differ by more than the node's ports do. These clients only collect bytes while the clock runs.
"""

import io
import itertools
import re
import socket
import struct
import time
from collections.abc import Callable, Iterator
from datetime import datetime
from decimal import Decimal

from harness.process import Failed, require
from harness.sql.queries import Table
from harness.sql.session import ANSWER_MAX_S, Answer, Client

# HTTP/2's frame types, flags, and one setting.
DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
INITIAL_WINDOW_SIZE, WINDOW_BYTES = 4, 1 << 30
# Numbers of fields in kv.proto.
ROWS, SUMMARY, WARNING, NUMBER = 2, 3, 1, 2
# The OIDs of `int8` and `numeric`.
NUMBER_TYPES = (20, 1700)
READY = b"Z\0\0\0\5"


class Connection(Client):
    def __init__(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        self.socket = socket.create_connection((host, int(port)), ANSWER_MAX_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def receive(self) -> bytes:
        part = self.socket.recv(1 << 16)
        require(part, "the node has closed the connection")
        return part

    def timed(self, request: bytes, collect: Callable[[], bytes]) -> Answer:
        started = time.perf_counter()
        self.socket.sendall(request)
        reply = collect()
        return Answer((time.perf_counter() - started) * 1000, reply)

    def close(self) -> None:
        self.socket.close()


def messages(data: bytes, uncounted: int) -> Iterator[tuple[bytes, bytes]]:
    """In both protocols a message is a byte, a length and a body. The length leaves out the first `uncounted` bytes."""
    at = 0
    while at < len(data):
        tag, length = struct.unpack_from(">cI", data, at)
        yield tag, data[at + 5 : at + uncounted + length]
        at += uncounted + length


def frame(kind: int, flags: int, stream: int, body: bytes) -> bytes:
    return struct.pack(">IBI", len(body) << 8 | kind, flags, stream) + body


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def fields(data: bytes) -> Iterator[tuple[int, bytes]]:
    """The fields of a protobuf that have a length. Its other fields must be varints."""
    rest = iter(data)

    def number() -> int:
        byte = next(rest)
        return byte if byte < 128 else byte & 127 | number() << 7

    for key in rest:
        length = number()
        if key & 7 == 2:
            yield key >> 3, bytes(itertools.islice(rest, length))


class Grpc(Connection):
    def __init__(self, address: str) -> None:
        super().__init__(address)
        self.streams, self.unread = itertools.count(1, 2), bytearray()
        headers = {":method": "POST", ":scheme": "http", ":authority": address, ":path": "/isotherm.v1.Kv/Query"}
        headers |= {"content-type": "application/grpc", "te": "trailers"}
        self.headers = "".join(f"\0{len(name):c}{name}{len(text):c}{text}" for name, text in headers.items()).encode()
        settings = frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, WINDOW_BYTES))
        window = frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW_BYTES))
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + settings + window)

    def ask(self, statement: str) -> Answer:
        stream, request = next(self.streams), b"\n" + varint(len(statement.encode())) + statement.encode()
        data = frame(DATA, END_STREAM, stream, struct.pack(">xI", len(request)) + request)
        return self.timed(frame(HEADERS, END_HEADERS, stream, self.headers) + data, self.collect)

    def collect(self) -> bytes:
        reply, unread = bytearray(), self.unread
        while True:
            while len(unread) < (end := 9 + int.from_bytes(unread[:3], "big")):
                unread += self.receive()
            kind, flags, body = unread[3], unread[4], unread[9:end]
            del unread[:end]
            if kind == DATA:
                reply += body
            elif kind in (RESET, GOAWAY) or (kind == HEADERS and flags & END_STREAM):
                return bytes(reply)
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.socket.sendall(frame(kind, ACK, 0, bytes(body) if kind == PING else b""))

    def rows(self, answer: Answer) -> Table:
        parts = [part for _, body in messages(answer.unparsed, 5) for part in fields(body)]
        require(parts and parts[-1][0] == SUMMARY, "the query has failed: `isotherm sql` says why")
        require(WARNING not in dict(fields(parts[-1][1])), f"a warning: {parts[-1][1]!r}")
        rows = (row for kind, part in parts if kind == ROWS for _, row in fields(part))
        return [[cell(text, kind == NUMBER) for _, value in fields(row) for kind, text in fields(value)] for row in rows]


def cell(text: bytes, is_number: bool) -> Decimal | str:
    """A time becomes its seconds since 1970, because the ports spell it differently."""
    if is_number:
        return Decimal(text.decode())
    if found := re.fullmatch(r"(.{10}[T ]\d\d:\d\d:\d\d)(?:Z|([+-]\d\d))", text.decode()):
        return Decimal(datetime.fromisoformat(f"{found[1]}{found[2] or '+00'}:00").timestamp())
    return text.decode()


def message(tag: str, body: str) -> bytes:
    return tag.encode() + struct.pack(">I", 4 + len(body.encode())) + body.encode()


class Port(Connection):
    """An extended query is parsed, bound, described and run anew each time, in one round trip. It can have one short parameter."""

    def __init__(self, address: str, zone: str = "UTC", *, is_extended: bool = False, parameter: str | None = None) -> None:
        super().__init__(address)
        self.is_extended = is_extended
        self.values = "\0\0" if parameter is None else f"\0\1{len(parameter.encode()).to_bytes(4, 'big').decode()}{parameter}"
        startup = message("", f"\0\3\0\0user\0isotherm\0database\0isotherm\0TimeZone\0{zone}\0\0")
        self.timed(startup, self.collect)

    def ask(self, statement: str) -> Answer:
        extended = {"P": f"\0{statement}\0\0\0", "B": f"\0\0\0\0{self.values}\0\0", "D": "P\0", "E": "\0" * 5, "S": ""}
        parts = extended if self.is_extended else {"Q": f"{statement}\0"}
        return self.timed(b"".join(itertools.starmap(message, parts.items())), self.collect)

    def collect(self) -> bytes:
        reply = bytearray()
        # No value of the benchmark ends in Z, so no row looks like this.
        while reply[-6:-1] != READY:
            try:
                reply += self.receive()
            except Failed as error:
                # A fatal error comes last.
                raise Failed(f"{error} after {bytes(reply[-200:])!r}") from None
        return bytes(reply)

    def replies(self, data: bytes) -> Iterator[tuple[bytes, bytes]]:
        for tag, body in messages(data, 1):
            if tag in b"EN":
                raise Failed(f"an error or a notice: {body!r}")
            yield tag, body

    def count(self, statement: str, pause_s: float = 0) -> int:
        """The number of rows that arrive. It begins to read them after a pause."""
        self.socket.sendall(message("Q", f"{statement}\0"))
        time.sleep(pause_s)
        return sum(tag in b"Dd" for tag, _ in self.replies(self.collect()))

    def rows(self, answer: Answer) -> Table:
        types: list[int] = []
        rows: Table = []
        for tag, body in self.replies(answer.unparsed):
            if tag == b"T":
                types = [int.from_bytes(oid, "big") for oid in re.findall(rb"(?s).*?\0.{6}(.{4}).{8}", body[2:])]
            elif tag == b"D":
                read = io.BytesIO(body[2:]).read
                rows.append([cell(read(int.from_bytes(read(4), "big")), oid in NUMBER_TYPES) for oid in types])
        return rows
