"""The cache backend django-redis."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from cluster import ClusterTest
from django_caches import DJANGO_REDIS

# The library declares no types for the methods that it adds.
cache: Any = DJANGO_REDIS


class DjangoRedis(ClusterTest):
    def test_concurrent_increments_all_count(self) -> None:
        # If its script is refused, the library silently falls back to GET and SET.
        cache.set("hits", 0)
        with ThreadPoolExecutor(8) as threads:
            counts = sorted(threads.map(cache.incr, ["hits"] * 400))
        self.assertEqual(cache.get("hits"), 400)
        self.assertEqual(counts, list(range(1, 401)))

    def test_ten_thousand_keys_are_set_and_deleted_by_pattern(self) -> None:
        pages = {f"{side}:page:{n}": f"page {n}" for side in "az" for n in range(5000)}
        cache.set("other", 1)
        cache.set_many(pages)
        self.assertEqual(cache.get_many(list(pages)), pages)
        self.assertIn(cache.ttl("z:page:4999"), range(200, 301))
        self.assertEqual(cache.delete_pattern("*:page:*"), len(pages))
        self.assertEqual(cache.keys("*"), ["other"])

    def test_lock_is_held_once_and_released(self) -> None:
        with cache.lock("job", timeout=60):
            self.assertFalse(cache.lock("job").acquire(blocking=False))
        self.assertTrue(cache.lock("job").acquire(blocking=False))
