// The result of a SQL statement, and its table.

import { element, keyText, table } from "./elements.js";

/**
 * @typedef {{boolean?: boolean, number?: string, text?: string, date?: string, timestamp?: string, binary?: string} | null} Cell
 * @typedef {{at_ms: number, columns: string[], rows: Cell[][], is_cut: boolean, is_unchecked: boolean, warnings: {message: string}[]}} Result
 */

/** @param {Cell} cell */
export function cellText(cell) {
    if (cell === null) return "null";
    return cell.binary === undefined ? String(Object.values(cell)[0]) : keyText(cell.binary);
}

/**
 * The positions of the columns that have numbers, and nothing else but nulls.
 * @param {Result} result
 */
function numberColumns({ columns, rows }) {
    const hasNumbers = (/** @type {number} */ at) =>
        rows.some((row) => row[at] !== null) && rows.every((row) => row[at] === null || row[at].number !== undefined);
    return [...columns.keys()].filter(hasNumbers);
}

/**
 * Whether the result is one row of numbers, whose chart is their course over time.
 * @param {Result} result
 */
export function isOneRowOfNumbers({ rows }) {
    return rows.length === 1 && rows[0].every((cell) => cell === null || cell.number !== undefined);
}

/** @param {Result} result */
export function resultTable(result) {
    const numbers = numberColumns(result);
    const column = (/** @type {string} */ name, /** @type {number} */ at) => [
        name,
        (/** @type {Cell[]} */ row) => (row[at] === null ? element("i", { class: "dim" }, "null") : cellText(row[at])),
        numbers.includes(at) ? "number" : "value",
    ];
    return table(result.columns.map(column), result.rows, "There are no rows.");
}
