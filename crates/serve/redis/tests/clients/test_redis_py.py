"""redis-py."""

import asyncio

import redis
import redis.asyncio
from cluster import URLS, ClusterTest


class RedisPy(ClusterTest):
    def test_strings_keep_their_bytes(self) -> None:
        value = bytes(range(256)) * 1000
        self.assertTrue(self.client.set(b"\0\r\n", value))
        self.assertIsNone(self.client.set(b"\0\r\n", "other", nx=True))
        self.assertTrue(self.client.rename(b"\0\r\n", "renamed"))
        self.assertEqual(self.other.mget(b"\0\r\n", "renamed"), [None, value])

    def test_keys_expire(self) -> None:
        self.client.set("long", 1, ex=600)
        self.client.set("short", 1, px=100)
        self.wait_for("the key to expire", lambda: self.other.get("short") is None)
        self.assertIn(self.other.ttl("long"), range(540, 601))

    def test_hashes(self) -> None:
        self.assertEqual(self.client.hset("user", mapping={"name": "Ann", "credit": 1}), 2)
        self.assertEqual(self.client.hincrbyfloat("user", "credit", 0.5), 1.5)
        self.assertEqual(self.other.hgetall("user"), {b"name": b"Ann", b"credit": b"1.5"})
        with self.assertRaisesRegex(redis.ResponseError, "WRONGTYPE"):
            self.client.get("user")

    def test_pipelines_answer_in_order(self) -> None:
        for pipeline in self.client.pipeline(), self.client.pipeline(transaction=False):
            pipeline.set("ann", 10)
            pipeline.incrbyfloat("zoe", 2.5)
            pipeline.mget("ann", "zoe")
            pipeline.delete("ann", "zoe")
            self.assertEqual(pipeline.execute(), [True, 2.5, [b"10", b"2.5"], 2])

    def test_write_through_another_node_aborts_a_watch(self) -> None:
        with self.client.pipeline() as pipeline:
            pipeline.watch("ann")
            self.other.set("ann", 1)
            pipeline.multi()
            pipeline.set("zoe", 1)
            self.assertRaises(redis.WatchError, pipeline.execute)
        self.assertIsNone(self.other.get("zoe"))

    def test_total_is_exact_beyond_the_precision_of_floats(self) -> None:
        self.client.mset({"used:ann": 2**53, "used:zoe": 1, "unrelated": 5})
        total = self.other.execute_command("ISO.AGGREGATE", "used:", "count,sum")
        self.assertEqual((total[b"count"], total[b"sum"]), (b"2", b"9007199254740993"))

    def test_query_takes_parameters_and_returns_strings_and_nulls(self) -> None:
        self.client.hset("user:ann", mapping={"age": 9, "city": "Bern"})
        self.client.hset("user:zoe", mapping={"age": 30})
        sql = 'SELECT _key, age, city FROM "user:" WHERE age > $1'
        result = self.other.execute_command("ISO.QUERY", sql, "PARAMS", 10)
        self.assertEqual(result[b"rows"], [[b"user:zoe", b"30", None]])

    def test_scan_continues_on_another_node(self) -> None:
        keys = [f"{side}:{n}".encode() for side in "az" for n in range(50)]
        self.client.mset(dict.fromkeys(keys, 1))
        cursor, found = self.client.scan()
        self.assertNotEqual(cursor, 0)
        while cursor:
            cursor, page = self.other.scan(cursor)
            found += page
        self.assertCountEqual(found, keys)

    def test_databases_are_separate(self) -> None:
        with redis.Redis.from_url(f"{URLS[0]}/3") as third:
            third.set("key", 3)
            self.assertIsNone(self.client.get("key"))
            self.client.flushdb()
            self.assertEqual(third.get("key"), b"3")

    def test_lock_excludes_clients_of_other_nodes(self) -> None:
        rival = self.other.lock("job")
        with self.client.lock("job", timeout=600) as lock:
            self.assertFalse(rival.acquire(blocking=False))
            self.assertTrue(lock.extend(600))
        self.assertTrue(rival.acquire(blocking=False))

    def test_descriptions_of_the_server_are_parsed(self) -> None:
        self.assertEqual(self.client.info()["redis_mode"], "standalone")
        self.assertEqual(self.client.command()["get"]["arity"], 2)
        self.assertEqual(self.client.client_info()["id"], self.client.client_id())

    def test_concurrent_increments_return_every_number_once(self) -> None:
        async def count(url: str) -> list[int]:
            async with redis.asyncio.Redis.from_url(url) as client:
                return [await client.incr("hits") for _ in range(50)]

        async def count_everywhere() -> list[int]:
            return [n for part in await asyncio.gather(*map(count, URLS * 4)) for n in part]

        self.assertCountEqual(asyncio.run(count_everywhere()), range(1, 200 * len(URLS) + 1))
