// The result of a SQL statement, as a table or as a chart.

import { element, keyText, table } from "./elements.js";
import { COLORS, UPlot, axis, line, plot, rough, timeAxis, timeSeries } from "./plot.js";

/**
 * @typedef {{boolean?: boolean, number?: string, text?: string, date?: string, timestamp?: string, binary?: string} | null} Cell
 * @typedef {{at_ms: number, columns: string[], rows: Cell[][], is_cut: boolean, is_unchecked: boolean, warnings: {message: string}[]}} Result
 */

const LABEL_CHARACTERS_MAX = 14;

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

/**
 * Draws a result into `root`. The first column names the rows, and each other column of numbers is a series.
 * @param {HTMLElement} root
 * @param {Result} result
 * @param {Result[]} course the results so far, if each of them is one row of numbers
 * @returns {(() => void) | undefined} what removes the chart; nothing if there are no numbers to draw
 */
export function resultChart(root, result, course) {
    const overTime = course.length > 0;
    const rows = overTime ? course.map(({ rows }) => rows[0]) : result.rows;
    const numbers = numberColumns({ ...result, rows });
    const isNamed = !overTime && result.columns.length > 1;
    const shown = numbers.filter((at) => at > 0 || !isNamed).slice(0, COLORS.length);
    if (shown.length === 0) return undefined;
    const names = rows.map((row, at) => (isNamed ? cellText(row[0]) : String(at + 1)));
    const places = overTime ? course.map(({ at_ms }) => at_ms / 1000) : [...rows.keys()];
    const hasLines = overTime || (isNamed && rows.every(([cell]) => cell?.date ?? cell?.timestamp));
    const width = 0.8 / shown.length;

    /** @type {(column: number, position: number) => import("uplot").Series} */
    const series = (column, position) => {
        /** @type {import("uplot").Series} */
        const drawn = { ...line(result.columns[column], position), value: (_, _number, _series, at) => (at === null ? "–" : cellText(rows[at][column])) };
        // A live result holds until the next one.
        if (overTime) return { ...drawn, paths: UPlot.paths.stepped?.({ align: 1 }) };
        if (hasLines) return drawn;
        const x0 = { unit: 1, values: () => places.map((place) => place - 0.4 + position * width) };
        const paths = UPlot.paths.bars?.({ disp: { x0, size: { unit: 1, values: () => [width] } } });
        return { ...drawn, paths, width: 0, fill: COLORS[position], points: { show: false } };
    };
    const label = (name = "") => (name.length > LABEL_CHARACTERS_MAX ? `${name.slice(0, LABEL_CHARACTERS_MAX - 1)}…` : name);
    const space = 12 + 7 * Math.max(...names.map((name) => label(name).length));
    /** @type {import("uplot").Axis} */
    const nameAxis = {
        ...axis(),
        space,
        incrs: [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000],
        grid: { show: false },
        values: (_, places) => places.map((place) => label(names[place])),
    };
    /** @type {import("uplot").Series} */
    const nameSeries = { label: isNamed ? result.columns[0] : "row", value: (_, place) => names[place] ?? "–" };
    const number = (/** @type {Cell} */ cell) => (Number.isFinite(Number(cell?.number)) ? Number(cell?.number) : null);
    const last = places[places.length - 1];
    return plot(root, {
        height: 340,
        cursor: { drag: { x: false, y: false }, points: hasLines ? {} : { show: false } },
        series: [overTime ? timeSeries() : nameSeries, ...shown.map(series)],
        axes: [overTime ? timeAxis() : nameAxis, { ...axis(), size: 64, values: (_, numbers) => numbers.map(rough) }],
        scales: {
            x: { time: overTime, range: () => (overTime ? [Math.min(places[0], last - 10), last] : [-0.5, last + 0.5]) },
            y: { range: (_, least, most) => [Math.min(least * 1.05, 0), Math.max(most * 1.05, least < 0 ? 0 : most || 1)] },
        },
    }, [places, ...shown.map((column) => rows.map((row) => number(row[column])))]).close;
}
