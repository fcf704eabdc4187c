import assert from "node:assert/strict";
import { after, beforeEach, describe, test } from "node:test";
import { Redis } from "ioredis";
import { keys, numbers, urls } from "./cluster.mjs";

const client = new Redis(urls[0]);
const other = new Redis(urls[1]);

describe("ioredis", () => {
    beforeEach(() => client.flushall());
    after(() => Promise.all([client.quit(), other.quit()]));

    test("a string keeps its bytes and its deadline", async () => {
        const value = Buffer.from([0, 13, 10, 255]);
        assert.equal(await client.set("session", value, "EX", 600), "OK");
        assert.equal(await client.set("session", "other", "NX"), null);
        assert.deepEqual(await other.getBuffer("session"), value);
        assert.equal(Math.ceil((await other.ttl("session")) / 60), 10);
    });

    test("a hash is read as an object", async () => {
        assert.equal(await client.hset("user", { name: "Ann", visits: 1 }), 2);
        assert.equal(await client.hincrby("user", "visits", 2), 3);
        assert.deepEqual({ ...(await other.hgetall("user")) }, { name: "Ann", visits: "3" });
        await assert.rejects(client.incr("user"), /WRONGTYPE/);
    });

    test("a pipeline answers in order", async () => {
        const replies = await client.pipeline(numbers.map(() => ["incr", "hits"])).exec();
        assert.deepEqual(replies, numbers.map((n) => [null, n]));
    });

    test("a transaction commits unless a watched key has changed", async () => {
        const transfer = () => client.multi().decrby("ann", 5).incrby("zoe", 5).exec();
        await client.watch("ann");
        await other.set("ann", 20);
        assert.equal(await transfer(), null);
        await client.watch("ann");
        assert.deepEqual(await transfer(), [[null, 15], [null, 5]]);
    });

    test("a scan lists every key once", async () => {
        await client.mset(keys.flatMap((key) => [key, "1"]));
        assert.deepEqual((await other.scanStream().toArray()).flat().sort(), keys);
    });

    test("a script counts", async () => {
        assert.equal(await client.eval("return redis.call('incrby', KEYS[1], ARGV[1])", 1, "hits", 7), 7);
        assert.equal(await other.get("hits"), "7");
    });
});
