// Indexes, which answer aggregates without reading the rows.

import { bound, bytes, element, keyText, read, refresh, repeat, short, table } from "./elements.js";

/** The current totals of an index. Only if it is ready: otherwise an open page would scan all rows again and again. */
async function current(index, order, signal) {
    if (index.state !== "ready") return [element("p", { class: "dim" }, "The totals are shown when the index is ready.")];
    if (order.dataset.index !== index.name) order.replaceChildren(element("option", { value: "" }, "rows"));
    order.dataset.index = index.name;
    const [position, by] = [order.value, order.selectedOptions[0].text];
    const { groups, largest } = await read(`api/indexes/${index.name}${position && `/${position}`}`, { signal });
    if (order.length === 1) order.append(...(largest[0]?.results ?? []).map(([title], value) => element("option", { value }, title)));
    const name = (group) => (group.name === null ? "null" : keyText(group.name));
    const result = ([title], at) => [title, (group) => group.results[at][1] ?? "–", "number"];
    const columns = [...(index.group_by ? [["Group", name, "key"]] : []), ...(largest[0]?.results ?? []).map(result)];
    const more = groups > largest.length ? `The ${largest.length} groups with the ${position ? `highest ${by}` : "most rows"}, of ${groups}.` : "";
    return [table(columns, largest, "There are no rows."), element("p", { class: "dim" }, more)];
}

export function totals(root, chosen) {
    const [list, shown] = [element("div"), element("div", { id: "totals" })];
    const [title, order] = [element("h2"), element("select", { name: "order" })];
    const controls = element("div", { class: "controls", hidden: true }, element("label", {}, "Sort by ", order));
    root.append(element("h2", {}, "Indexes for aggregates"), list, title, controls, shown);
    const update = async (signal) => {
        const indexes = await read("api/indexes", { signal });
        refresh(list, table([
            ["Index", (index) => element("a", { href: `#totals/${index.name}` }, index.name)],
            ["First key", (index) => bound(index.from, "first key"), "key"],
            ["Functions", (index) => index.functions],
            ["Value", (index) => index.value],
            ["Groups", (index) => index.group_by || "–"],
            ["State", (index) => element("span", { class: index.state === "ready" ? "good" : undefined }, index.state)],
            ["Ranges", (index) => String(index.ranges), "number"],
            ["Rows", (index) => short(index.rows), "number"],
            ["Memory", (index) => bytes(index.bytes), "number"],
        ], indexes, "There are no indexes: isotherm index create NAME --prefix P --fn count,sum creates one."));
        const index = chosen ? indexes.find(({ name }) => name === chosen) : indexes[0];
        refresh(title, new Text(index ? `Totals of ${index.name}` : ""));
        controls.hidden = !index?.group_by || index.state !== "ready";
        if (chosen && !index) throw new Error(`There is no index ${chosen}.`);
        refresh(shown, ...(index ? await current(index, order, signal) : []));
    };
    let end = repeat(shown, 2, update);
    order.addEventListener("change", () => {
        end();
        end = repeat(shown, 2, update);
    });
    return { close: () => end() };
}
