// Elements and texts that several pages use.
// @ts-nocheck

import { ago, duration, element, keyText, short, timeText } from "./heat-map.js";

export { ago, duration, element, keyText, short, timeText };

/** Reads a path of the API. Fails with the text of the error. */
export async function read(path, options = {}) {
    const response = await fetch(path, options);
    const value = await response.json().catch(() => ({ error: `${response.status} ${response.statusText}` }));
    if (!response.ok) throw new Error(value.error);
    return value;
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

/** Calls `update` now and every `seconds`, and shows errors in `root`. Returns a function that ends it. */
export function repeat(root, seconds, update) {
    let running;
    const show = (error) => root.replaceChildren(element("p", { class: "bad", role: "alert" }, error.message));
    // One at a time, so that requests do not pile up at a slow cluster.
    const run = () => (running ??= update().catch(show).finally(() => (running = undefined)));
    run();
    const timer = setInterval(run, seconds * 1000);
    return () => clearInterval(timer);
}
