// The charts of results on the page Query. With PICTURES=DIRECTORY each test leaves pictures there.

import assert from "node:assert/strict";
import { test } from "node:test";
import { ONE_NODE, run, start, until } from "./cluster.mjs";

const { PICTURES } = process.env;

/** Records the texts that are drawn on a canvas since it was last cleared, as [text, x, y]. */
function recordTexts() {
    const { prototype } = CanvasRenderingContext2D;
    const { fillText, clearRect } = prototype;
    prototype.clearRect = function (...all) {
        this.canvas.dataset.texts = "[]";
        clearRect.apply(this, all);
    };
    prototype.fillText = function (text, x, y) {
        this.canvas.dataset.texts = JSON.stringify([...JSON.parse(this.canvas.dataset.texts ?? "[]"), [text, x, y]]);
        fillText.call(this, text, x, y);
    };
}

test("charts of results", async (t) => {
    const { page, open, ask, sees, errors } = await start(t, ONE_NODE);
    await page.addInitScript(recordTexts);
    await open("query");
    await page.selectOption("[name=view]", "chart");
    /** @type {(table: string, rows: object[]) => void} */
    const store = (table, rows) => rows.forEach((row, at) => run("put", `${table}/${at}`, JSON.stringify(row)));
    let pictures = 0;
    /** Draws a statement, and returns the labels of its horizontal axis. */
    const chart = async (/** @type {string} */ sql) => {
        await ask(sql);
        await sees("#query-state", "The result has");
        /** @type {[string, number, number][]} */
        const texts = JSON.parse(await until("a chart", () => page.getAttribute("#result canvas", "data-texts", { timeout: 5000 })));
        if (PICTURES) await page.screenshot({ path: `${PICTURES}/chart-${(pictures += 1)}.png` });
        const area = await page.$eval("#result .u-over", (/** @type {HTMLElement} */ over) => over.offsetTop + over.offsetHeight);
        const below = texts.filter(([, , y]) => y > area + 2);
        return [...new Set(below.map(([, x]) => x))].map((x) => below.filter(([, own]) => own === x).map(([text]) => text).join(" "));
    };
    /** The legend while the pointer is at a share of the width. */
    const pointAt = async (/** @type {number} */ share) => {
        const { width = 0 } = (await page.locator("#result .u-over").boundingBox()) ?? {};
        await page.hover("#result .u-over", { position: { x: width * share, y: 100 } });
        await page.evaluate(() => new Promise(requestAnimationFrame));
        return page.locator("#result .u-value").allTextContents();
    };
    const assertDiffer = (/** @type {string[]} */ labels) => assert.ok(labels.length > 2 && new Set(labels).size === labels.length, String(labels));

    await t.test("days are placed by their time, in any order of the rows", async () => {
        store("days", [["01-01", 30], ["01-02", 50], ["01-03", 10], ["03-20", 40], ["12-31", 20]].map(([day, n]) => ({ day: `2026-${day}`, n })));
        for (const [day, order] of [["CAST(day AS DATE)", "1"], ["CAST(day AS DATE)", "2 DESC"], ["day", "2 DESC"]]) {
            const labels = await chart(`SELECT ${day}, sum(n) FROM days GROUP BY 1 ORDER BY ${order}`);
            assert.deepEqual(await pointAt(0.08), ["2026-01-03", "10"]);
            assert.deepEqual(await pointAt(0.55), ["2026-03-20", "40"]);
            assert.deepEqual(await pointAt(0.65), ["2026-12-31", "20"]);
            assert.deepEqual(labels.slice(0, 3), ["2026-01", "2026-02", "2026-03"]);
        }
    });

    await t.test("minutes have labels that differ, in the zone of the result", async () => {
        store("minutes", [0, 1, 2, 3, 7].map((n) => ({ at: `2026-01-01T08:0${n}:30Z`, local: `2026-01-01T08:0${n}:00+05:30`, n })));
        for (const time of ["date_trunc('minute', CAST(at AS TIMESTAMPTZ))", "local"]) {
            const labels = await chart(`SELECT ${time}, sum(n) FROM minutes GROUP BY 1`);
            assert.deepEqual(labels, [0, 1, 2, 3, 4, 5, 6, 7].map((n) => `08:0${n} 2026-01-01`));
        }
    });

    await t.test("long names and groups of two columns have labels that differ", async () => {
        const names = ["North", "South", "East", "West"].map((part) => `International Business Holdings of the ${part} and Partners, Limited`);
        store("firms", names.flatMap((name, n) => ["new", "old"].map((kind) => ({ name, kind, half: n % 2 ? "odd" : "even", n: n + 1 }))));
        const labels = await chart("SELECT name, sum(n) FROM firms GROUP BY 1 ORDER BY 2");
        assertDiffer(labels);
        assert.deepEqual(labels.map((label) => /North|South|East|West/.exec(label)?.[0]), ["North", "South", "East", "West"]);
        assert.deepEqual(await chart("SELECT half, kind, sum(n) FROM firms GROUP BY 1, 2 ORDER BY 1, 2"), ["even, new", "even, old", "odd, new", "odd, old"]);
    });

    await t.test("a chart says what it leaves out", async () => {
        store("gaps", [{ name: "a", n: 1, price: 5, day: "2026-01-01" }, { name: "b", n: 2, price: "N/A" }, { name: "c", n: 3, price: 7, day: "2026-01-05" }]);
        await chart("SELECT name, n, price FROM gaps");
        await sees(".warning", 'In price, the chart leaves out 1 value that is no number, such as "N/A".', 2000);
        assert.deepEqual(await page.locator("#result .u-label").allTextContents(), ["name", "n", "price"]);
        await chart(`SELECT name, ${[1, 2, 3, 4, 5, 6, 7, 8, 9].map((n) => `n * ${n} AS c${n}`)}, day FROM gaps`);
        await sees(".warning", "leaves out c9.", 2000);
        await sees(".warning", "without numbers: day.", 2000);
        await chart("SELECT day, n FROM gaps");
        await sees(".warning", "1 row without a time", 2000);
    });

    await t.test("one row of numbers gets a bar for each column", async () => {
        store("sales", [{ price: 5 }, { price: 7 }]);
        assert.deepEqual(await chart("SELECT sum(price) AS total, count(*) AS sales FROM sales"), ["total", "sales"]);
        assert.deepEqual([await pointAt(0.25), await pointAt(0.75)], [["total", "12"], ["sales", "2"]]);
    });

    await t.test("the heat map tells long keys apart, and a time without data from a hot one", async () => {
        await open("load");
        const { texts, gap } = await page.evaluate(async (path) => {
            const { HeatMap } = await import(path);
            const hex = (/** @type {string} */ text) => [...new TextEncoder().encode(text)].map((byte) => byte.toString(16)).join("");
            const starts = ["01", "02", "03", "04"].map((month) => hex(`usage/international-business-holdings/2026-${month}/`));
            const column = (/** @type {number} */ n) => ({ ends_ms: 1e12 + n * 10_000, seconds: 10, starts, cores: [0, 0.01, 0.1, 1] });
            const root = document.createElement("div");
            document.querySelector("main")?.replaceChildren(root);
            const map = new HeatMap(root);
            map.show({ columns: [0, 1, 8, 9].map(column), events: [] });
            return { texts: map.canvas.dataset.texts, gap: [...map.canvas.getContext("2d").getImageData(map.canvas.width / 2, 50, 1, 1).data] };
        }, "/console/heat-map.js");
        if (PICTURES) await page.screenshot({ path: `${PICTURES}/heat-map.png` });
        assert.ok(Math.max(...gap.slice(0, 3)) < 128, `the gap has the color ${gap}`);
        assertDiffer(JSON.parse(texts).filter((/** @type {[string, number]} */ [, x]) => x === 0).slice(0, 4).map((/** @type {string[]} */ [text]) => text));
    });
    assert.deepEqual(errors, []);
});
