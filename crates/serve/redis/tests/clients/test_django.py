"""The Redis backend of Django's cache."""

from cluster import ClusterTest
from django_caches import BUILT_IN as cache


class DjangoCache(ClusterTest):
    def test_objects_are_added_once_and_deleted(self) -> None:
        self.assertTrue(cache.add("cart", {"items": [1, 2]}))
        self.assertFalse(cache.add("cart", {}))
        self.assertEqual(cache.get("cart"), {"items": [1, 2]})
        self.assertTrue(cache.delete("cart"))
        self.assertNotIn("cart", cache)

    def test_counters(self) -> None:
        self.assertRaises(ValueError, cache.incr, "views")
        self.assertEqual(cache.get_or_set("views", 10), 10)
        self.assertEqual(cache.incr("views", 5), 15)
        self.assertEqual(cache.decr("views"), 14)

    def test_many_keys_with_the_default_timeout(self) -> None:
        pages = {f"{side}:{n}": f"page {n}" for side in "az" for n in range(100)}
        cache.set_many(pages)
        self.assertEqual(cache.get_many([*pages, "absent"]), pages)
        self.assertIn(self.client.ttl(cache.make_key("z:99")), range(240, 301))
        cache.delete_many(list(pages))
        self.assertEqual(cache.get_many(list(pages)), {})

    def test_touch_changes_the_timeout(self) -> None:
        cache.set("page", "text")
        self.assertTrue(cache.touch("page", None))
        self.assertEqual(self.client.ttl(cache.make_key("page")), -1)
        self.assertTrue(cache.touch("page", 1))
        self.wait_for("the page to expire", lambda: cache.get("page") is None)

    def test_clear_empties_the_database(self) -> None:
        cache.set_many({"ann": 1, "zoe": 2})
        self.assertEqual(self.client.dbsize(), 2)
        cache.clear()
        self.assertEqual(self.client.dbsize(), 0)
