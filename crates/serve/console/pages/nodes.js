// The nodes, and the members of the meta service.

import { bytes, duration, element, refresh, table } from "./elements.js";

/** A column for the zones, if any of the processes has one. */
function zoneColumn(processes) {
    return processes.some(({ zone }) => zone) ? [["Zone", ({ zone }) => zone ?? "unknown"]] : [];
}

export function nodeTable(nodes) {
    const state = ({ state, intent }) => (intent === "active" || intent === state ? state : `${state}, ${intent}`);
    return table([
        ["Node", (node) => element("a", { href: `#charts/${node.id}`, title: "Charts of this node" }, `n${node.id}`)],
        ["State", (node) => element("span", { class: node.state === "up" ? "good" : "bad" }, state(node))],
        ["Address", (node) => node.address],
        ...zoneColumn(nodes),
        ["Replicas", (node) => String(node.ranges), "number"],
        ["Leaders", (node) => String(node.leaders), "number"],
        ["CPU", (node) => `${node.load.toFixed(2)} of ${node.capacity_cores.toFixed(1)}`, "number"],
        ["Free disk", (node) => `${bytes(node.disk.free_bytes)} of ${bytes(node.disk.total_bytes)}`, "number"],
        ["Last heartbeat", (node) => `${duration(node.last_heartbeat_ms)} ago`, "number"],
    ], nodes, "No node has joined yet.");
}

export function nodes(root) {
    return {
        update({ status }) {
            const labels = (node) => Object.entries(node.labels).map(([name, value]) => `${name}=${value}`).join(" ");
            const { leader, members } = status.meta;
            const role = ({ id, address, votes }) => {
                // Only the problem tells a member that is gone from one that is behind.
                const isGone = status.problems.some((problem) => /cannot be reached/.test(problem) && problem.includes(` ${id} (${address})`));
                if (isGone || votes === false) return element("span", { class: "bad" }, isGone ? "unreachable" : "does not vote");
                return id === leader ? "leader" : "follower";
            };
            refresh(root,
                element("h2", {}, "Nodes"),
                nodeTable(status.nodes),
                element("h2", {}, "Software and labels"),
                table([
                    ["Node", (node) => `n${node.id}`],
                    ["Version", (node) => node.version],
                    ["Labels", labels],
                ], status.nodes, ""),
                element("h2", {}, "Meta service"),
                table([
                    ["Member", (member) => String(member.id)],
                    ["Address", (member) => member.address],
                    ...zoneColumn(members),
                    ["Role", role],
                ], members, ""),
            );
        },
    };
}
