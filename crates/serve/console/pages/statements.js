// The SQL statements that have taken the most time.

import { element, read, refresh, repeat, table } from "./elements.js";
import { roughTime } from "./plot.js";

/** @typedef {{ user: string | null, text: string, runs: number, total_ms: number, longest_ms: number, rows_read: number }} Cost */

/** @type {[string, (cost: Cost) => unknown, string?][]} */
const COLUMNS = [
    ["Statement", (cost) => cost.text, "key"],
    ["User", (cost) => cost.user ?? "–"],
    ["Runs", (cost) => cost.runs.toLocaleString("en"), "number"],
    ["Total time", (cost) => roughTime(cost.total_ms), "number"],
    ["Mean", (cost) => roughTime(cost.total_ms / cost.runs), "number"],
    ["Longest", (cost) => roughTime(cost.longest_ms), "number"],
    ["Rows read per run", (cost) => Math.round(cost.rows_read / cost.runs).toLocaleString("en"), "number"],
];

/** @param {HTMLElement} root */
export function statements(root) {
    const list = element("div", { id: "statements" });
    const note = "Each node remembers its recent and its costly statements until it restarts. Times include waits.";
    root.append(element("h2", {}, "Statements by total time"), element("p", { class: "dim" }, note), list);
    const update = async (/** @type {AbortSignal} */ signal) => {
        /** @type {{ statements: Cost[], missing: { node: number, why: string }[] }} */
        const { statements, missing } = await read("api/statements", { signal });
        const warnings = missing.map(({ node, why }) => element("p", { class: "bad" }, `The statements of n${node} are missing: ${why}`));
        refresh(list, ...warnings, table(COLUMNS, statements, "No statement has ended yet."));
    };
    return { close: repeat(list, 10, update) };
}
