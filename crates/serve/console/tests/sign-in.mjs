// The console of a cluster with certificates, in a browser that trusts its authority.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { ONE_NODE, run, start, until } from "./cluster.mjs";

const HER_PAGES = ["Query", "Tables", "Running", "Statements"];
const SOON_MS = 15_000;

/**
 * Takes the place of the person at the browser's own sign-in dialog, who enters the next of `tokens`, or else cancels.
 * @param {import("playwright-core").Page} tab
 */
async function attendDialog(tab) {
    const dialog = { count: 0, tokens: /** @type {string[]} */ ([]) };
    const session = await tab.context().newCDPSession(tab);
    // A request can be aborted before it is continued.
    session.on("Fetch.requestPaused", ({ requestId }) => session.send("Fetch.continueRequest", { requestId }).catch(() => {}));
    session.on("Fetch.authRequired", ({ requestId }) => {
        dialog.count += 1;
        const password = dialog.tokens.shift();
        const response = password === undefined ? "CancelAuth" : "ProvideCredentials";
        session.send("Fetch.continueWithAuth", { requestId, authChallengeResponse: { response, username: "me", password } });
    });
    await session.send("Fetch.enable", { handleAuthRequests: true });
    return dialog;
}

test("a cluster with certificates", async (t) => {
    const { page, dir, ready, meta, open, ask, sees, serve } = await start(t, `${ONE_NODE} --secure`);
    const admin = (/** @type {string} */ line) => run(...line.split(" "), "--certs", `${dir}/certs/admin`);
    for (const line of [
        "user create ada", "grant ada read --prefix usage/acme/", `token create ada --out ${dir}/ada`,
        "user create root", "grant root admin", `token create root --out ${dir}/root`,
        "table create events --key usage/{customer}/{id} --column units:bigint",
        `put usage/acme/1 {"units":700}`, `put usage/bolt/1 {"units":5}`,
    ]) admin(line);
    run("cert", "create-client", "eve", "--read", "usage/acme/", "--ca", `${dir}/certs/ca`, "--out", `${dir}/eve`);
    const token = (/** @type {string} */ user) => readFileSync(`${dir}/${user}/token`, "utf8").trim();
    const address = `https://${meta[0].http}`;
    const dialog = await attendDialog(page);
    const links = () => page.locator("nav a").allTextContents();
    const signIn = async (/** @type {string} */ user) => {
        await page.goto("about:blank");
        dialog.tokens = [token(user)];
        await open("query");
        await page.waitForSelector("textarea");
    };
    const showsHerTable = async (/** @type {string} */ link) => {
        await page.click("nav >> text=Tables");
        await sees("#tables td", /^events$/, SOON_MS);
        assert.deepEqual(await links(), HER_PAGES);
        assert.doesNotMatch(await page.innerText("body"), /bolt|suffice/);
        await page.click(`#tables tr:has(td:text-is('${link}')) a:has-text('Rows')`);
        await sees("#result td", /^700$/, SOON_MS);
    };

    await t.test("`up` prints the address", () => assert.ok(ready.includes(address), ready));

    await t.test("`isotherm console` has the pages and tables of its certificate or token", async () => {
        await page.goto(await serve(`${dir}/eve`));
        await showsHerTable("events");
        assert.equal((await page.textContent("#viewer"))?.trim(), "Signed in as eve");
        await page.goto(await serve(`${dir}/ada`));
        await showsHerTable('"usage/acme/"');
        await page.goto(await serve(`${dir}/root`));
        await sees("#health", "healthy");
    });

    await t.test("a user signs in at the dialog, and gets her pages and the rows of her customer", async () => {
        await signIn("ada");
        assert.equal(dialog.count, 1);
        await showsHerTable("events");
        await sees("#viewer", "Signed in as ada", SOON_MS);
    });

    await t.test("a sign-out that leaves the token in the browser does not claim success", async () => {
        const tab = await page.context().newPage();
        await tab.goto(address);
        await tab.route("**/sign-out", (route) => route.fulfill({ status: 204 }));
        await tab.click("button:text('Sign out')", { timeout: SOON_MS });
        await sees("#signed-out", "You may still be signed in", SOON_MS, tab);
        await tab.close();
        await page.goto("about:blank");
        await open("query");
    });

    await t.test("signing out leaves no token, result or draft in any tab", async () => {
        const other = await page.context().newPage();
        await other.goto(`${address}/#query`);
        for (const tab of [page, other]) {
            await tab.check("[name=live]");
            await ask("SELECT units FROM events WHERE customer = 'acme'", tab);
            await sees("#result td", /^700$/, SOON_MS, tab);
            assert.equal(await tab.evaluate(() => sessionStorage.length), 1);
        }
        await page.click("button:text('Sign out')", { timeout: SOON_MS });
        await sees("#signed-out", "You are signed out.");
        await sees("#signed-out", "another tab", SOON_MS, other);
        for (const tab of [page, other]) {
            assert.doesNotMatch(await tab.innerText("body"), /700|ada/);
            assert.deepEqual(await tab.evaluate(async () => [sessionStorage.length, (await fetch("api/running")).status]), [0, 401]);
        }
        await other.close();
        assert.equal(dialog.count, 1);

        dialog.tokens = [token("root")];
        await page.click("button:text('Sign in')");
        await sees("#viewer", "Signed in as root");
        await sees("#health", "healthy");
        assert.equal(dialog.count, 2);
    });

    await t.test("the pages follow a change of rights", async () => {
        await sees("nav a", "Settings", SOON_MS);
        admin("revoke root admin");
        await until("fewer pages", async () => (await links()).length === HER_PAGES.length);
    });

    await t.test("a revoked token ends the session with its reason, and the next user does not get its draft", async () => {
        const before = dialog.count;
        await page.fill("textarea", "SELECT 'of root'");
        admin("user drop root");
        await sees("#signed-out", "the token is unknown, was revoked or has expired");
        assert.deepEqual([await links(), dialog.count], [[], before]);
        await signIn("ada");
        assert.equal(await page.inputValue("textarea"), "", "the draft of another user");
    });
});
