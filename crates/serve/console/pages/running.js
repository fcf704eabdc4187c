// The running queries of the cluster, each with a button that cancels it.

import { duration, element, read, refresh, repeat, table } from "./elements.js";

/** @typedef {{ id: string, user: string | null, text: string, age_ms: number, nodes: number[] }} Query */

/** @param {HTMLElement} root */
export function running(root) {
    const [list, outcome] = [element("div", { id: "running" }), element("p", { role: "status" })];
    root.append(element("h2", {}, "Running queries"), outcome, list);
    /** @param {Query} query */
    const cancel = async ({ id, text }) => {
        // The rows can move just before a click.
        if (!window.confirm(`Cancel this query?\n\n${text}`)) return;
        outcome.textContent = await read(`api/running/${id}`, { method: "DELETE" })
            .then(() => `The query ${id} was cancelled.`, (error) => error.message);
    };
    /** @param {Query} query */
    const button = (query) => element("button",
        { type: "button", id: `cancel-${query.id}`, "aria-label": `Cancel ${query.id}`, click: () => cancel(query) }, "Cancel");
    const update = async (/** @type {AbortSignal} */ signal) => {
        /** @type {{ queries: Query[], missing: { node: number, why: string }[] }} */
        const { queries, missing } = await read("api/running", { signal });
        const warnings = missing.map(({ node, why }) => element("p", { class: "bad" }, `Queries of n${node} may be missing: ${why}`));
        refresh(list, ...warnings, table(/** @type {[string, (query: Query) => unknown, string?][]} */ ([
            ["Query", (query) => query.id],
            ["User", (query) => query.user ?? "–"],
            ["Age", (query) => duration(query.age_ms), "number"],
            ["Nodes", (query) => query.nodes.map((node) => `n${node}`).join(", ")],
            ["Text", (query) => query.text, "key"],
            ["Action", button],
        ]), queries, "No query is running."));
    };
    return { close: repeat(list, 2, update) };
}
