// The cluster that `make test-redis` has started.
import assert from "node:assert/strict";

const nodes = process.env.ISOTHERM_REDIS_NODES;
assert.ok(nodes, "run these tests with `make test-redis`");

export const urls = nodes.split(",").map((node) => `redis://${node}`);
export const numbers = Array.from({ length: 200 }, (_, n) => n + 1);
/** Sorted keys of two ranges. */
export const keys = numbers.flatMap((n) => [`a:${n}`, `z:${n}`]).sort();
