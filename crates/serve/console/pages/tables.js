// The tables that the viewer may read.

import { element, keyText, refresh, table } from "./elements.js";
import { cellText } from "./query-result.js";
import { queryLink, results } from "./query.js";

/** Most parts of a table that get a link of their own. */
const PARTS_MAX = 5;

/**
 * Links to the first rows of a table. A viewer whose grants cover only parts of it would be refused the whole.
 * @param {string[]} row the name and the prefix of the table
 * @param {string[]} granted
 */
function rowLinks([name, prefix], granted) {
    const parts = granted.some((own) => prefix.startsWith(own)) ? [] : granted.filter((own) => own.startsWith(prefix));
    if (parts.length === 0) return [queryLink("Rows", `SELECT * FROM ${name} LIMIT 100`), " · "];
    const sql = (/** @type {string} */ part) => `SELECT * FROM ${name} WHERE starts_with(_key, '${part.replaceAll("'", "''")}') LIMIT 100`;
    return parts.slice(0, PARTS_MAX).flatMap((part) => [queryLink(`Rows of ${part}`, sql(part)), " · "]);
}

/** @type {(granted: string[]) => [string, (row: string[]) => unknown, string?][]} */
const columns = (granted) => [
    ["Table", ([name]) => name, "key"],
    ["Prefix", ([, prefix]) => prefix, "key"],
    ["Show", (row) => [
        queryLink("Fields", `DESCRIBE ${row[0]}`),
        " · ",
        ...rowLinks(row, granted),
        element("a", { href: `#tables/${encodeURIComponent(row[0])}` }, "Tables inside"),
    ]],
];

/**
 * @param {HTMLElement} root
 * @param {string} parent the name of the table to look into, or empty
 * @param {import("./viewer.js").Viewer} viewer
 */
export function tables(root, parent, viewer) {
    const granted = [...new Set(viewer.prefixes ?? [])].map(keyText);
    const filter = element("input", { type: "search", name: "filter", placeholder: "part of a name", "aria-label": "Filter the tables" });
    const list = element("div", { id: "tables" }, element("p", { class: "dim", role: "status" }, "Searching…"));
    const note = "A table is a prefix of keys, up to the next / or :. These are the ones that you may read.";
    root.append(element("h2", {}, parent ? `Tables inside ${parent}` : "Tables"), element("p", { class: "dim" }, note), element("div", { class: "controls" }, filter), list);
    const search = new AbortController();
    // It is not repeated, because it can read many keys, and is audited.
    const fill = async () => {
        for await (const { rows, warnings } of results(parent ? `SHOW TABLES FROM ${parent}` : "SHOW TABLES", false, search.signal)) {
            const all = rows.map((row) => row.map(cellText));
            const show = () => {
                const wanted = all.filter((row) => row.some((text) => text.toLowerCase().includes(filter.value.toLowerCase())));
                refresh(list,
                    ...warnings.map(({ message }) => element("p", { class: "warning" }, `Warning: ${message}`)),
                    table(columns(granted), wanted, all.length > 0 ? "No listed table matches the filter." : "No table was found."));
            };
            filter.addEventListener("input", show);
            show();
        }
    };
    fill().catch((error) => list.replaceChildren(element("p", { class: "bad", role: "alert" }, error.message)));
    return { close: () => search.abort() };
}
