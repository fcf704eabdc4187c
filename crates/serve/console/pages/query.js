// Runs a SQL statement with the rights of the viewer, once or live.

import { ago, element, timeText } from "./elements.js";
import { lines, pause } from "./lines.js";
import { isOneRowOfNumbers, resultChart, resultTable } from "./query-result.js";

/** @typedef {import("./query-result.js").Result} Result */

const RETRY_MS = 2000;
/** Most results of a live query that its chart over time keeps. */
const COURSE_MAX = 1000;

/** The form, which is still filled in when the page is opened again. */
const draft = { sql: "", isLive: false, view: "table" };

/** The cluster has refused or ended the statement, and another attempt would not help. */
class Refusal extends Error {}

/**
 * The results of one request. While the rows make a live statement fail, an error takes the place of its result.
 * @param {string} sql
 * @param {boolean} live
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<Result & { error?: string }>}
 */
export async function* results(sql, live, signal) {
    const headers = { "content-type": "application/json" };
    const response = await fetch("api/query", { method: "POST", headers, body: JSON.stringify({ sql, live }), signal });
    if (!response.ok) {
        const { error } = await response.json().catch(() => ({ error: `${response.status} ${response.statusText}` }));
        throw response.status >= 500 ? new Error(error) : new Refusal(error);
    }
    for await (const line of lines(response)) {
        if (line === "") continue;
        const result = JSON.parse(line);
        if (result.error !== undefined && result.at === undefined) throw result.is_temporary ? new Error(result.error) : new Refusal(result.error);
        yield result;
        if (!live) return;
    }
    throw new Error("the response ended early");
}

/** The statement of the link that was just clicked. Any site can link here, so an address alone only fills in the form. */
let clicked = "";

/**
 * A link that runs a statement on this page.
 * @param {string} label
 * @param {string} sql
 */
export function queryLink(label, sql) {
    return element("a", { href: `#query/${encodeURIComponent(sql)}`, click: () => (clicked = sql) }, label);
}

/**
 * @param {HTMLElement} root
 * @param {string} linked the statement in the address, or empty
 */
export function query(root, linked) {
    if (linked) Object.assign(draft, { sql: linked, isLive: false, view: "table" });
    /** @type {AbortController | undefined} */
    let running;
    /** @type {Result | undefined} */
    let result;
    /** @type {Result[]} */
    let course = [];
    /** @type {(() => void) | undefined} */
    let closeChart;

    const text = element("textarea", {
        name: "sql",
        rows: 4,
        required: true,
        spellcheck: "false",
        "aria-label": "SQL statement",
        placeholder: "SELECT region, sum(price) FROM orders GROUP BY region",
    }, draft.sql);
    const live = element("input", { type: "checkbox", name: "live", checked: draft.isLive });
    const view = element("select", { name: "view" },
        ...["table", "chart"].map((value) => element("option", { value, selected: value === draft.view }, value)));
    const stopButton = element("button", { type: "button", disabled: true }, "Stop");
    const form = element("form", {}, text, element("button", {}, "Run"), stopButton,
        element("label", {}, live, " Live"), element("label", {}, "Show as ", view), element("span", { class: "dim" }, "Ctrl+Enter runs it."));
    const [state, summary] = [element("span", { role: "status" }), element("span", { class: "dim" })];
    const [errors, warnings, shown] = [element("div"), element("div"), element("div", { id: "result", class: "plot" })];
    root.append(form, element("p", { id: "query-state" }, state, " ", summary), errors, warnings, shown);

    const summarize = () => {
        if (!result) return summary.replaceChildren();
        const count = `${result.rows.length.toLocaleString("en")} ${result.rows.length === 1 ? "row" : "rows"}`;
        const rows = result.is_cut ? `Only the first ${count} ${result.rows.length === 1 ? "is" : "are"} shown` : `The result has ${count}`;
        summary.textContent = `${rows}, as of ${timeText(result.at_ms)} (${ago(Date.now() - result.at_ms)}).`;
    };
    const draw = () => {
        const scrolled = shown.firstElementChild?.scrollLeft ?? 0;
        closeChart?.();
        closeChart = undefined;
        shown.replaceChildren();
        warnings.replaceChildren(...(result?.warnings ?? []).map(({ message }) => element("p", { class: "warning" }, `Warning: ${message}`)));
        summarize();
        if (!result) return;
        if (result.is_unchecked) {
            const why = "Warning: the statement was not read to its end, so it could still fail. Add LIMIT 1000, or use isotherm sql.";
            warnings.append(element("p", { class: "warning" }, why));
        }
        if (view.value === "chart" && result.rows.length > 0) {
            closeChart = resultChart(shown, result, course);
            if (closeChart) return;
            warnings.append(element("p", { class: "dim" }, "A chart needs a column of numbers after the first column."));
        }
        shown.append(resultTable(result));
        shown.firstElementChild.scrollLeft = scrolled;
    };
    /** @type {(sentence: string, isBad?: boolean) => void} */
    const say = (sentence, isBad = false) => {
        if (state.textContent !== sentence) state.textContent = sentence;
        state.className = isBad ? "bad" : "";
    };
    const stop = (sentence = "") => {
        running?.abort();
        stopButton.disabled = true;
        say(sentence);
    };
    const run = async () => {
        stop("The statement is running…");
        const { signal } = (running = new AbortController());
        const [sql, isLive] = [text.value, live.checked];
        [result, course, stopButton.disabled] = [undefined, [], false];
        errors.replaceChildren();
        draw();
        while (!signal.aborted) {
            try {
                for await (const next of results(sql, isLive, signal)) {
                    if (signal.aborted) return;
                    result = next.error === undefined ? next : undefined;
                    errors.replaceChildren(...(result ? [] : [element("pre", { class: "bad", role: "alert" }, next.error)]));
                    if (!result) {
                        say("The query is live, and goes on when the rows are mended.", true);
                        draw();
                        continue;
                    }
                    const earlier = course.filter(({ at_ms, columns }) => at_ms < next.at_ms && columns.length === next.columns.length);
                    course = isLive && isOneRowOfNumbers(next) ? [...earlier, next].slice(-COURSE_MAX) : [];
                    say("The query is live.");
                    draw();
                }
                if (!signal.aborted) stop();
            } catch (error) {
                if (signal.aborted) return;
                const why = error instanceof Error ? error.message : String(error);
                if (isLive && !(error instanceof Refusal)) {
                    say(`The query is interrupted (${why}), and will be resumed.`, true);
                    await pause(RETRY_MS);
                } else {
                    stop();
                    errors.replaceChildren(element("pre", { class: "bad", role: "alert" }, why));
                }
            }
        }
    };

    form.addEventListener("submit", (/** @type {Event} */ event) => {
        event.preventDefault();
        run();
    });
    text.addEventListener("keydown", (/** @type {KeyboardEvent} */ event) => {
        if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit();
    });
    stopButton.addEventListener("click", () => stop("The query was stopped."));
    view.addEventListener("change", draw);
    if (linked && linked === clicked) run();
    clicked = "";
    const timer = setInterval(summarize, 1000);
    return {
        close() {
            Object.assign(draft, { sql: text.value, isLive: live.checked, view: view.value });
            clearInterval(timer);
            stop();
            closeChart?.();
        },
    };
}
