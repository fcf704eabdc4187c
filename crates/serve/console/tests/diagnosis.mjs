// Causes faults and reads their diagnosis in Chromium; uses the pages Charts, Query, Tables and Totals.
// scripts/test-pages.sh calls this with the environment that is read here. Each test has a cluster of its own.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, rmdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";

/** @typedef {{id: number, pid: number, http: string, argv: string[]}} Member */

const { BIN = "", CHROMIUM, DIAGNOSIS_PORT = "", PAGES_DIR } = process.env;
const QUIET = ["quic", "background-networking", "component-update", "sync"].map((what) => `--disable-${what}`);
const PAGES = ["overview", "charts", "charts/1", "load", "ranges", "ranges/1", "nodes", "operations", "totals", "query", "running",
    "tables", "statements", "backups", "settings"];
const META = ["--meta", `127.0.0.1:${DIAGNOSIS_PORT}`];
/** The time from a fault to its sentence on the page. */
const NOTICED_MS = 15_000;
const HTML = "<img/src=x/onerror=alert(1)>";

const run = (/** @type {string[]} */ ...words) => execFileSync(BIN, [...words, ...META], { encoding: "utf8", timeout: 30_000 });

/**
 * Repeats `read` until it returns something true.
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} read
 */
async function until(what, read, ms = 30_000) {
    const deadline = Date.now() + ms;
    for (;;) {
        const found = await read();
        if (found) return found;
        assert.ok(Date.now() < deadline, `${what} within ${ms} ms`);
        await sleep(100);
    }
}

/**
 * Starts a cluster without a scheduler, which would move load away from a fault, and a browser.
 * @param {import("node:test").TestContext} t
 * @param {string} options of `isotherm up`
 */
async function start(t, options) {
    const dir = mkdtempSync(`${tmpdir()}/isotherm-diagnosis.`);
    /** @type {import("node:child_process").ChildProcess[]} */
    const children = [];
    const browser = await chromium.launch({ executablePath: CHROMIUM, args: QUIET });
    t.after(async () => {
        await browser.close();
        const running = children.filter((child) => child.exitCode === null && child.signalCode === null);
        await Promise.all(running.map((child) => new Promise((resolve) => child.on("exit", resolve).kill("SIGKILL"))));
        execFileSync(BIN, ["down", "--dir", dir]);
        rmSync(dir, { recursive: true });
    });
    execFileSync(BIN, ["up", "--detach", "--dir", dir, "--base-port", DIAGNOSIS_PORT, ...options.split(" ")]);
    run("config", "set", "scheduler.enabled", "false");
    /** @type {{meta: Member[], nodes: Member[]}} */
    const { meta, nodes } = JSON.parse(readFileSync(`${dir}/cluster.json`, "utf8"));

    const page = await browser.newPage({ viewport: { width: 1300, height: 820 } });
    /** @type {string[]} */
    const errors = [];
    page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
    page.on("pageerror", (error) => errors.push(String(error.stack)));
    if (PAGES_DIR) {
        await page.route(({ pathname }) => !pathname.startsWith("/api/"), async (route) => {
            const { origin, pathname } = new URL(route.request().url());
            const policy = (await fetch(origin)).headers.get("content-security-policy") ?? "";
            const name = pathname === "/" ? "index.html" : pathname.replace("/console/", "");
            await route.fulfill({ path: `${PAGES_DIR}/${name}`, headers: { "content-security-policy": policy } });
        });
    }
    const background = (/** @type {string[]} */ [program, ...words]) => children.push(spawn(program, words, { stdio: "ignore" }));
    /** @type {(selector: string, wanted: RegExp | string, ms?: number) => Promise<void>} */
    const sees = async (selector, wanted, ms) => {
        const texts = () => page.locator(selector).allTextContents();
        const matches = (/** @type {string} */ text) => (typeof wanted === "string" ? text.includes(wanted) : wanted.test(text));
        await until(`${wanted} in ${selector}`, async () => (await texts()).some(matches), ms).catch(async (error) => {
            assert.fail(`${error.message}, but there is: ${await texts()}`);
        });
    };
    return {
        page,
        dir,
        nodes,
        errors,
        sees,
        open: (/** @type {string} */ name, at = meta[0]) => page.goto(`http://${at.http}/#${name}`),
        bench: (/** @type {string} */ words) => background([BIN, "bench", ...words.split(" "), "--seconds", "90", ...META]),
        /** @type {(node: Member, ...more: string[]) => void} */
        restart: (node, ...more) => void background([...node.argv, ...more]),
        /** @type {(sentence: RegExp, faultMs: number) => Promise<void>} */
        async diagnoses(sentence, faultMs) {
            await sees(".diagnosis.slow .finding", sentence, faultMs + NOTICED_MS - Date.now());
            t.diagnostic(`after ${((Date.now() - faultMs) / 1000).toFixed(1)} s: ${await page.locator(".finding").allTextContents()}`);
        },
        /** @type {(sql: string) => Promise<void>} */
        async ask(sql) {
            await page.fill("textarea", sql);
            await page.press("textarea", "Control+Enter");
        },
    };
}

/** @param {Member} node */
async function kill(node) {
    process.kill(node.pid, "SIGKILL");
    await until("the end of the node", () => fetch(`http://${node.http}/`).then(() => false, () => true));
}

test("a slow disk is named with its node", async (t) => {
    const { nodes, errors, open, bench, restart, diagnoses, sees } = await start(t, "--nodes 3 --ranges 3");
    await open("charts");
    bench("put --prefix= --overwrite --clients 4 --rate 50 --accept-delays");
    await kill(nodes[1]);
    const faultMs = Date.now();
    restart(nodes[1], "--log-sync-delay", "300ms");
    await diagnoses(new RegExp(`^The disk of n${nodes[1].id} is slow: .* Check that disk`), faultMs);
    await sees("figure", /^Time of a sync of the log.*mean.*\d m?s$/);
    await sees("#events tr", /(ago|now).*election/);
    assert.deepEqual(errors, []);
});

test("a CPU quota is named with its node", async (t) => {
    const isV1 = existsSync("/sys/fs/cgroup/cpu/cgroup.procs");
    const root = isV1 ? "/sys/fs/cgroup/cpu" : "/sys/fs/cgroup";
    let group = "";
    try {
        assert.ok(process.getuid?.() === 0 && existsSync(`${root}/cgroup.procs`));
        group = mkdtempSync(`${root}/isotherm-pages-`);
        // A tenth of a core.
        writeFileSync(`${group}/${isV1 ? "cpu.cfs_quota_us" : "cpu.max"}`, isV1 ? "10000" : "10000 100000", { flag: "r+" });
    } catch {
        if (group) rmdirSync(group);
        return t.skip("only root can make a control group with a CPU quota");
    }
    // The group can be removed only after the cluster has ended.
    process.on("exit", () => rmdirSync(group));
    const { nodes, open, bench, diagnoses } = await start(t, "--nodes 3 --ranges 3");
    await open("overview");
    bench("put --prefix= --overwrite --clients 16");
    writeFileSync(`${group}/cgroup.procs`, String(nodes[2].pid));
    await diagnoses(new RegExp(`^The CPU quota of n${nodes[2].id}, 0.10 cores, is used up`), Date.now());
});

test("a hot key is named, also in the heat map", async (t) => {
    const { page, errors, open, bench, diagnoses, sees } = await start(t, "--nodes 1 --replicas 1 --ranges 2");
    await open("overview");
    bench(`incr --keys 1 --prefix ${HTML}`);
    await diagnoses(/^The hot key .?<img\/src=x/, Date.now());
    assert.equal(await page.locator("main img").count(), 0);
    await open("load");
    await sees("#hot-spots td.key", HTML);
    await page.focus("canvas.map");
    await page.keyboard.press("ArrowUp");
    await sees(".reading", `hot: ${HTML}`);
    assert.equal(await page.locator("main img").count(), 0);
    assert.deepEqual(errors, []);
});

test("a blocked transaction is named with its key", async (t) => {
    const { nodes, open, bench, diagnoses, sees } = await start(t, "--nodes 2 --replicas 1 --ranges 1");
    /** @type {(key: string) => {id: number, leader: number}} */
    const rangeOf = (key) => JSON.parse(run("range", "list", "-o", "json")).findLast((/** @type {{start: string}} */ { start }) => start <= key);
    await open("charts");
    bench("transfer --accounts 1000 --presplit 2 --prefix account/");
    await until("two ranges", () => rangeOf("account/000000").id !== rangeOf("account/000999").id && rangeOf("account/000999").leader);
    const [first, second] = [rangeOf("account/000000"), rangeOf("account/000999")];
    const [home, other] = nodes[0].id === first.leader ? nodes : [nodes[1], nodes[0]];
    if (second.leader === home.id) run("range", "move", `r${second.id}`, "--from", `n${home.id}`, "--to", `n${other.id}`, "--wait");
    // Unlike a kill, a pause can be undone if it has caught no transaction.
    await until("a transaction that waits for its home", async () => {
        process.kill(home.pid, "SIGSTOP");
        await sleep(400);
        const metrics = await (await fetch(`http://${other.http}/metrics`)).text();
        if (/^isotherm_transaction_intents\S* [1-9]/m.test(metrics)) return true;
        process.kill(home.pid, "SIGCONT");
        await sleep(400);
        return false;
    });
    const faultMs = Date.now();
    await kill(home);
    await diagnoses(/^A transaction has blocked key .?account\/\d+.* it waits for its home, key .?account\//, faultMs);
    await sees("#events tr", new RegExp(`failure.*n${home.id}`));
});

test("HTML in keys, values and column names stays text, and every page fits", async (t) => {
    const { page, dir, errors, open, ask, sees } = await start(t, "--nodes 1 --replicas 1 --ranges 2");
    const digits = "12345678901234567.25";
    run("put", `text/${HTML}`, HTML + "x".repeat(300));
    for (const [key, value] of [[`<i>x${"y".repeat(200)}/1`, digits], ["b/1", "1"], ["b/2", "2"]]) run("put", `shop/${key}`, value);
    run("index", "create", "shop", "--prefix", "shop/", "--fn", "count,sum", "--group-by", "split:/:2");
    const isText = async () => assert.equal(await page.locator("main img, main td.key i").count(), 0);
    await open("totals");
    await sees("#totals tbody tr:first-child", /^b/);
    await page.selectOption("[name=order]", { label: "sum" });
    await sees("#totals tbody tr:first-child", "<i>x");
    await isText();

    await open("query");
    await ask(`SELECT _key, _value AS "${HTML}" FROM text`);
    await sees("#result th", HTML);
    await sees("#result td", `text/${HTML}`);
    await sees("#result td", `${HTML}xxx`);
    await isText();
    await ask(`SELECT '${HTML}' AS "k${HTML}", max(CAST(_value AS DECIMAL)) AS "${HTML}" FROM shop`);
    await sees("#result td", digits);
    await page.selectOption("[name=view]", "chart");
    await page.hover("#result .u-over");
    await sees("#result .u-label", HTML);
    await sees("#result .u-value", HTML);
    await sees("#result .u-value", digits);
    await isText();
    await ask(`SELECT FROM ${HTML}`);
    await sees("[role=alert]", /./);
    await isText();

    await open("statements");
    await sees("#statements td", `AS "${HTML}" FROM text`);
    await isText();
    await open("backups");
    await sees("#backups", "No complete backup");
    run("backup", "follow", `${dir}/<i>copies`, "--once");
    await sees("#backups", /has the rows of .*\((now|\d+ s ago)\)/);
    await sees("#backups tr", /<i>copies.*continuous.*\((now|\d+ s ago)\)/);
    await isText();

    for (const name of PAGES) {
        await open(name);
        if (name === "query") await ask("SELECT _key, _value FROM text");
        await sees(name === "query" ? "#result td" : "main table, main p", /./);
        for (const width of [1300, 800]) {
            await page.setViewportSize({ width, height: 820 });
            await sleep(250);
            const wide = await page.$$eval("html, .scroll", (all) => Math.max(...all.map((one) => one.scrollWidth - one.clientWidth)));
            assert.equal(wide, 0, `${name} is too wide for ${width} pixels`);
        }
        assert.equal(await page.locator("[role=alert]").count(), 0, name);
    }
    assert.deepEqual(errors, []);
});

test("a live query resumes after its process has restarted, and ends with its page", async (t) => {
    const { page, nodes, open, ask, sees, restart, bench } = await start(t, "--nodes 1 --replicas 1 --ranges 1");
    run("put", "shop/1", "700");
    await open("query", nodes[0]);
    await page.check("[name=live]");
    await ask("SELECT sum(CAST(_value AS DECIMAL)) FROM shop");
    await sees("#result td", /^700$/);
    await kill(nodes[0]);
    await sees("#query-state", /interrupted.* ago/);
    await sees("#notice", /is from .* ago/);
    restart(nodes[0]);
    await sees("#query-state", "The query is live.");
    run("put", "shop/2", "42");
    await sees("#result td", /^742$/);
    await until("a new state", () => page.isHidden("#notice"));
    run("put", "shop/2", "N/A");
    await sees("[role=alert]", "at the key 'shop/2'");
    assert.equal(await page.locator("#result td").count(), 0);
    run("put", "shop/2", "43");
    await sees("#result td", /^743$/);
    assert.equal(await page.locator("[role=alert]").count(), 0);

    bench("get --prefix many/ --keys 1100 --rate 1 --accept-delays");
    await ask("SELECT _key FROM many");
    await sees("#query-state", "Only the first 1,000 rows are shown");
    await ask("SELECT _key, nowhere FROM many");
    await sees(".warning, [role=alert]", /nowhere|could still fail/);
    const aborted = page.waitForEvent("requestfailed", (request) => request.url().endsWith("/api/query"));
    await page.click("nav >> text=Nodes");
    await aborted;
});

test("a live query waits for a range without a quorum, but ends with a wrong statement", async (t) => {
    const { page, nodes, open, ask, sees, restart } = await start(t, "--nodes 3 --ranges 1");
    run("put", "shop/1", "700");
    await open("query");
    await page.check("[name=live]");
    await Promise.all(nodes.slice(1).map(kill));
    await ask("SELECT sum(CAST(_value AS DECIMAL)) FROM shop");
    await sees("#query-state", "interrupted", 60_000);
    restart(nodes[1]);
    await sees("#result td", /^700$/);

    await ask("SELECT FROM");
    await sees("[role=alert]", /./);
    assert.ok(await page.isDisabled("button:text('Stop')"));
});

test("the page Tables leads to the fields and rows of a table, whose name stays text", async (t) => {
    const { page, open, sees, errors } = await start(t, "--nodes 1 --replicas 1 --ranges 1");
    const odd = `<img src=x onerror=alert(1)> "5%" #?`;
    run("put", `shop/${odd}/1`, `{"price":700}`);
    await open("tables");
    await page.click("#tables a:text('Tables inside')");
    for (const [link, cell] of [["Fields", "price"], ["Rows", "700"]]) {
        await sees("#tables td", `shop/${odd}/`);
        assert.equal(await page.locator("main img").count(), 0);
        await page.click(`#tables a:text('${link}')`);
        await sees("#result td", cell);
        await page.goBack();
    }
    await open("query/SELECT 42");
    await sees("textarea", "SELECT 42");
    assert.equal((await page.textContent("#query-state"))?.trim(), "", "an address alone runs nothing");
    assert.deepEqual(errors, []);
});

test("a user who is no administrator gets only the pages Query, Tables, Running and Statements", async (t) => {
    const { page, open, ask, sees } = await start(t, "--nodes 1 --replicas 1 --ranges 1");
    let refused = 0;
    // What a cluster with certificates answers to such a user.
    await page.route(/\/api\/(?!query)/, (route) => {
        refused += 1;
        return route.fulfill({ status: 403 });
    });
    run("put", "shop/1", "700");
    await open("overview");
    await sees("#notice", "only for administrators");
    await ask("SELECT _value FROM shop");
    await sees("#result td", "700");
    await open("ranges");
    await sleep(4000);
    assert.deepEqual(await page.locator("nav a").allTextContents(), ["Query", "Tables", "Running", "Statements"]);
    assert.equal(await page.locator("[role=alert]").count(), 0);
    assert.equal(refused, 1);
});
