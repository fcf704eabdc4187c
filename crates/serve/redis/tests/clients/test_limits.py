"""The fixed window of the rate limiter `limits`, which runs Lua scripts."""

import time
from concurrent.futures import ThreadPoolExecutor

from cluster import URLS, ClusterTest
from limits import parse
from limits.storage import RedisStorage
from limits.strategies import FixedWindowRateLimiter

HOURLY = parse("100/hour")


class FixedWindow(ClusterTest):
    def setUp(self) -> None:
        super().setUp()
        self.storage = RedisStorage(URLS[0])
        self.limiter = FixedWindowRateLimiter(self.storage)

    def test_all_nodes_together_admit_exactly_the_limit(self) -> None:
        # `limits[redis]` installs an older redis-py, whose default is RESP2.
        urls = [*URLS, f"{URLS[0]}?protocol=2"]
        limiters = [FixedWindowRateLimiter(RedisStorage(url)) for url in urls]
        with ThreadPoolExecutor(12) as pool:
            self.assertEqual(sum(pool.map(lambda limiter: limiter.hit(HOURLY, "ann"), limiters * 75)), 100)
        self.assertEqual(self.storage.get(HOURLY.key_for("ann")), 75 * len(urls))

    def test_window_reports_what_is_left(self) -> None:
        self.assertTrue(self.limiter.hit(HOURLY, "ann", cost=30))
        window = self.limiter.get_window_stats(HOURLY, "ann")
        self.assertEqual(window.remaining, 70)
        self.assertAlmostEqual(window.reset_time, time.time() + 3600, delta=60)

    def test_next_window_admits_again(self) -> None:
        limit = parse("1/second")
        self.assertFalse(self.limiter.hit(limit, "ann", cost=2))
        self.wait_for("the next window", lambda: self.limiter.hit(limit, "ann"))

    def test_reset_deletes_only_the_counters(self) -> None:
        self.client.set("unrelated", 1)
        for user in "ann", "max", "zoe":
            self.limiter.hit(HOURLY, user)
        self.limiter.clear(HOURLY, "ann")
        self.assertEqual(self.storage.reset(), 2)
        self.assertEqual(self.client.keys(), [b"unrelated"])
