// The load of all keys over the last two days.

import { element, read, repeat } from "./elements.js";
import { HeatMap } from "./heat-map.js";

const KEPT_MS = 2 * 24 * 3_600_000;
const RELOAD_MS = 20 * 60_000;

export function load(root) {
    const [errors, page] = [element("div"), element("div")];
    root.append(errors, page);
    const map = new HeatMap(page);
    let [history, begun] = [{ columns: [], events: [] }, Date.now()];
    const update = async (signal) => {
        // From the beginning now and then: older load is kept in wider columns.
        if (Date.now() - begun > RELOAD_MS) [history, begun] = [{ columns: [], events: [] }, Date.now()];
        const after = history.columns.at(-1)?.ends_ms ?? Date.now() - KEPT_MS;
        const { columns, events } = await read(`api/load/${after}`, { signal });
        errors.replaceChildren();
        // The clock of the cluster was set back: this is all that it has.
        if (columns.length > 0 && columns[0].ends_ms <= after) history = { columns: [], events: [] };
        history.columns.push(...columns);
        const known = history.events.at(-1)?.at_ms ?? 0;
        history.events.push(...events.filter((event) => event.at_ms > known));
        map.show(history);
    };
    return { close: repeat(errors, 10, update) };
}
