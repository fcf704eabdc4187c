// The ranges, the hottest first, and why the scheduler does what with them.

import { ago, bound, bytes, decisionText, element, keyText, read, refresh, repeat, short, table } from "./elements.js";

/** Most rows of the table. Laying out a longer one blocks the page at each update. */
const ROWS_MAX = 100;

const link = (range) => element("a", { href: `#ranges/${range.id}` }, `r${range.id}`);

const COLUMNS = [
    ["Range", link],
    ["First key", (range) => bound(range.start, "first key"), "key"],
    ["Leader", (range) => (range.leader ? `n${range.leader}` : "none")],
    ["CPU", (range) => range.load.cores.toFixed(2), "number"],
    ["Reads/s", (range) => short(range.load.reads), "number"],
    ["Writes/s", (range) => short(range.load.writes), "number"],
    ["Size", (range) => (range.size === undefined ? "" : bytes(range.size)), "number"],
    ["Decided", (range) => (range.decision ? ago(range.decision.age_ms) : ""), "whole"],
    ["Last decision", (range) => decisionText(range.decision), "text"],
];

const HOT_KEY_COLUMNS = [
    ["Range", (hot) => link(hot.range)],
    ["Hot key", (hot) => keyText(hot.key), "key"],
    ["Reads/s of clients", (hot) => short(hot.reads), "number"],
    ["Requests/s at the leader", (hot) => short(hot.requests), "number"],
    ["What the cluster does", (hot) => hot.action, "text"],
];

/** A list with the table of the hot keys of these ranges. It is empty if they have none. */
function hotKeys(ranges) {
    const keys = ranges.flatMap((range) => range.hot_keys.map((hot) => ({ ...hot, range })));
    return keys.length > 0 ? [table(HOT_KEY_COLUMNS, keys.slice(0, ROWS_MAX))] : [];
}

/** The decisions about one range. */
function explain(root, id) {
    const update = async (signal) => {
        const range = await read(`api/ranges/${id}`, { signal });
        const replicas = range.replicas.map((replica) => `n${replica.node}${replica.live ? "" : " (silent)"}`);
        const keys = range.keys.slice(0, 8).map((sample) => `${keyText(sample.key)} ${Math.round(sample.share * 100)} %`);
        refresh(root,
            element("p", {}, element("a", { href: "#ranges" }, "All ranges")),
            element("h2", {}, `Range r${range.id}`),
            element("p", {}, `${bound(range.start, "first key")} … ${bound(range.end, "last key")}, on ${replicas.join(", ")}`),
            element("p", {}, keys.length > 0 ? `Hottest keys: ${keys.join(", ")}` : "There is too little load to sample keys."),
            ...hotKeys([range]),
            table([
                ["Decided", (decision) => ago(decision.age_ms), "whole"],
                ["Rule", (decision) => decision.rule],
                ["Decision", decisionText, "text"],
            ], range.decisions, "The scheduler has decided nothing about it."),
        );
    };
    return { close: repeat(root, 5, update) };
}

export function ranges(root, id) {
    if (id) return explain(root, id);
    const found = element("div");
    const input = element("input", { name: "key", placeholder: "a key", "aria-label": "Find the range of a key" });
    const find = async () => {
        const key = Array.from(new TextEncoder().encode(input.value), (byte) => byte.toString(16).padStart(2, "0")).join("");
        const range = await read(`api/keys/${key || "00"}`);
        location.hash = `#ranges/${range.id}`;
    };
    const submit = (event) => {
        event.preventDefault();
        find().catch((error) => refresh(found, element("p", { class: "bad", role: "alert" }, error.message)));
    };
    root.append(element("form", { submit }, input, element("button", {}, "Find its range")), found);
    const update = async (signal) => {
        const hottest = await read("api/ranges", { signal });
        const more = hottest.length > ROWS_MAX ? `The ${ROWS_MAX} hottest ranges. Find any other by one of its keys.` : "";
        refresh(found,
            ...hotKeys(hottest),
            table(COLUMNS, hottest.slice(0, ROWS_MAX), "There are no ranges yet."),
            element("p", { class: "dim" }, more),
        );
    };
    return { close: repeat(found, 5, update) };
}
