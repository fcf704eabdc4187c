// What the settings of the cluster say about its backups. Only the place of complete ones has a list of them.

import { ago, element, read, refresh, repeat, table, timeText } from "./elements.js";

/** @typedef {{ name: string, isContinuous: boolean, place: string, atMs: number, untilMs: number }} Backup */

/** The text of a `HistoryProtection` whose owner is a backup. */
const PROTECTION = /^(\d+) until (\S+) for the (backup|follower of) (.*)$/s;
/** The bits of a timestamp below its milliseconds. */
const LOGICAL_BITS = 18n;

const withAge = (/** @type {number} */ ms) => `${timeText(ms)} (${ago(Date.now() - ms)})`;

/** @type {[string, (backup: Backup) => unknown, string?][]} */
const COLUMNS = [
    ["Place", (backup) => backup.place, "key"],
    ["Kind", (backup) => (backup.isContinuous ? "continuous" : "unfinished")],
    ["Needs the history since", (backup) => withAge(backup.atMs)],
    ["Protected until", (backup) => timeText(backup.untilMs)],
    ["Setting", (backup) => backup.name, "key"],
];

/** @type {(setting: { name: string, value: string }) => Backup[]} */
const backupOf = ({ name, value }) => {
    const found = name.startsWith("protected.") && PROTECTION.exec(value);
    if (!found) return [];
    const [, at, until, kind, place] = found;
    return [{ name, place, isContinuous: kind !== "backup", atMs: Number(BigInt(at) >> LOGICAL_BITS), untilMs: Date.parse(until) }];
};

/** @param {HTMLElement} root */
export function backups(root) {
    const [shown, warnings] = [element("div", { id: "backups" }), element("div")];
    root.append(element("h2", {}, "Backups"), warnings, shown);
    const update = async (/** @type {AbortSignal} */ signal) => {
        /** @type {{ name: string, value: string }[]} */
        const settings = await read("api/settings", { signal });
        const last = settings.find(({ name }) => name === "backup.last")?.value;
        refresh(shown,
            last
                ? element("p", {}, `The newest complete backup of all keys has the rows of ${withAge(Date.parse(last))}.`)
                : element("p", { class: "warning" }, "No complete backup of all keys is known: isotherm backup create PLACE makes one."),
            element("p", { class: "dim" }, "The cluster keeps no list of complete backups: isotherm backup list PLACE shows them."),
            element("h2", {}, "Continuous and unfinished backups"),
            table(COLUMNS, settings.flatMap(backupOf), "There are none."));
    };
    return {
        /** @param {{ status: { warnings: string[] } }} state */
        update({ status }) {
            const own = status.warnings.filter((warning) => warning.includes("backup"));
            refresh(warnings, ...own.map((warning) => element("p", { class: "warning" }, `Warning: ${warning}`)));
        },
        close: repeat(shown, 5, update),
    };
}
