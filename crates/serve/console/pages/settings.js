// The settings of the cluster.

import { element, read, repeat, table } from "./elements.js";

export function settings(root) {
    const update = async () => {
        const settings = await read("api/settings");
        const value = (setting) => element(setting.value === setting.default ? "span" : "b", {}, setting.value);
        root.replaceChildren(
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
