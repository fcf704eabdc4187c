// Runs a SQL statement with the rights of the viewer, once or live.

import { ago, element, refresh, timeText } from "./elements.js";
import { PATIENCE_MS, Refusal, SILENCE_MS, lines, pause } from "./lines.js";
import { isOneRowOfNumbers, resultTable } from "./query-result.js";
import { resultChart } from "./result-chart.js";
import { draftOf } from "./viewer.js";

/** @typedef {import("./query-result.js").Result} Result */

const RETRY_MS = 2000;
/** Most results of a live query that its chart over time keeps. */
const COURSE_MAX = 1000;

/**
 * The results of one request. While the rows make a live statement fail, an error takes the place of its result.
 * @param {string} sql
 * @param {boolean} live
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<Result & { error?: string }>}
 */
export async function* results(sql, live, signal) {
    const headers = { "content-type": "application/json" };
    const options = { method: "POST", headers, body: JSON.stringify({ sql, live }), signal };
    for await (const line of lines("api/query", options, live ? SILENCE_MS : PATIENCE_MS)) {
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
 * @param {import("./viewer.js").Viewer} viewer
 */
export function query(root, linked, viewer) {
    const stored = draftOf(viewer);
    const draft = { sql: linked, isLive: false, view: "table", ...(linked ? {} : stored.load()) };
    /** @type {{sql: string, isLive: boolean} | undefined} the statement that was run last */
    let asked;
    let receivedMs = 0;
    /** @type {AbortController | undefined} */
    let running;
    /** @type {Result | undefined} */
    let result;
    /** @type {import("./result-chart.js").Moment[]} */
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
        closeChart?.();
        closeChart = undefined;
        const notes = (result?.warnings ?? []).map(({ message }) => `Warning: ${message}`);
        if (result?.is_unchecked) notes.push("Warning: the statement was not read to its end, so it could still fail. Add LIMIT 1000, or use isotherm sql.");
        if (result && view.value === "chart" && result.rows.length > 0) {
            shown.replaceChildren();
            const chart = resultChart(shown, result, course);
            closeChart = chart.close;
            notes.push(...chart.notes);
        }
        if (!closeChart) refresh(shown, ...(result ? [resultTable(result)] : []));
        refresh(warnings, ...notes.map((note) => element("p", { class: "warning" }, note)));
        summarize();
    };
    /** Notes that a live result is not followed any more. It has held until `unknownMs` ago, and then its chart has a gap. */
    const lose = (unknownMs = 0) => {
        const last = course.at(-1);
        if (last && result && !shown.classList.contains("old")) {
            const at_ms = last.at_ms + Math.max(Date.now() - receivedMs - unknownMs, 1);
            course.push({ at_ms, row: last.row }, { at_ms: at_ms + 1, row: last.row.map(() => null) });
        }
        shown.classList.add("old");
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
    /** @param {Result & { error?: string }} next */
    const receive = (next) => {
        if (next.error === undefined) {
            const earlier = course.filter(({ at_ms, row }) => at_ms < next.at_ms && row.length === next.columns.length);
            course = asked?.isLive && isOneRowOfNumbers(next) ? [...earlier, { at_ms: next.at_ms, row: next.rows[0] }].slice(-COURSE_MAX) : [];
            [result, receivedMs] = [next, Date.now()];
            shown.classList.remove("old");
            errors.replaceChildren();
            say("The query is live.");
        } else {
            lose();
            result = undefined;
            refresh(errors, element("pre", { class: "bad", role: "alert" }, next.error));
            say("The query is live, and goes on when the rows are corrected.", true);
        }
        draw();
    };
    /** @param {{sql: string, isLive: boolean}} statement */
    const follow = async ({ sql, isLive }) => {
        // A browser has six connections per address, so live queries in the background would block all other tabs.
        if (isLive && document.hidden) return say("The query is paused while its tab is hidden.");
        const { signal } = (running = new AbortController());
        while (!signal.aborted) {
            try {
                for await (const next of results(sql, isLive, signal)) {
                    if (signal.aborted) return;
                    receive(next);
                }
                if (!signal.aborted) stop();
            } catch (error) {
                if (signal.aborted) return;
                const why = error instanceof Error ? error.message : String(error);
                lose(SILENCE_MS);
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
    const run = (/** @type {string} */ sql) => {
        stop("The statement is running…");
        asked = { sql, isLive: live.checked };
        [result, course, stopButton.disabled] = [undefined, [], false];
        errors.replaceChildren();
        draw();
        follow(asked);
    };
    const isRunning = () => !stopButton.disabled;

    form.addEventListener("submit", (/** @type {Event} */ event) => {
        event.preventDefault();
        run(text.value);
    });
    form.addEventListener("input", (/** @type {Event} */ event) => {
        // The statement of a link replaces the draft only once it is edited.
        if (linked && event.target !== text) return;
        if (linked) history.replaceState(null, "", "#query");
        linked = "";
        stored.save({ sql: text.value, isLive: live.checked, view: view.value });
    });
    text.addEventListener("keydown", (/** @type {KeyboardEvent} */ event) => {
        if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit();
    });
    stopButton.addEventListener("click", () => stop("The query was stopped."));
    view.addEventListener("change", draw);
    live.addEventListener("change", () => {
        // An edited statement waits for Run.
        if (live.checked && asked?.sql === text.value) run(text.value);
        else if (!live.checked && asked?.isLive && isRunning()) stop("The query is no longer live.");
    });
    const closed = new AbortController();
    document.addEventListener("visibilitychange", () => {
        if (!asked?.isLive || !isRunning()) return;
        running?.abort();
        lose();
        say("The query is being resumed…");
        follow(asked);
    }, { signal: closed.signal });
    addEventListener("beforeunload", (event) => {
        if (isRunning() && !asked?.isLive) event.preventDefault();
    }, { signal: closed.signal });
    if (linked && linked === clicked) run(linked);
    clicked = "";
    const timer = setInterval(summarize, 1000);
    return {
        close() {
            const farewell = isRunning() ? "Your query was stopped, because you left its page." : undefined;
            closed.abort();
            clearInterval(timer);
            stop();
            closeChart?.();
            return farewell;
        },
    };
}
