// Causes faults and reads their diagnosis in Chromium; uses the pages Charts, Query, Tables and Totals.
// Each test has a cluster of its own.

import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmdirSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { kill, run, start, until } from "./cluster.mjs";

const PAGES = ["overview", "charts", "charts/1", "load", "ranges", "ranges/1", "nodes", "operations", "totals", "query", "running",
    "tables", "statements", "backups", "settings"];
const HTML = "<img/src=x/onerror=alert(1)>";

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
    const [primary, other] = nodes[0].id === first.leader ? nodes : [nodes[1], nodes[0]];
    if (second.leader === primary.id) run("range", "move", `r${second.id}`, "--from", `n${primary.id}`, "--to", `n${other.id}`, "--wait");
    // Unlike a kill, a pause can be undone if it has caught no transaction.
    await until("a transaction that waits for its primary range", async () => {
        process.kill(primary.pid, "SIGSTOP");
        await sleep(400);
        const metrics = await (await fetch(`http://${other.http}/metrics`)).text();
        if (/^isotherm_transaction_intents\S* [1-9]/m.test(metrics)) return true;
        process.kill(primary.pid, "SIGCONT");
        await sleep(400);
        return false;
    });
    const faultMs = Date.now();
    await kill(primary);
    await diagnoses(/^A transaction has blocked key .?account\/\d+.* it waits for its primary range, key .?account\//, faultMs);
    await sees("#events tr", new RegExp(`failure.*n${primary.id}`));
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
