// The tables that the viewer may read.

import { element, table } from "./elements.js";
import { cellText } from "./query-result.js";
import { queryLink, results } from "./query.js";

/** @type {[string, (row: string[]) => unknown, string?][]} */
const COLUMNS = [
    ["Table", ([name]) => name, "key"],
    ["Prefix", ([, prefix]) => prefix, "key"],
    ["Show", ([name]) => [
        queryLink("Fields", `DESCRIBE ${name}`),
        " · ",
        queryLink("Rows", `SELECT * FROM ${name} LIMIT 100`),
        " · ",
        element("a", { href: `#tables/${encodeURIComponent(name)}` }, "Tables inside"),
    ]],
];

/**
 * @param {HTMLElement} root
 * @param {string} parent the name of the table to look into, or empty
 */
export function tables(root, parent) {
    const list = element("div", { id: "tables" }, element("p", { class: "dim", role: "status" }, "Searching…"));
    const note = "A table is a prefix of keys, up to the next / or :. These are the ones that you may read.";
    root.append(element("h2", {}, parent ? `Tables inside ${parent}` : "Tables"), element("p", { class: "dim" }, note), list);
    const search = new AbortController();
    // It is not repeated, because it can read many keys, and is audited.
    const fill = async () => {
        for await (const { rows, warnings } of results(parent ? `SHOW TABLES FROM ${parent}` : "SHOW TABLES", false, search.signal)) {
            list.replaceChildren(
                ...warnings.map(({ message }) => element("p", { class: "warning" }, `Warning: ${message}`)),
                table(COLUMNS, rows.map((row) => row.map(cellText)), "No table was found."),
            );
        }
    };
    fill().catch((error) => list.replaceChildren(element("p", { class: "bad", role: "alert" }, error.message)));
    return { close: () => search.abort() };
}
