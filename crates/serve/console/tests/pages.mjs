// Uses the console in Chromium, as an operator does, while a node is killed and ranges are split.
// `make test SUITE=console` starts the cluster and calls this with the environment that is read here.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { chromium } from "playwright-core";

const { BIN, CONSOLE, CHROMIUM, CLUSTER, PICTURE } = process.env;
const QUIET = ["quic", "background-networking", "component-update", "sync"].map((what) => `--disable-${what}`);

let browser;
let page;
const errors = [];

/** Repeats `read` until it returns something true. */
async function until(what, read, seconds = 60) {
    const deadline = Date.now() + seconds * 1000;
    for (;;) {
        const found = await read();
        if (found) return found;
        assert.ok(Date.now() < deadline, `${what} within ${seconds} s`);
        await page.waitForTimeout(250);
    }
}

async function open(name) {
    await page.goto(`${CONSOLE}/#${name}`);
    await until(`a state on the page ${name}`, async () => (await page.textContent("#health")) !== "connecting…");
}

before(async () => {
    browser = await chromium.launch({ executablePath: CHROMIUM, args: QUIET });
    page = await browser.newPage({ viewport: { width: 1280, height: 820 } });
    page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
    page.on("pageerror", (error) => errors.push(error.stack));
});

after(() => browser?.close());

test("the heat map shows a moving hot spot, and the splits that answered it", async () => {
    // The nodes share their cores, so no split would have a predicted gain.
    execFileSync(BIN, ["config", "set", "split.hot_cores", "0.25"]);
    const flags = ["--prefix=", "--overwrite", "--seconds", "70", "--shift", "25s", "--clients", "64"];
    const load = spawn(BIN, ["bench", "hotspot-shift", ...flags], { stdio: "ignore" });
    const ended = new Promise((resolve) => load.on("exit", resolve));
    await open("load");
    await until("a split with its reason", async () => /split r\d+ at .* cores over 1 s/s.test(await page.textContent("main")));
    await ended;
    await page.waitForTimeout(10_500);
    const { columns } = await page.evaluate(async () => (await fetch("api/load/0")).json());
    const hottest = ({ starts, writes }) => starts[writes.indexOf(Math.max(...writes))];
    const spots = new Set(columns.filter(({ writes }) => Math.max(...writes) > 10).map(hottest));
    assert.ok(spots.size >= 2, `the hot spot was only at ${[...spots]}`);
    await page.hover("canvas.map", { position: { x: 900, y: 200 } });
    assert.match(await page.textContent(".reading"), /reads\/s|: /);
    if (PICTURE) await page.screenshot({ path: PICTURE });

    const before = await page.textContent(".reading");
    await page.focus("canvas.map");
    for (const key of ["ArrowLeft", "ArrowLeft", "ArrowDown"]) await page.keyboard.press(key);
    const read = await page.textContent(".reading");
    assert.match(read, /cores, .* writes\/s/);
    assert.notEqual(read, before);
});

test("`isotherm heatmap -o html` writes a page that shows the same without a cluster", async () => {
    const file = `${CLUSTER}/heat-map.html`;
    writeFileSync(file, execFileSync(BIN, ["heatmap", "--since", "1h", "-o", "html"], { maxBuffer: 1 << 26 }));
    await page.goto(`file://${file}`);
    await page.hover("canvas.map");
    assert.match(await page.textContent("body"), /split r\d+ at /);
});

test("Tab and Enter reach every page", async () => {
    await page.goto("about:blank");
    await open("overview");
    for (const name of ["load", "charts", "ranges", "nodes", "operations", "totals", "query", "tables", "running", "statements", "backups",
        "settings", "overview"]) {
        const isFocused = () => page.evaluate((hash) => document.activeElement.hash === hash, `#${name}`);
        for (let keys = 0; !(await isFocused()); keys += 1) {
            assert.ok(keys < 15, `the link to ${name} does not get the focus`);
            // After a change of the page the focus is behind the links.
            await page.keyboard.press(name === "load" ? "Tab" : "Shift+Tab");
        }
        await page.keyboard.press("Enter");
        await until(`the page ${name}`, async () => (await page.title()).startsWith(name), 5);
    }
});

test("the largest heat map, two days of load, is drawn quickly", async () => {
    await open("load");
    const took = await page.evaluate(async () => {
        const { HeatMap } = await import("/console/heat-map.js");
        const spans = Array.from({ length: 192 }, (_, n) => n.toString(16).padStart(8, "0"));
        const loads = () => spans.map(() => Math.random());
        const column = (n) => ({
            ends_ms: 1e12 + n * 150_000,
            seconds: 150,
            starts: spans,
            cores: loads(),
            reads: loads(),
            writes: loads(),
            bytes: loads(),
        });
        const root = document.createElement("div");
        document.querySelector("main").replaceChildren(root);
        const map = new HeatMap(root);
        map.minutes = 2880;
        const history = { columns: Array.from({ length: 1116 }, (_, n) => column(n)), events: [] };
        const times = [];
        for (let n = 0; n < 5; n += 1) {
            const begun = performance.now();
            map.show(history);
            times.push(performance.now() - begun);
        }
        return times.sort((a, b) => a - b)[2];
    });
    assert.ok(took < 200, `${took} ms`);
    console.log(`two days of load are drawn in ${took.toFixed(0)} ms`);
});

test("the totals of an index follow the writes", async () => {
    execFileSync(BIN, ["put", "shop/east/1", "700"]);
    execFileSync(BIN, ["index", "create", "shop", "--prefix", "shop/", "--fn", "sum", "--group-by", "split:/:2"]);
    await open("totals");
    await until("the total", async () => /east.*700/.test(await page.textContent("#totals")));
    execFileSync(BIN, ["put", "shop/east/2", "42"]);
    await until("the new total", async () => /east.*742/.test(await page.textContent("#totals")));
});

test("every page fits on a telephone, also when it is dark", async () => {
    await page.emulateMedia({ colorScheme: "dark" });
    await page.setViewportSize({ width: 400, height: 800 });
    for (const name of ["overview", "charts", "load", "ranges", "nodes", "operations", "totals", "query", "tables", "running", "statements", "backups",
        "settings", "ranges/1"]) {
        await open(name);
        await page.waitForTimeout(700);
        const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
        assert.ok(wide <= 0, `${name} is ${wide} pixels too wide`);
        assert.equal(await page.locator("[role=alert]").count(), 0, name);
    }
    const brightness = (property) =>
        page.evaluate((property) => Number(getComputedStyle(document.body)[property].match(/\d+/g)[1]), property);
    assert.ok((await brightness("backgroundColor")) < 64 && (await brightness("color")) > 192, "light text on a dark page");
    await page.setViewportSize({ width: 1280, height: 820 });
    await page.emulateMedia({ colorScheme: "light" });
});

test("the overview says what `isotherm status` says after a node was killed", async () => {
    assert.deepEqual(errors, []);
    await open("overview");
    await until("a healthy cluster", async () => (await page.textContent("main")).includes("There are no problems"));
    const { nodes } = JSON.parse(readFileSync(`${CLUSTER}/cluster.json`, "utf8"));
    process.kill(nodes[2].pid, "SIGKILL");
    const shown = () => page.locator(".problems li").allTextContents();
    const problem = await until("the problem", async () => (await shown()).find((text) => text.includes("down")));
    let status;
    try {
        status = execFileSync(BIN, ["status", "-o", "json"]);
    } catch (failed) {
        // The exit code says that the cluster is not healthy.
        status = failed.stdout;
    }
    const wording = (text) => text.replace(/\d+/g, "#");
    const { problems } = JSON.parse(status);
    assert.ok(problems.map(wording).includes(wording(problem)), `${problem}: ${problems}`);
});

test("no frame takes 200 ms in a cluster with 10,000 ranges", async (t) => {
    const [dir, port] = [`${CLUSTER}/large`, Number(new URL(CONSOLE).port) + 30];
    t.after(() => execFileSync(BIN, ["down", "--dir", dir]));
    execFileSync(BIN, ["up", "--detach", "--dir", dir, "--base-port", port - 1010, "--nodes", 1, "--replicas", 1, "--ranges", 10_000]);
    await page.goto(`http://127.0.0.1:${port}/#overview`);
    await until("all ranges", async () => /10,?000|10(\.0)? ?k/.test(await page.textContent("body")));
    for (const name of ["ranges", "nodes", "overview", "load"]) {
        const longest = await page.evaluate(async (name) => {
            const frames = [performance.now()];
            location.hash = name;
            while (frames.at(-1) - frames[0] < 4000) frames.push(await new Promise(requestAnimationFrame));
            return Math.max(...frames.slice(1).map((time, n) => time - frames[n]));
        }, name);
        console.log(`the longest frame of ${name} took ${longest.toFixed(0)} ms`);
        assert.ok(longest < 200, name);
        assert.equal(await page.locator("[role=alert]").count(), 0, name);
    }
    assert.deepEqual(errors, []);
});
