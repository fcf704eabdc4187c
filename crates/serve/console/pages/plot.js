// Charts in the colors of the console. uPlot writes labels as text, and draws axes on a canvas.

import { timeText } from "./elements.js";

/** The library, which index.html loads. */
export const UPlot = /** @type {typeof import("uplot")} */ (Reflect.get(globalThis, "uPlot"));

/** Columns of a history that are further apart have a gap between them. */
export const GAP_MS = 5000;

export const COLORS = ["#7a6ff0", "#de4968", "#1f9e89", "#d98a1f", "#3d9be0", "#b85fc9", "#8a9a2b", "#8c8799"];

/**
 * The colors of an axis.
 * @returns {import("uplot").Axis}
 */
export function axis() {
    const color = (/** @type {string} */ name) => () => getComputedStyle(document.body).getPropertyValue(name);
    const lines = { stroke: color("--line"), width: 1 };
    return { stroke: color("--dim"), grid: lines, ticks: lines };
}

/**
 * An axis of seconds since 1970, with the hours of `timeText`.
 * @returns {import("uplot").Axis}
 */
export function timeAxis() {
    /** @type {(seconds: number, step: number) => string} */
    const text = (seconds, step) => new Date(seconds * 1000).toLocaleString([], {
        weekday: step >= 3 * 3600 ? "short" : undefined,
        hour: "2-digit",
        minute: "2-digit",
        second: step < 60 ? "2-digit" : undefined,
        hourCycle: "h23",
    });
    return { ...axis(), size: 30, space: 75, values: (_, times, _axis, _space, step) => times.map((time) => text(time, step)) };
}

/**
 * The series of such an axis.
 * @returns {import("uplot").Series}
 */
export function timeSeries() {
    return { label: "time", value: (_, seconds) => (seconds === null ? "–" : timeText(seconds * 1000)) };
}

/**
 * A number with three digits, and a unit such as K or M.
 * @param {number} number
 */
export function rough(number) {
    return number.toLocaleString("en", { notation: "compact", maximumSignificantDigits: 3 });
}

/**
 * A line. A point between two gaps gets a dot, or it could not be seen.
 * @param {string} label
 * @param {number} position chooses the color
 * @returns {import("uplot").Series}
 */
export function line(label, position) {
    const stroke = COLORS[position % COLORS.length];
    /** @type {(chart: import("uplot"), series: number) => number[]} */
    const filter = (chart, series) => {
        const has = (/** @type {number} */ at) => typeof chart.data[series][at] === "number";
        return Array.from(chart.data[0], (_, at) => at).filter((at) => has(at) && !has(at - 1) && !has(at + 1));
    };
    return { label, stroke, width: 2, points: { show: true, size: 5, fill: stroke, filter } };
}

/**
 * Draws a chart that keeps the width of `root`.
 * @param {HTMLElement} root
 * @param {Omit<import("uplot").Options, "width">} options
 * @param {import("uplot").AlignedData} data
 */
export function plot(root, options, data) {
    const width = () => Math.max(root.clientWidth, 200);
    const chart = new UPlot({ ...options, width: width() }, data, root);
    const observer = new ResizeObserver(() => {
        if (width() !== chart.width) chart.setSize({ width: width(), height: options.height });
    });
    observer.observe(root);
    const close = () => {
        observer.disconnect();
        chart.destroy();
    };
    return { chart, close };
}

/** The time that something took. */
export const roughTime = (/** @type {number} */ ms) => (ms >= 1000 ? `${rough(ms / 1000)} s` : `${rough(ms)} ms`);
