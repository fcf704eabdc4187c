// Drafts, addresses, filters and the text of keys.

import assert from "node:assert/strict";
import { test } from "node:test";
import { ONE_NODE, run, start } from "./cluster.mjs";

const SOON_MS = 10_000;

test("everyday use", async (t) => {
    const { page, open, ask, sees, errors } = await start(t, ONE_NODE);
    run("put", "shop/1", `{"price":700}`);
    run("put", "visits/1", "1");

    await t.test("a draft outlasts a reload and a look at the fields of a table", async () => {
        const draft = "SELECT sum( FROM shop";
        await open("query");
        await page.fill("textarea", draft);
        await page.reload();
        assert.equal(await page.inputValue("textarea"), draft);
        await page.click("nav >> text=Tables");
        await page.click("#tables a:text('Fields')");
        await sees("#result td", "price");
        await page.goBack();
        await page.goBack();
        await sees("textarea", draft, SOON_MS);
    });

    await t.test("the box Live applies to the query that has run, and leaving says that the query was stopped", async () => {
        await open("query");
        await ask("SELECT sum(price) FROM shop");
        await sees("#result td", /^700$/);
        await page.check("[name=live]");
        await sees("#query-state", "The query is live.", SOON_MS);
        run("put", "shop/2", `{"price":42}`);
        await sees("#result td", /^742$/);
        await page.uncheck("[name=live]");
        await sees("#query-state", "no longer live", SOON_MS);
        await page.check("[name=live]");
        await page.click("nav >> text=Nodes");
        await sees("main .warning", "Your query was stopped", SOON_MS);
    });

    await t.test("Tables has a filter", async () => {
        await open("tables");
        await sees("#tables td", "visits");
        await page.fill("[name=filter]", "VIS", { timeout: SOON_MS });
        assert.deepEqual(await page.locator("#tables td:first-child").allTextContents(), ["visits"]);
    });

    await t.test("an address may have a bare %", async () => {
        await open("query/SELECT 'ü' LIKE 'a%'");
        await sees("textarea", "SELECT 'ü' LIKE 'a%'", SOON_MS);
    });

    await t.test("an unknown index is not replaced by another", async () => {
        run("index", "create", "visits", "--prefix", "visits/", "--fn", "count");
        await open("totals/nosuch");
        await sees("[role=alert]", "There is no index nosuch.", SOON_MS);
    });

    await t.test("keys are text, except for what is broken or invisible", async () => {
        const family = "😀Müller 👩\u200d👧";
        run("put", `names/${family}/1`, "1");
        run("index", "create", "names", "--prefix", "names/", "--fn", "count", "--group-by", "split:/:2");
        await open("totals/names");
        await sees("#totals td", family, SOON_MS);
        const keyText = (/** @type {string} */ hex) => page.evaluate(async ([path, hex]) => (await import(path)).keyText(hex), ["/console/heat-map.js", hex]);
        for (const [hex, text] of [["4dc3bc00", "Mü\\x00"], ["c3bcf09f", "ü\\xf0\\x9f"], ["61e2808d", "a\\xe2\\x80\\x8d"], ["c3bce280ae", "ü\\xe2\\x80\\xae"]]) {
            assert.equal(await keyText(hex), text);
        }
    });
    assert.deepEqual(errors, []);
});
