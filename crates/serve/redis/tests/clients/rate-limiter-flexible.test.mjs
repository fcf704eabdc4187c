import assert from "node:assert/strict";
import { after, beforeEach, describe, test } from "node:test";
import { Redis } from "ioredis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { numbers, urls } from "./cluster.mjs";

const POINTS = 150;
const clients = urls.map((url) => new Redis(url));
const limiters = clients.map((storeClient) => new RateLimiterRedis({ storeClient, points: POINTS, duration: 600 }));

/**
 * Whether the call was allowed, and the count that it has seen. The library rejects both a refused call and a failed one.
 * @param {RateLimiterRedis} limiter
 * @param {string} key
 */
async function consume(limiter, key) {
    try {
        return [true, (await limiter.consume(key)).consumedPoints];
    } catch (error) {
        if (error instanceof RateLimiterRes) return [false, error.consumedPoints];
        throw error;
    }
}

describe("rate-limiter-flexible", () => {
    beforeEach(() => clients[0].flushall());
    after(() => Promise.all(clients.map((client) => client.quit())));

    test("concurrent calls on one connection count exactly and in order, through each node", async () => {
        const count = async (/** @type {RateLimiterRedis} */ limiter, /** @type {number} */ node) => {
            const results = await Promise.all(numbers.map(() => consume(limiter, `node${node}`)));
            assert.deepEqual(results, numbers.map((n) => [n <= POINTS, n]));
            assert.equal((await limiters[0].get(`node${node}`))?.consumedPoints, numbers.length);
        };
        await Promise.all(limiters.map(count));
    });

    test("concurrent calls for different users count separately", async () => {
        const results = await Promise.all(numbers.map((n) => consume(limiters[0], `user${n % 50}`)));
        assert.deepEqual(results, numbers.map((n) => [true, Math.ceil(n / 50)]));
    });
});
