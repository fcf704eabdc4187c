"""Child processes, and waiting for conditions."""

import os
import shutil
import subprocess
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A gentle import is the longest single command.
COMMAND_MAX_S = 4 * 3600


class Failed(Exception):
    """The run has no valid result."""


class Skipped(Exception):
    """This machine cannot run the benchmark."""


FAILURES = (Failed, OSError, subprocess.SubprocessError)


def require(condition: object, otherwise: str) -> None:
    if not condition:
        raise Failed(otherwise)


def output(*argv: object) -> str:
    """Runs a command, which must succeed, and returns its output."""
    done = subprocess.run(list(map(str, argv)), capture_output=True, text=True, timeout=COMMAND_MAX_S, check=False)
    require(done.returncode == 0, f"{argv[0]} ended with {done.returncode}: {done.stderr}")
    return done.stdout


@contextmanager
def background(*argv: object, quiet: bool = True) -> Iterator[subprocess.Popen[bytes]]:
    """A process that ends with the block. It gets the time to stop its own children."""
    sink = subprocess.DEVNULL if quiet else None
    with subprocess.Popen(list(map(str, argv)), stdout=sink, stderr=sink) as child:
        try:
            yield child
        finally:
            child.terminate()
            try:
                child.wait(120)
            except subprocess.TimeoutExpired:
                child.kill()


def installed(program: str) -> str | None:
    """The path of a program on the PATH, or in the folders where Debian puts servers."""
    folders = [*os.get_exec_path(), "/usr/sbin", *sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)]
    return shutil.which(program, path=os.pathsep.join(map(str, folders)))


def stat(pid: int) -> list[str]:
    """The fields of proc_pid_stat(5) from the third on."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()


def cpu_seconds(pid: int) -> float:
    """Reads the clock of clock_getcpuclockid(3), because the ticks of /proc are too coarse for short turns."""
    return time.clock_gettime(~pid << 3 | 2)


def family_cpu_seconds(parents: Collection[int]) -> float:
    """The CPU time of processes and their children, including children that have ended."""

    def ended_ticks() -> int:
        return sum(int(ticks) for pid in parents for ticks in stat(pid)[13:15])

    while True:
        ended, seconds = ended_ticks(), 0.0
        for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
            with suppress(OSError):
                if pid in parents or int(stat(pid)[1]) in parents:
                    seconds += cpu_seconds(pid)
        # A child that has ended meanwhile may be in neither sum.
        if ended == ended_ticks():
            return seconds + ended / os.sysconf("SC_CLK_TCK")


def resident_mib(pid: int) -> float:
    return int(stat(pid)[21]) * os.sysconf("SC_PAGE_SIZE") / (1 << 20)


def peak_mib(pid: int) -> float:
    """The most memory that a process has had resident."""
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def read_bytes(pid: int) -> int:
    """The bytes that a process has read from files, including reads from the page cache."""
    return int(Path(f"/proc/{pid}/io").read_text().split()[1])


def has_ended(pid: int) -> bool:
    try:
        fields = stat(pid)
    except OSError:
        return True
    # The other threads of a zombie can still hold its ports and locks.
    return fields[0] == "Z" and fields[17] == "1"


def wait_until(what: str, condition: Callable[[], object], limit_s: float = 600) -> None:
    deadline = time.monotonic() + limit_s
    while not condition():
        require(time.monotonic() < deadline, f"not within {limit_s} s: {what}")
        time.sleep(0.2)
