// Elements and texts that several pages use.
// @ts-nocheck

import { ago, duration, element, keyText, refresh, short, timeText } from "./heat-map.js";
import { PATIENCE_MS, SILENCE_MS, parts, request } from "./lines.js";

export { ago, duration, element, keyText, refresh, short, timeText };

/** Reads a path of the API. Fails with the text of the error. */
export async function read(path, options = {}, silenceMs = PATIENCE_MS) {
    let text = "";
    for await (const part of parts(await request(path, options, silenceMs), silenceMs)) text += part;
    return JSON.parse(text);
}

/**
 * A table. Each column is [header, content, class]; the content of a cell is a text, an element or a list of them.
 * `none` is shown if there are no rows.
 */
export function table(columns, rows, none) {
    if (rows.length === 0) return element("p", { class: "dim" }, none);
    const head = columns.map(([name, , kind]) => element("th", { class: kind, scope: "col" }, name));
    const cells = (row) => columns.map(([, content, kind]) => element("td", { class: kind }, ...[content(row)].flat()));
    const body = rows.map((row) => element("tr", {}, ...cells(row)));
    return element("div", { class: "scroll" },
        element("table", {}, element("thead", {}, element("tr", {}, ...head)), element("tbody", {}, ...body)));
}

/** A size with a binary unit. */
export function bytes(count) {
    const units = ["B", "KiB", "MiB", "GiB", "TiB"];
    const unit = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), units.length - 1);
    return `${(count / 1024 ** unit).toFixed(unit === 0 ? 0 : 1)} ${units[unit]}`;
}

/** A bound of a range; an empty one is the begin or the end of all keys. */
export function bound(hex, none) {
    return hex === "" ? none : keyText(hex);
}

/** What the scheduler decided, and why. */
export function decisionText(decision) {
    if (!decision) return "";
    const action = decision.action ? `${decision.action} (${decision.outcome ?? "under way"}): ` : "";
    return action + decision.reason;
}

/**
 * Calls `update` now and every `seconds` while the tab is seen, and shows errors in `root`. Once an update is overdue, a notice
 * has the age of the last one. Returns a function that ends it, and aborts the signal that `update` gets.
 */
export function repeat(root, seconds, update) {
    const [late, ended] = [document.getElementById("late"), new AbortController()];
    const { signal } = ended;
    let [running, updatedMs, seenMs] = [undefined, undefined, Date.now()];
    const showAge = () => {
        if (signal.aborted) return;
        const [now, isFirst] = [Date.now(), updatedMs === undefined];
        const isOverdue = isFirst ? running && now - running.sinceMs > SILENCE_MS : now - updatedMs > seconds * 1000 + SILENCE_MS;
        late.hidden = !isOverdue || now - seenMs < 1000;
        if (late.hidden) return;
        late.textContent = isFirst
            ? "This page has had no answer yet. The cluster is slow, or other windows of the console use all connections of the browser."
            : `This page was last updated at ${timeText(updatedMs)} (${ago(now - updatedMs)}).`;
    };
    const run = async () => {
        // One at a time, so that requests do not pile up at a slow cluster.
        if (running || document.hidden) return;
        running = { sinceMs: Date.now() };
        try {
            await update(signal);
            updatedMs = Date.now();
        } catch (error) {
            if (!signal.aborted) refresh(root, element("p", { class: "bad", role: "alert" }, error.message));
        }
        running = undefined;
        showAge();
    };
    run();
    const timers = [setInterval(run, seconds * 1000), setInterval(showAge, 1000)];
    document.addEventListener("visibilitychange", () => {
        seenMs = Date.now();
        run();
    }, { signal });
    return () => {
        ended.abort();
        timers.forEach(clearInterval);
        late.hidden = true;
    };
}
