// Moves of replicas and merges of ranges.

import { duration, element, refresh, table, timeText } from "./elements.js";

function places({ from, to, right, range }) {
    if (right) return `r${right} → r${range}`;
    return from ? `n${from.node} → n${to.node}` : `+ n${to.node}`;
}

export function operations(root) {
    return {
        update({ operations }) {
            const took = ({ started_ms, ended_ms }) => duration((ended_ms ?? Date.now()) - started_ms);
            const isBad = (state) => state === "failed" || state === "cancelled";
            refresh(root, element("h2", {}, "Moves and merges"), table([
                ["Operation", (operation) => String(operation.id)],
                ["Started", (operation) => timeText(operation.started_ms)],
                ["Kind", (operation) => operation.kind],
                ["Range", (operation) => element("a", { href: `#ranges/${operation.range}` }, `r${operation.range}`)],
                ["From → to", places],
                ["State", ({ state }) => element("span", { class: isBad(state) ? "bad" : undefined }, state)],
                ["Took", took, "number"],
                ["Note", (operation) => operation.reason || operation.step, "text"],
            ], operations, "No replica was moved and no ranges were merged recently."));
        },
    };
}
