// The horizontal axes of the chart of a result: times, or names.

import { axis } from "./plot.js";

/** @typedef {{ms: number, offsetMinutes: number}} Time */

const [SECOND, MINUTE, HOUR, DAY] = [1000, 60_000, 3_600_000, 86_400_000];
/** A step of at least this length is a number of months of the calendar. */
const MONTH = 30 * DAY;
const STEPS = [
    ...[1, 2, 5, 10, 20, 50, 100, 200, 500],
    ...[SECOND, MINUTE].flatMap((unit) => [1, 2, 5, 10, 15, 30].map((count) => count * unit)),
    ...[1, 2, 3, 6, 12].map((count) => count * HOUR),
    ...[1, 2, 4, 7, 14].map((count) => count * DAY),
    ...[1, 2, 3, 6, 12, 24, 60, 120, 240, 600, 1200, 2400, 6000, 12_000, 60_000].map((count) => count * MONTH),
];
const TIME_LABEL_PIXELS = 90;
const CHARACTER_PIXELS = 7;
const [LABEL_CHARACTERS_MIN, LABEL_CHARACTERS_MAX] = [14, 40];
const ISO_TIME = /^(\d{4}-\d\d)(?:(-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(?:Z|([+-])(\d\d)(?::?(\d\d))?)?)?)?$/;

/**
 * The time in a cell. JSON has times as text, so that counts too, but only with a likely year: `1000-01` is rather a code.
 * @param {import("./query-result.js").Cell} cell
 * @returns {Time | undefined}
 */
export function timeOf(cell) {
    const found = ISO_TIME.exec(cell?.date ?? cell?.timestamp ?? cell?.text?.match(/^(19|20).*/s)?.[0] ?? "");
    if (!found) return undefined;
    const [, month, day = "-01", clock = "00:00", sign = "+", hours = "0", minutes = "0"] = found;
    const offsetMinutes = Number(`${sign}1`) * (60 * Number(hours) + Number(minutes));
    const ms = Date.parse(`${month}${day}T${clock}Z`) - offsetMinutes * MINUTE;
    return Number.isNaN(ms) ? undefined : { ms, offsetMinutes };
}

/**
 * The multiples of a step between two times.
 * @param {number} from
 * @param {number} to
 * @param {number} step
 */
function ticks(from, to, step) {
    const [first, months] = [new Date(from), step / MONTH];
    const nth = (/** @type {number} */ n) => (months < 1 ? n * step : new Date(0).setUTCFullYear(0, n * months));
    const found = [];
    let n = Math.floor(months < 1 ? from / step : (12 * first.getUTCFullYear() + first.getUTCMonth()) / months);
    for (; nth(n) <= to; n += 1) if (nth(n) >= from) found.push(nth(n));
    return found;
}

/**
 * An axis for ascending times. It has the offset of the first one and not that of the browser, so that it agrees with the table.
 * @param {Time[]} times
 * @returns {{places: number[], range: [number, number], axis: import("uplot").Axis}}
 */
export function calendarAxis(times) {
    const places = times.map(({ ms }) => ms + times[0].offsetMinutes * MINUTE);
    const clocks = times.map(({ ms, offsetMinutes }) => ms + offsetMinutes * MINUTE);
    // Sums by day get no labels for hours.
    const isWhole = (/** @type {number} */ unit) => clocks.every((ms) => (unit === MONTH ? ms % DAY === 0 && new Date(ms).getUTCDate() === 1 : ms % unit === 0));
    const unit = [MONTH, DAY, HOUR, MINUTE, SECOND].find(isWhole) ?? 1;
    const [first, last] = [places[0], places[places.length - 1]];
    const margin = (last - first) / 50 || unit;
    let step = unit;
    const label = (/** @type {number} */ ms) => {
        const [date, clock] = new Date(ms).toISOString().split("T");
        if (step >= MONTH) return date.slice(0, step >= 12 * MONTH ? -6 : -3);
        return step >= DAY ? date : `${clock.slice(0, step >= MINUTE ? 5 : step >= SECOND ? 8 : 12)}\n${date}`;
    };
    return {
        places,
        range: [first - margin, last + margin],
        axis: {
            ...axis(),
            splits(chart, _axis, from, to) {
                const least = Math.max(unit, ((to - from) * TIME_LABEL_PIXELS) / Math.max(chart.width - 100, 2 * TIME_LABEL_PIXELS));
                step = STEPS.find((one) => one >= least) ?? STEPS[STEPS.length - 1];
                return ticks(from, to, step);
            },
            values: (_, marked) => marked.map(label),
        },
    };
}

/**
 * Short labels that all differ. A long name keeps the part that tells it from the most similar one. If that is not enough,
 * all labels get the number of their row.
 * @param {string[]} names
 * @param {number} length
 */
function labelsOf(names, length) {
    const letters = new Intl.Segmenter();
    const sorted = [...new Set(names)].sort();
    /** @type {(name: string, position: number) => [string, string]} */
    const shorten = (name, position) => {
        if (name.length <= length) return [name, name];
        const shared = (other = "") => {
            let count = 0;
            while (count < name.length && name[count] === other[count]) count += 1;
            return count;
        };
        const parts = letters.segment(name);
        /** A cut there splits no character. */
        const edge = (/** @type {number} */ at) => parts.containing(at)?.index ?? name.length;
        const cut = (/** @type {number} */ from, /** @type {number} */ count) =>
            (name.length - from <= count ? name.slice(edge(from)) : `${name.slice(edge(from), edge(from + count - 1))}…`);
        const differs = Math.max(shared(sorted[position - 1]), shared(sorted[position + 1]));
        if (differs < length - 3) return [name, cut(0, length)];
        const head = Math.floor(length / 4);
        const rest = length - head - 1;
        return [name, `${name.slice(0, edge(head))}…${cut(Math.min(differs - Math.floor(rest / 3), name.length - rest), rest)}`];
    };
    const short = new Map(sorted.map(shorten));
    const labels = names.map((name) => short.get(name) ?? name);
    return new Set(labels).size === labels.length ? labels : labels.map((label, at) => `${at + 1}: ${label}`);
}

/**
 * An axis with one place for each name.
 * @param {string[]} names
 * @param {number} width of the chart, in pixels
 * @returns {{places: number[], range: [number, number], axis: import("uplot").Axis}}
 */
export function nameAxis(names, width) {
    const room = Math.floor(((width - 120) / names.length - 12) / CHARACTER_PIXELS);
    const labels = labelsOf(names, Math.min(Math.max(room, LABEL_CHARACTERS_MIN), LABEL_CHARACTERS_MAX));
    return {
        places: [...names.keys()],
        range: [-0.5, names.length - 0.5],
        axis: {
            ...axis(),
            space: 12 + CHARACTER_PIXELS * Math.max(...labels.map((label) => label.length)),
            incrs: [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000],
            grid: { show: false },
            values: (_, places) => places.map((place) => labels[place] ?? ""),
        },
    };
}
