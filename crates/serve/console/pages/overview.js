// What is wrong, the most important numbers, and what the scheduler did last.

import { diagnosisBox } from "./diagnosis.js";
import { element, read, repeat, short } from "./elements.js";
import { eventTable } from "./heat-map.js";
import { nodeTable } from "./nodes.js";
import { timeAxis, timeSeries } from "./plot.js";

const MINUTES = 30;

function total(column, metric) {
    return column[metric].reduce((sum, load) => sum + load, 0);
}

/** The keys that were read and written per second over the last half hour. One request can have many. */
function chart(root, columns) {
    const style = getComputedStyle(root);
    const axis = { stroke: style.getPropertyValue("--dim"), grid: { stroke: style.getPropertyValue("--line") } };
    const size = () => ({ width: Math.max(root.clientWidth, 200), height: 190 });
    const line = (label, stroke) => ({ label, stroke, width: 2, value: (_, number) => (number === null ? "–" : short(number)) });
    const data = [
        columns.map((column) => column.ends_ms / 1000),
        columns.map((column) => total(column, "writes")),
        columns.map((column) => total(column, "reads")),
    ];
    const options = {
        ...size(),
        series: [timeSeries(), line("keys written/s", "#de4968"), line("keys read/s", "#7a6ff0")],
        axes: [timeAxis(), { ...axis, values: (_, numbers) => numbers.map(short) }],
        scales: { y: { range: (_, least, most) => [0, Math.max(most * 1.1, 1)] } },
    };
    const drawn = new uPlot(options, data, root);
    const observer = new ResizeObserver(() => drawn.setSize(size()));
    observer.observe(root);
    return { drawn, observer, data };
}

/** The tiles of a cluster that has zones. */
function zoneTiles(zones) {
    if (!zones) return [];
    const word = ({ survives }) => ({ true: "yes", false: "no" })[survives] ?? "unknown";
    return [["ranges survive the loss of a zone", word(zones.ranges)], ["meta service survives the loss of a zone", word(zones.meta)]];
}

export function overview(root) {
    const [problems, tiles, plot, changes, nodes] = [0, 1, 2, 3, 4].map(() => element("div"));
    plot.className = "chart plot";
    const showDiagnosis = diagnosisBox(root);
    root.append(problems, tiles, plot, element("h2", {}, "Nodes"), nodes, element("h2", {}, "Last changes by the scheduler"), changes);
    let [drawn, last] = [undefined, undefined];
    const update = async () => {
        const { columns, events } = await read(`api/load/${Date.now() - MINUTES * 60_000}`);
        changes.replaceChildren(eventTable(events.slice(-8)));
        last = columns.at(-1);
        if (columns.length < 2) return;
        drawn?.observer.disconnect();
        drawn?.drawn.destroy();
        drawn = chart(plot, columns);
    };
    const end = repeat(changes, 10, update);
    return {
        update({ status, diagnosis }) {
            showDiagnosis(diagnosis);
            const items = status.problems.map((problem) => element("li", {}, problem));
            problems.replaceChildren(items.length > 0
                ? element("ul", { class: "problems" }, ...items)
                : element("p", { class: "good" }, "There are no problems."));
            problems.append(...status.warnings.map((warning) => element("p", {}, `Warning: ${warning}`)));
            const up = status.nodes.filter((node) => node.state === "up").length;
            const cores = status.nodes.reduce((sum, node) => sum + node.load, 0);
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
                ["keys written/s", last ? short(total(last, "writes")) : "–"],
                ["keys read/s", last ? short(total(last, "reads")) : "–"],
            ];
            const tile = ([name, number]) => element("div", {}, element("b", {}, String(number)), element("span", {}, name));
            tiles.replaceChildren(element("div", { class: "tiles" }, ...numbers.map(tile)));
            nodes.replaceChildren(nodeTable(status.nodes));
        },
        close() {
            end();
            drawn?.observer.disconnect();
        },
    };
}
