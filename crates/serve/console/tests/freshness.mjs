// The console shows no old data as current, whatever happens to its connections.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import { ONE_NODE, kill, run, start, until } from "./cluster.mjs";

const SUM = "SELECT sum(CAST(_value AS DECIMAL)) FROM shop";
/** The page waits six seconds for a keep-alive. */
const NOTICED_MS = 15_000;

/**
 * A proxy whose open connections can go silent without being closed, as behind a firewall that has forgotten them.
 * @param {import("node:test").TestContext} t
 * @param {string} target
 */
async function proxy(t, target) {
    /** @type {[import("node:net").Socket, import("node:net").Socket][]} */
    const pairs = [];
    const server = createServer((near) => {
        const far = connect(Number(target.split(":")[1]), "127.0.0.1");
        for (const socket of [near, far]) socket.on("error", () => socket.destroy());
        near.pipe(far).pipe(near);
        pairs.push([near, far]);
    });
    t.after(() => {
        server.close();
        for (const socket of pairs.flat()) socket.destroy();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    return {
        address: `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`,
        silence: () => pairs.forEach(([near, far]) => far.unpipe(near)),
    };
}

/**
 * Tells a page whether its tab is seen. Without a display, Chromium counts all tabs as seen.
 * @param {import("playwright-core").Page} tab
 * @param {boolean} isHidden
 */
function setHidden(tab, isHidden) {
    return tab.evaluate((value) => {
        Object.defineProperty(document, "hidden", { value, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));
    }, isHidden);
}

test("a live query and the state of the cluster replace connections that go silent", async (t) => {
    const { page, meta, ask, sees } = await start(t, ONE_NODE);
    const { address, silence } = await proxy(t, meta[0].http);
    run("put", "shop/1", "700");
    await page.goto(`${address}/#query`);
    await page.check("[name=live]");
    await ask(SUM);
    await sees("#result td", /^700$/);
    await sees("#health", "healthy");
    silence();
    run("put", "shop/2", "42");
    await sees("#query-state", "interrupted", NOTICED_MS);
    await sees("#result.old td", /^700$/);
    await sees("#health.bad", /./, NOTICED_MS);
    // The browser first tries its idle connections, which are silent too.
    await sees("#result:not(.old) td", /^742$/, 60_000);
    await sees("#query-state", "The query is live.");
    await sees("#health", "healthy", 60_000);
});

test("pages of a stopped process say how old they are, and recover", async (t) => {
    const { page, nodes, open, sees } = await start(t, ONE_NODE);
    const overview = await page.context().newPage();
    await overview.goto(`http://${nodes[0].http}/#overview`);
    await sees(".tiles", "1 of 1", undefined, overview);
    await open("running", nodes[0]);
    await sees("#running", "No query is running.");
    process.kill(nodes[0].pid, "SIGSTOP");
    try {
        await sees("#late:visible", /last updated at .* ago/, NOTICED_MS);
        await sees("main.old .tiles", "1 of 1", NOTICED_MS, overview);
    } finally {
        process.kill(nodes[0].pid, "SIGCONT");
    }
    await until("a new list", () => page.isHidden("#late"));
    await sees("main:not(.old) .tiles", "1 of 1", undefined, overview);
});

test("live queries in hidden tabs leave connections for a further one, and go on when they are seen", async (t) => {
    const { page, meta, open, ask, sees } = await start(t, ONE_NODE);
    run("put", "shop/1", "700");
    const tabs = [];
    while (tabs.length < 5) {
        const tab = await page.context().newPage();
        await tab.goto(`http://${meta[0].http}/#query`);
        await tab.check("[name=live]");
        await ask(SUM, tab);
        await sees("#result td", /^700$/, undefined, tab);
        await setHidden(tab, true);
        tabs.push(tab);
    }
    await open("query");
    run("put", "shop/2", "42");
    await ask(SUM);
    await sees("#result td", /^742$/, NOTICED_MS);
    await sees("#query-state", "paused", undefined, tabs[0]);
    await setHidden(tabs[0], false);
    await sees("#result:not(.old) td", /^742$/, undefined, tabs[0]);

    // Two windows with a live query and two without take all six connections.
    await setHidden(tabs[1], false);
    await sees("#result:not(.old) td", /^742$/, undefined, tabs[1]);
    await tabs[2].click("button:text('Stop')");
    await Promise.all([tabs[2].waitForResponse("**/api/live"), setHidden(tabs[2], false)]);
    await ask(SUM);
    await sees("[role=alert]", "other windows of the console", NOTICED_MS);
});

test("an update keeps the focus and the selected text, and still shows the new figures", async (t) => {
    const { page, open, sees } = await start(t, ONE_NODE);
    run("put", "shop/east/1", "700");
    run("index", "create", "shop", "--prefix", "shop/", "--fn", "sum", "--group-by", "split:/:2");
    await open("totals");
    await sees("#totals", /east700/);
    await page.focus("main a");
    await page.$eval("#totals td.key", (cell) => getSelection()?.selectAllChildren(cell));
    run("put", "shop/east/2", "42");
    run("index", "create", "visits", "--prefix", "visits/", "--fn", "count");
    await sees("#totals", /east742/);
    await sees("main a", "visits", NOTICED_MS);
    assert.deepEqual(await page.evaluate(() => [String(getSelection()), document.activeElement?.textContent]), ["east", "shop"]);
});

test("a dead meta member is unreachable on Nodes, and the header links to the problem", async (t) => {
    const { page, meta, nodes, open, sees } = await start(t, `${ONE_NODE} --meta-nodes 3`);
    await open("nodes", nodes[0]);
    await sees("main tr", /follower$/);
    const follower = await page.locator("tr:has(td:text-is('follower')) td").first().textContent();
    const [member] = meta.filter(({ id }) => id === Number(follower));
    await kill(member);
    await sees("main tr", new RegExp(`^${member.id}127.*unreachable$`));
    await page.click("#health a");
    await sees(".problems li", "cannot be reached");
});
