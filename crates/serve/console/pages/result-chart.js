// The chart of the result of a SQL statement. It says what it leaves out.

import { COLORS, UPlot, axis, line, plot, rough, timeAxis, timeSeries } from "./plot.js";
import { cellText, isOneRowOfNumbers } from "./query-result.js";
import { calendarAxis, nameAxis, timeOf } from "./result-axes.js";

/**
 * @typedef {import("./query-result.js").Cell} Cell
 * @typedef {import("./query-result.js").Result} Result
 * @typedef {{at_ms: number, row: Cell[]}} Moment a live result of one row; only nulls where the query was interrupted
 * @typedef {object} Layout
 * @property {"steps" | "lines" | "points" | "bars"} kind
 * @property {number[]} places of the rows on the horizontal axis, ascending
 * @property {[number, number]} range
 * @property {import("uplot").Axis} axis
 * @property {import("uplot").Series} legend of that axis
 * @property {Cell[][]} rows
 */

const number = (/** @type {Cell} */ cell) => (Number.isFinite(Number(cell?.number)) ? Number(cell?.number) : null);

/** @type {(count: number, one: string, many: string) => string} */
const counted = (count, one, many) => `${count.toLocaleString("en")} ${count === 1 ? one : many}`;

/**
 * @param {Moment[]} course
 * @returns {Layout}
 */
function overTime(course) {
    const places = course.map(({ at_ms }) => at_ms / 1000);
    const last = places[places.length - 1];
    const rows = course.map(({ row }) => row);
    return { kind: "steps", places, range: [Math.min(places[0], last - 10), last], axis: timeAxis(), legend: timeSeries(), rows };
}

/**
 * Rows at the times of their first column; nothing if that has other values.
 * @param {Result} result
 * @param {string[]} notes
 * @returns {Layout | undefined}
 */
function byTime({ columns, rows: all }, notes) {
    const timed = all.flatMap((row) => [timeOf(row[0]) ?? []].flat().map((time) => ({ time, row }))).sort((a, b) => a.time.ms - b.time.ms);
    const nulls = all.filter(([cell]) => cell === null).length;
    if (timed.length === 0 || timed.length + nulls < all.length) return undefined;
    if (nulls > 0) notes.push(`The chart leaves out ${counted(nulls, "row", "rows")} without a time.`);
    const repeats = new Set(timed.map(({ time }) => time.ms)).size < timed.length;
    if (repeats) notes.push("Several rows have the same time, so the points are not joined.");
    const rows = timed.map(({ row }) => row);
    /** @type {import("uplot").Series} */
    const legend = { label: columns[0], value: (_, _place, _series, at) => (at === null ? "–" : cellText(rows[at][0])) };
    return { kind: repeats ? "points" : "lines", ...calendarAxis(timed.map(({ time }) => time)), legend, rows };
}

/**
 * Rows in their order, named by the columns `naming`, or numbered.
 * @param {Result} result
 * @param {number[]} naming
 * @param {number} width
 * @returns {Layout}
 */
function byName({ columns, rows }, naming, width) {
    const names = rows.map((row, at) => (naming.length > 0 ? naming.map((column) => cellText(row[column])).join(", ") : String(at + 1)));
    const label = naming.map((column) => columns[column]).join(", ") || "row";
    return { kind: "bars", ...nameAxis(names, width), legend: { label, value: (_, place) => names[place] ?? "–" }, rows };
}

/**
 * @param {HTMLElement} root
 * @param {Layout} layout
 * @param {[number, string][]} shown the position and the name of each column that is a series
 */
function draw(root, { kind, places, range, axis: horizontal, legend, rows }, shown) {
    const width = 0.8 / shown.length;
    /** @type {(column: [number, string], position: number) => import("uplot").Series} */
    const series = ([column, name], position) => {
        /** @type {import("uplot").Series} */
        const drawn = { ...line(name, position), value: (_, _number, _series, at) => (at === null ? "–" : cellText(rows[at][column])) };
        // A live result holds until the next one.
        if (kind === "steps") return { ...drawn, paths: UPlot.paths.stepped?.({ align: 1 }) };
        // The dots tell the rows from the line between them.
        const points = { show: true, size: rows.length > 200 ? 3 : 6, fill: COLORS[position] };
        if (kind === "lines") return { ...drawn, points };
        if (kind === "points") return { ...drawn, points, paths: () => null };
        const x0 = { unit: 1, values: () => places.map((place) => place - 0.4 + position * width) };
        const paths = UPlot.paths.bars?.({ disp: { x0, size: { unit: 1, values: () => [width] } } });
        return { ...drawn, paths, width: 0, fill: COLORS[position], points: { show: false } };
    };
    return plot(root, {
        height: 340,
        padding: [12, 40, 0, 0],
        cursor: { drag: { x: false, y: false }, points: kind === "bars" ? { show: false } : {} },
        series: [legend, ...shown.map(series)],
        axes: [horizontal, { ...axis(), size: 64, values: (_, numbers) => numbers.map(rough) }],
        scales: {
            x: { time: kind === "steps", range: () => range },
            y: { range: (_, least, most) => [Math.min(least * 1.05, 0), Math.max(most * 1.05, least < 0 ? 0 : most || 1)] },
        },
    }, [places, ...shown.map(([column]) => rows.map((row) => number(row[column])))]).close;
}

/**
 * Draws a result into `root`. The first column names the rows, and each other column with numbers is a series.
 * @param {HTMLElement} root
 * @param {Result} result
 * @param {Moment[]} course the results so far, if each of them is one row of numbers
 * @returns {{close?: () => void, notes: string[]}} what removes the chart, if there are numbers to draw; and what is left out
 */
export function resultChart(root, result, course) {
    const isLive = course.length > 0;
    if (!isLive && isOneRowOfNumbers(result)) {
        // No number names the others, so each gets a bar with the name of its column.
        result = { ...result, columns: ["column", "value"], rows: result.columns.map((text, at) => [{ text }, result.rows[0][at]]) };
    }
    const { columns } = result;
    const rows = isLive ? course.map(({ row }) => row) : result.rows;
    const naming = !isLive && columns.length > 1 ? [0] : [];
    const others = [...columns.keys()].slice(naming.length);
    const numeric = others.filter((at) => rows.some((row) => number(row[at]) !== null));
    if (numeric.length === 0) return { notes: ["A chart needs a column of numbers after the first column."] };

    /** @type {string[]} */
    const notes = [];
    let layout = isLive ? overTime(course) : naming.length > 0 ? byTime(result, notes) : undefined;
    if (!layout) {
        // Groups of several columns need all of them in their names.
        if (new Set(rows.map(([cell]) => cellText(cell))).size < rows.length) naming.push(...others.filter((at) => !numeric.includes(at)));
        layout = byName(result, naming, root.clientWidth);
    }
    const [shown, surplus] = [numeric.slice(0, COLORS.length), numeric.slice(COLORS.length)];
    const unused = others.filter((at) => !numeric.includes(at) && !naming.includes(at));
    const names = (/** @type {number[]} */ some) => some.map((at) => columns[at]).join(", ");
    if (surplus.length > 0) notes.push(`The chart has room for ${COLORS.length} columns, and leaves out ${names(surplus)}.`);
    if (unused.length > 0) notes.push(`The chart leaves out the columns without numbers: ${names(unused)}.`);
    for (const at of shown) {
        const odd = layout.rows.map((row) => row[at]).filter((cell) => cell !== null && number(cell) === null);
        if (odd.length === 0) continue;
        const what = counted(odd.length, "value that is no number", "values that are no numbers");
        notes.push(`In ${columns[at]}, the chart leaves out ${what}, such as ${JSON.stringify(cellText(odd[0]).slice(0, 40))}.`);
    }
    return { close: draw(root, layout, shown.map((at) => [at, columns[at]])), notes };
}
