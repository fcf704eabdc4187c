// Latencies, failures and resources over time, of the cluster or of one node, with the events of that time.

import { diagnosisBox } from "./diagnosis.js";
import { ago, bytes, element, read, refresh, repeat, table, timeText } from "./elements.js";
import { GAP_MS, axis, line, plot, rough, roughTime, timeAxis, timeSeries } from "./plot.js";

/**
 * @typedef {{rate: number, p50_ms: number | null, p99_ms: number | null}} Latency
 * @typedef {object} Figures
 * @property {Latency} reads
 * @property {Latency} writes
 * @property {Latency} queries
 * @property {number} errors
 * @property {number} refusals
 * @property {number} waiting
 * @property {number | null} sync_ms
 * @property {number} cores
 * @property {number} memory_bytes
 * @property {number} disk_used_bytes
 * @property {number} disk_free_bytes
 * @property {number | null} data_dir_bytes
 * @typedef {{ends_ms: number, seconds: number, cluster: Figures, nodes: (Figures & {id: number})[]}} Column
 * @typedef {{at_ms: number, kind: string, node: number | null, text: string}} ClusterEvent
 * @typedef {object} Chart
 * @property {string} title
 * @property {(number: number) => string} text
 * @property {Record<string, (of: Figures) => number | null>} lines
 * @typedef {{ms: number, of?: Figures}} Point
 * @typedef {{begin: number, end: number, events: ClusterEvent[]}} Period
 */

const SPANS = { "10 minutes": 10, "30 minutes": 30, "6 hours": 360, "2 days": 2880 };
/** After this time the history is read anew, because older columns are merged into wider ones. */
const RELOAD_MS = 20 * 60_000;
const EVENTS_LISTED_MAX = 100;
/** @type {Record<string, {sign: string, color: string} | undefined>} */
const MARKS = {
    failure: { sign: "✕", color: "--bad" },
    recovery: { sign: "▲", color: "--good" },
    election: { sign: "●", color: "--accent" },
    operation: { sign: "■", color: "--dim" },
    scheduler: { sign: "◆", color: "--dim" },
};
const BINARY_STEPS = Array.from({ length: 60 }, (_, power) => 2 ** power);

const mark = (/** @type {string} */ kind) => MARKS[kind] ?? { sign: "○", color: "--dim" };

/** @type {(title: string, kind: "reads" | "writes" | "queries") => Chart} */
const latency = (title, kind) => ({ title, text: roughTime, lines: { p50: (of) => of[kind].p50_ms, p99: (of) => of[kind].p99_ms } });

/** @type {Chart[]} */
const CHARTS = [
    latency("Latency of reads", "reads"),
    latency("Latency of writes", "writes"),
    latency("Latency of queries", "queries"),
    {
        title: "Requests per second",
        text: rough,
        lines: { reads: (of) => of.reads.rate, writes: (of) => of.writes.rate, queries: (of) => of.queries.rate },
    },
    { title: "Errors and refusals per second", text: rough, lines: { refusals: (of) => of.refusals, errors: (of) => of.errors } },
    { title: "Requests that wait for transactions", text: rough, lines: { waiting: (of) => of.waiting } },
    { title: "Time of a sync of the log", text: roughTime, lines: { mean: (of) => of.sync_ms } },
    { title: "CPU", text: rough, lines: { cores: (of) => of.cores } },
    { title: "Memory", text: bytes, lines: { resident: (of) => of.memory_bytes } },
    { title: "Data directories", text: bytes, lines: { size: (of) => of.data_dir_bytes } },
    { title: "File systems", text: bytes, lines: { used: (of) => of.disk_used_bytes, free: (of) => of.disk_free_bytes } },
];

/** The chosen span. It stays when another node is chosen. */
let minutes = SPANS["30 minutes"];

/**
 * The figures of the cluster or of a node at each time. Gaps have none.
 * @param {Column[]} columns
 * @param {number | undefined} node
 * @returns {Point[]}
 */
function points(columns, node) {
    return columns.flatMap(({ ends_ms, seconds, cluster, nodes }, at) => {
        const ofAll = nodes.length > 0 ? cluster : undefined;
        const point = { ms: ends_ms, of: node === undefined ? ofAll : nodes.find(({ id }) => id === node) };
        const begin = ends_ms - seconds * 1000;
        return at > 0 && begin - columns[at - 1].ends_ms > GAP_MS ? [{ ms: begin }, point] : [point];
    });
}

/**
 * Draws a line and a sign for each event.
 * @param {import("uplot")} chart
 * @param {ClusterEvent[]} events
 */
function drawMarks(chart, events) {
    const { ctx, bbox } = chart;
    const [style, scale] = [getComputedStyle(chart.root), devicePixelRatio];
    const rank = (/** @type {ClusterEvent} */ event) => ["election", "recovery", "failure"].indexOf(event.kind);
    const taken = new Set();
    ctx.save();
    Object.assign(ctx, { font: `${11 * scale}px sans-serif`, textAlign: "center", textBaseline: "bottom", lineWidth: scale });
    ctx.setLineDash([3 * scale, 3 * scale]);
    // Of events at nearly the same place only the most important one is drawn.
    for (const event of [...events].sort((a, b) => rank(b) - rank(a))) {
        const x = chart.valToPos(event.at_ms / 1000, "x", true);
        const place = Math.round(x / scale / 6);
        if (taken.has(place)) continue;
        taken.add(place);
        const { sign, color } = mark(event.kind);
        ctx.fillStyle = ctx.strokeStyle = style.getPropertyValue(color);
        ctx.fillText(sign, x, bbox.top - scale);
        if (color === "--dim") continue;
        ctx.beginPath();
        ctx.moveTo(x, bbox.top);
        ctx.lineTo(x, bbox.top + bbox.height);
        ctx.stroke();
    }
    ctx.restore();
}

/**
 * Adds an empty chart to `root`.
 * @param {HTMLElement} root
 * @param {Chart} chart
 * @param {Period} period is read whenever the chart is drawn
 */
function addChart(root, { title, text, lines }, period) {
    const [area, empty] = [element("div", { class: "plot" }), element("span", { class: "dim" })];
    root.append(element("figure", {}, element("figcaption", {}, title, empty), area));
    /** @type {import("uplot").Series.Value} */
    const value = (chart, pointed, series, at) => {
        const number = at === null ? chart.data[series]?.[chart.data[0].length - 1] : pointed;
        return typeof number === "number" ? text(number) : "–";
    };
    const explainMarks = (/** @type {import("uplot")} */ chart) => {
        const near = period.events.filter(({ at_ms }) => Math.abs(chart.valToPos(at_ms / 1000, "x") - (chart.cursor.left ?? -10)) < 7);
        chart.over.title = near.slice(-8).map((event) => `${timeText(event.at_ms)} ${event.text}`).join("\n");
    };
    const names = Object.keys(lines);
    const steps = text === bytes ? { incrs: BINARY_STEPS } : {};
    const { chart, close } = plot(area, {
        height: 170,
        padding: [18, 20, 0, 0],
        cursor: { sync: { key: "charts" }, y: false, drag: { x: false, y: false } },
        series: [timeSeries(), ...names.map((name, at) => ({ ...line(name, at), value }))],
        axes: [timeAxis(), { ...axis(), ...steps, size: 70, values: (_, numbers) => numbers.map((number) => text(number).replace(".0 ", " ")) }],
        scales: {
            x: { range: () => [period.begin / 1000, period.end / 1000] },
            y: { range: (_, _least, most) => [0, most > 0 ? most * 1.1 : 1] },
        },
        hooks: { draw: [(chart) => drawMarks(chart, period.events)], setCursor: [explainMarks] },
    }, [[], ...names.map(() => [])]);
    const show = (/** @type {Point[]} */ points) => {
        const values = Object.values(lines).map((figure) => points.map(({ of }) => (of ? figure(of) : null)));
        empty.textContent = values.flat().some((number) => number !== null) ? "" : " (nothing was measured)";
        chart.setData([points.map(({ ms }) => ms / 1000), ...values]);
    };
    return { show, close };
}

/** @param {ClusterEvent[]} events */
function eventList(events) {
    /** @type {[string, (event: ClusterEvent) => unknown, string?][]} */
    const columns = [
        ["Time", ({ at_ms }) => timeText(at_ms), "whole"],
        ["Age", ({ at_ms }) => ago(Date.now() - at_ms), "whole"],
        ["Kind", ({ kind }) => element("span", { class: { failure: "bad", recovery: "good" }[kind] }, `${mark(kind).sign} ${kind}`), "whole"],
        ["Node", ({ node }) => (node === null ? "" : element("a", { href: `#charts/${node}` }, `n${node}`))],
        ["Event", ({ text }) => text, "text"],
    ];
    const more = events.length > EVENTS_LISTED_MAX ? `These are the newest ${EVENTS_LISTED_MAX} of ${events.length} events.` : "";
    return [table(columns, events.slice(-EVENTS_LISTED_MAX).reverse(), "Nothing has happened in this time."), element("p", { class: "dim" }, more)];
}

/**
 * @param {HTMLElement} root
 * @param {string} chosen the id of a node, or nothing for the cluster
 */
export function charts(root, chosen) {
    let node = /^\d+$/.test(chosen) ? Number(chosen) : undefined;
    /** @type {{columns: Column[], events: Map<string, ClusterEvent>, minutes: number, begun: number}} */
    let history = { columns: [], events: new Map(), minutes: 0, begun: 0 };
    /** @type {Period} */
    const period = { begin: Date.now() - 60_000, end: Date.now(), events: [] };
    let isClosed = false;

    const showDiagnosis = diagnosisBox(root);
    const [errors, grid, list] = [element("div"), element("div", { class: "charts" }), element("div", { id: "events" })];
    const nodeChoice = element("select", { name: "node" }, element("option", { value: "" }, "the cluster"));
    const spanChoice = element("select", { name: "span" },
        ...Object.entries(SPANS).map(([text, value]) => element("option", { value, selected: value === minutes }, text)));
    const signs = Object.keys(MARKS).map((kind) => `${mark(kind).sign}\u00a0${kind}`).join("\u2003");
    root.append(
        element("div", { class: "controls" },
            element("label", {}, "Show ", nodeChoice), element("label", {}, "in the last ", spanChoice), element("span", { class: "dim" }, signs)),
        errors, grid, element("h2", {}, "Events"), list);
    const offer = (/** @type {number} */ id) => {
        if (nodeChoice.querySelector(`[value='${id}']`)) return;
        nodeChoice.append(element("option", { value: id, selected: id === node }, `node n${id}`));
    };
    const drawn = CHARTS.map((chart) => addChart(grid, chart, period));

    const draw = () => {
        const events = [...history.events.values()].sort((a, b) => a.at_ms - b.at_ms);
        const [first, last] = [history.columns.at(0), history.columns.at(-1)];
        period.end = Math.max(Date.now(), last?.ends_ms ?? 0, events.at(-1)?.at_ms ?? 0);
        const oldest = Math.min(first?.ends_ms ?? Infinity, events.at(0)?.at_ms ?? Infinity, period.end - 60_000);
        period.begin = Math.max(period.end - minutes * 60_000, oldest);
        period.events = events.filter(({ at_ms }) => at_ms >= period.begin);
        const shown = points(history.columns.filter(({ ends_ms }) => ends_ms >= period.begin), node);
        for (const chart of drawn) chart.show(shown);
        refresh(list, ...eventList(period.events));
    };
    /** @returns {Promise<void>} */
    const update = async (/** @type {AbortSignal} */ signal) => {
        const isOld = history.minutes < minutes || Date.now() - history.begun > RELOAD_MS;
        const next = isOld ? { columns: [], events: new Map(), minutes, begun: Date.now() } : history;
        const after = next.columns.at(-1)?.ends_ms ?? Date.now() - next.minutes * 60_000;
        try {
            /** @type {{columns: Column[], events: ClusterEvent[]}} */
            const { columns, events } = await read(`api/activity/${after}`, { signal });
            // If the clock of the cluster was set back, this is all that it has.
            next.columns = columns.length > 0 && columns[0].ends_ms <= after ? columns : [...next.columns, ...columns];
            for (const event of events) next.events.set(JSON.stringify(event), event);
            history = next;
            errors.replaceChildren();
        } finally {
            // Also without an answer the time goes on, and events get older.
            if (!isClosed) draw();
        }
    };
    let end = repeat(errors, 5, update);
    spanChoice.addEventListener("change", () => {
        minutes = Number(spanChoice.value);
        // A new object, so that a request under way adds nothing to it.
        history = { ...history, events: new Map(history.events) };
        end();
        end = repeat(errors, 5, update);
    });
    nodeChoice.addEventListener("change", () => {
        node = nodeChoice.value === "" ? undefined : Number(nodeChoice.value);
        // Without loading the page again, which would take the focus from the choice.
        window.history.replaceState(null, "", node === undefined ? "#charts" : `#charts/${node}`);
        draw();
    });
    return {
        /** @param {{diagnosis: import("./diagnosis.js").Diagnosis, status: {nodes: {id: number}[]}}} state */
        update({ diagnosis, status }) {
            showDiagnosis(diagnosis);
            for (const { id } of status.nodes) offer(id);
            if (node !== undefined) offer(node);
        },
        close() {
            isClosed = true;
            end();
            for (const chart of drawn) chart.close();
        },
    };
}
