"""The cluster that `make test-redis` has started."""

import os
import time
import unittest
from collections.abc import Callable

import redis

URLS = [f"redis://{node}" for node in os.environ["ISOTHERM_REDIS_NODES"].split(",")]


class ClusterTest(unittest.TestCase):
    """Begins with empty databases, and with clients of two different nodes."""

    def setUp(self) -> None:
        self.client = self.enterContext(redis.Redis.from_url(URLS[0]))
        self.other = self.enterContext(redis.Redis.from_url(URLS[1]))
        self.client.flushall()

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 30
        while not condition():
            self.assertLess(time.monotonic(), deadline, f"still waiting for {what}")
            time.sleep(0.05)
