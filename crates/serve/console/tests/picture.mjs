// Takes the picture of the README: the heat map of a real cluster that counts the usage of customers, one of whom is
// busy at a time. It takes two minutes:
//
//     BIN=$(command -v isotherm) PICTURE=docs/book/heat-map.png scripts/test-pages.sh picture.mjs

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";

const { BIN, CHROMIUM, CLUSTER, ISOTHERM_META, PICTURE } = process.env;
const QUIET = ["quic", "background-networking", "component-update", "sync"].map((what) => `--disable-${what}`);
const CUSTOMERS = ["acme", "bluebird", "contoso", "globex", "hooli", "initech", "northwind", "umbrella"];
const USERS = Array.from({ length: 900 }, (_, n) => 100 + n);
const BUSY_IN_TURN = ["globex", "northwind", "bluebird"];
const TURN_MS = 40_000;
const BUSY_SHARE = 0.97;
const CLIENTS = 12;

const isotherm = (...args) => execFileSync(BIN, args, { encoding: "utf8" });
const anyOf = (list) => list[Math.floor(Math.random() * list.length)];

/** Increments counters through the Redis port at `address` for one turn. */
async function count(address, busy) {
    const [host, port] = address.split(":");
    const socket = connect(Number(port), host);
    const send = () => socket.write(`INCR ${Math.random() < BUSY_SHARE ? busy : anyOf(CUSTOMERS)}:${anyOf(USERS)}\r\n`);
    const end = Date.now() + TURN_MS;
    send();
    for await (const reply of createInterface({ input: socket, crlfDelay: Infinity })) {
        assert.match(reply, /^:\d+$/);
        if (Date.now() > end) break;
        await sleep(20);
        send();
    }
    socket.destroy();
}

assert.ok(PICTURE, "set PICTURE to the file for the picture");
const port = ISOTHERM_META.split(":")[1];
const cluster = JSON.parse(isotherm("up", "--detach", "--redis", "--dir", CLUSTER, "--base-port", port, "--ranges", "1", "-o", "json"));
// The nodes share their cores, so no split would have a predicted gain. The low threshold lets a light load suffice.
isotherm("config", "set", "split.hot_cores", "0.04");
for (const customer of CUSTOMERS.slice(1)) isotherm("range", "split", `redis/0/${customer}`);
for (const busy of BUSY_IN_TURN) {
    await Promise.all(Array.from({ length: CLIENTS }, (_, n) => count(cluster.redis[n % cluster.redis.length], busy)));
}

const browser = await chromium.launch({ executablePath: CHROMIUM, args: QUIET });
try {
    const page = await browser.newPage({ viewport: { width: 1280, height: 820 } });
    await page.goto(`${cluster.console}/#load`);
    await page.getByLabel("Show").selectOption("writes");
    await page.hover("canvas.map");
    const map = await page.locator("canvas.map").boundingBox();
    await page.screenshot({ path: PICTURE, clip: { x: 0, y: 0, width: 1280, height: map.y + map.height + 4 } });
} finally {
    await browser.close();
}
