// What is wrong, the most important numbers, and what the scheduler did last.

import { diagnosisBox } from "./diagnosis.js";
import { element, read, refresh, repeat, short } from "./elements.js";
import { eventTable } from "./heat-map.js";
import { nodeTable } from "./nodes.js";
import { GAP_MS, axis, line, plot, timeAxis, timeSeries } from "./plot.js";

const MINUTES = 30;
/** Load is recorded and read every ten seconds, so a rate that is older is not the current one. */
const RATE_AGE_MAX_MS = 30_000;

function total(column, metric) {
    return column[metric].reduce((sum, load) => sum + load, 0);
}

/** The keys that were read and written per second over the last half hour. One request can have many. */
function chart(root) {
    const value = (_, number) => (number === null ? "–" : short(number));
    const range = (_, first) => [Math.min(first ?? Infinity, Date.now() / 1000 - 60), Date.now() / 1000];
    const drawn = plot(root, {
        height: 190,
        cursor: { drag: { x: false, y: false } },
        series: [timeSeries(), { ...line("keys written/s", 1), value }, { ...line("keys read/s", 0), value }],
        axes: [timeAxis(), { ...axis(), values: (_, numbers) => numbers.map(short) }],
        scales: { x: { range }, y: { range: (_, least, most) => [0, Math.max(most * 1.1, 1)] } },
    }, [[], [], []]);
    const show = (columns) => {
        const points = columns.flatMap((column, at) => {
            const [begin, point] = [column.ends_ms - column.seconds * 1000, [column.ends_ms, total(column, "writes"), total(column, "reads")]];
            return at > 0 && begin - columns[at - 1].ends_ms > GAP_MS ? [[begin, null, null], point] : [point];
        });
        drawn.chart.setData([points.map(([ms]) => ms / 1000), points.map((point) => point[1]), points.map((point) => point[2])]);
    };
    return { show, close: drawn.close };
}

/** The tiles of a cluster that has zones. */
function zoneTiles(zones) {
    if (!zones) return [];
    const word = ({ survives }) => ({ true: "yes", false: "no" })[survives] ?? "unknown";
    return [["ranges survive the loss of a zone", word(zones.ranges)], ["meta service survives the loss of a zone", word(zones.meta)]];
}

export function overview(root) {
    const [problems, tiles, area, changes, nodes] = [0, 1, 2, 3, 4].map(() => element("div"));
    area.className = "chart plot";
    const showDiagnosis = diagnosisBox(root);
    root.append(problems, tiles, area, element("h2", {}, "Nodes"), nodes, element("h2", {}, "Last changes by the scheduler"), changes);
    const drawn = chart(area);
    let last;
    const update = async (signal) => {
        const { columns, events } = await read(`api/load/${Date.now() - MINUTES * 60_000}`, { signal });
        refresh(changes, eventTable(events.slice(-8)));
        last = columns.at(-1);
        drawn.show(columns);
    };
    const end = repeat(changes, 10, update);
    return {
        update({ status, diagnosis }) {
            showDiagnosis(diagnosis);
            const items = status.problems.map((problem) => element("li", {}, problem));
            refresh(problems, items.length > 0
                ? element("ul", { class: "problems" }, ...items)
                : element("p", { class: "good" }, "There are no problems."),
            ...status.warnings.map((warning) => element("p", {}, `Warning: ${warning}`)));
            const up = status.nodes.filter((node) => node.state === "up").length;
            const cores = status.nodes.reduce((sum, node) => sum + node.load, 0);
            const nowMs = status.meta.members.find(({ id }) => id === status.meta.leader)?.clock_ms ?? Date.now();
            const rate = (metric) => (last && nowMs - last.ends_ms < RATE_AGE_MAX_MS ? short(total(last, metric)) : "–");
            const numbers = [
                ["nodes up", `${up} of ${status.nodes.filter((node) => node.intent !== "decommissioned").length}`],
                ["ranges", short(status.ranges.total)],
                ["ranges without a quorum", status.ranges.unavailable],
                ["replicas catching up", status.ranges.replicas_catching_up ?? "–"],
                ["meta members voting", `${status.meta.members.filter((member) => member.votes !== false).length} of ${status.meta.members.length}`],
                ["nodes that may fail", status.tolerated_failures.nodes ?? "–"],
                ["meta members that may fail", status.tolerated_failures.meta_members ?? "–"],
                ...zoneTiles(status.zones),
                ["CPU of the nodes", `${cores.toFixed(1)} cores`],
                ["keys written/s", rate("writes")],
                ["keys read/s", rate("reads")],
            ];
            const tile = ([name, number]) => element("div", {}, element("b", {}, String(number)), element("span", {}, name));
            refresh(tiles, element("div", { class: "tiles" }, ...numbers.map(tile)));
            refresh(nodes, nodeTable(status.nodes));
        },
        close() {
            end();
            drawn.close();
        },
    };
}
