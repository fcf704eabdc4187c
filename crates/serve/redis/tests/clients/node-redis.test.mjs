import assert from "node:assert/strict";
import { after, beforeEach, describe, test } from "node:test";
import { createClient, WatchError } from "redis";
import { keys, numbers, urls } from "./cluster.mjs";

const client = await createClient({ url: urls[0] }).connect();
const other = await createClient({ url: urls[1] }).connect();

describe("node-redis", () => {
    beforeEach(() => client.flushAll());
    after(() => Promise.all([client.close(), other.close()]));

    test("a string keeps its text and its deadline", async () => {
        assert.equal(await client.set("session", "20 °C", { expiration: { type: "EX", value: 600 } }), "OK");
        assert.deepEqual(await other.mGet(["session", "absent"]), ["20 °C", null]);
        assert.equal(Math.ceil((await other.ttl("session")) / 60), 10);
    });

    test("a hash is read as an object", async () => {
        assert.equal(await client.hSet("user", { name: "Ann", credit: 1 }), 2);
        assert.equal(await client.hIncrByFloat("user", "credit", 0.5), "1.5");
        assert.deepEqual({ ...(await other.hGetAll("user")) }, { name: "Ann", credit: "1.5" });
        await assert.rejects(client.get("user"), /WRONGTYPE/);
    });

    test("commands that are sent together answer in order", async () => {
        assert.deepEqual(await Promise.all(numbers.map(() => client.incr("hits"))), numbers);
    });

    test("a transaction commits unless a watched key has changed", async () => {
        const transfer = () => client.multi().decrBy("ann", 5).incrBy("zoe", 5).exec();
        await client.watch("ann");
        await other.set("ann", 20);
        await assert.rejects(transfer(), WatchError);
        await client.watch("ann");
        assert.deepEqual(await transfer(), [15, 5]);
    });

    test("a scan lists every key once", async () => {
        await client.mSet(keys.flatMap((key) => [key, "1"]));
        const found = [];
        for await (const page of other.scanIterator()) {
            found.push(...page);
        }
        assert.deepEqual(found.sort(), keys);
    });

    test("a loaded script runs by its digest", async () => {
        const digest = await client.scriptLoad("return redis.call('incrby', KEYS[1], ARGV[1])");
        assert.equal(await client.evalSha(digest, { keys: ["hits"], arguments: ["7"] }), 7);
        assert.equal(await other.get("hits"), "7");
    });
});
