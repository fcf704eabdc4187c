"""The speed of the machine. A virtual machine's speed changes with its neighbours, while the load of a run stays fixed."""

import random
import time
import zlib

from harness.intervals import Samples

FIXED_WORK = "fixed work, ms"
TEXT = random.Random(0).randbytes(100_000).hex().encode()


def sample(samples: Samples) -> None:
    """The CPU time of a thread leaves out its waits for a core."""
    began = time.thread_time()
    zlib.compress(TEXT)
    samples.add({FIXED_WORK: 1000 * (time.thread_time() - began)})
