// The settings of the cluster.

import { element, read, refresh, repeat, table } from "./elements.js";

export function settings(root) {
    const update = async (signal) => {
        const settings = await read("api/settings", { signal });
        const value = (setting) => element(setting.value === setting.default ? "span" : "b", {}, setting.value);
        refresh(root,
            element("h2", {}, "Settings"),
            element("p", { class: "dim" }, "isotherm config set NAME VALUE changes one."),
            table([
                ["Setting", (setting) => setting.name, "name"],
                ["Value", value, "setting"],
                ["Default", (setting) => setting.default, "setting"],
                ["Meaning", (setting) => setting.help, "text"],
            ], settings, ""),
        );
    };
    return { close: repeat(root, 30, update) };
}
