"""Single Redis commands, which prepare and check loads."""

import socket
from collections.abc import Sequence

from harness.process import Failed, require, wait_until

MGET_KEYS = 500


def connect(address: str) -> socket.socket:
    host, _, port = address.rpartition(":")
    return socket.create_connection((host, int(port)), timeout=30)


def encode(*words: str) -> bytes:
    return (f"*{len(words)}\r\n" + "".join(f"${len(word.encode())}\r\n{word}\r\n" for word in words)).encode()


def send(connection: socket.socket, *words: str) -> str:
    """The reply, which must be a string or a number."""
    connection.sendall(encode(*words))
    with connection.makefile("rb") as reply:
        line = reply.readline().decode().strip()
        require(line.startswith(("+", ":", "$")) and line != "$-1", f"{words[0]}: {line or 'the server has closed'}")
        return reply.read(int(line[1:]) + 2)[:-2].decode() if line[0] == "$" else line[1:]


def numbers(connection: socket.socket, keys: Sequence[str]) -> dict[str, int]:
    """The values of counters, all of which must exist."""
    found = {}
    with connection.makefile("rb") as reply:
        for start in range(0, len(keys), MGET_KEYS):
            part = keys[start : start + MGET_KEYS]
            connection.sendall(encode("MGET", *part))
            line = reply.readline().decode().strip()
            require(line == f"*{len(part)}", f"MGET: {line or 'the server has closed'}")
            for key in part:
                value = b"" if reply.readline() == b"$-1\r\n" else reply.readline().strip()
                require(value.isdigit(), f"{key} is missing, or is not a counter")
                found[key] = int(value)
    return found


def call(address: str, *words: str) -> str:
    with connect(address) as connection:
        return send(connection, *words)


def call_when_ready(address: str, *words: str) -> str:
    """Repeats a command until it succeeds, since the server may be starting or may not know a new setting yet."""
    answer = ""

    def succeeds() -> bool:
        nonlocal answer
        try:
            answer = call(address, *words)
        except (Failed, OSError) as error:
            answer = str(error)
            return False
        return True

    try:
        wait_until(f"{address} serves", succeeds, 30)
    except Failed as error:
        raise Failed(f"{error}: {answer}") from error
    return answer
