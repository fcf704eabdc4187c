// The frame of the console: pages, and the state of the cluster, which all of them get every two seconds.

import { element } from "./elements.js";
import { load } from "./load.js";
import { nodes } from "./nodes.js";
import { operations } from "./operations.js";
import { overview } from "./overview.js";
import { ranges } from "./ranges.js";
import { settings } from "./settings.js";
import { totals } from "./totals.js";

// Each page gets its element, and returns what to call with every new state, and when it is closed.
const PAGES = { overview, load, ranges, nodes, operations, totals, settings };

const root = document.getElementById("page");
const health = document.getElementById("health");
let open = {};
let cluster;

function show() {
    const [name, ...more] = decodeURIComponent(location.hash.slice(1)).split("/");
    const page = PAGES[name] ? name : "overview";
    open.close?.();
    root.replaceChildren();
    open = PAGES[page](root, more.join("/")) ?? {};
    if (cluster) open.update?.(cluster);
    for (const link of document.querySelectorAll("#pages a")) {
        if (link.hash === `#${page}`) link.setAttribute("aria-current", "page");
        else link.removeAttribute("aria-current");
    }
    document.title = `${page} – Isotherm`;
}

function setHealth(text, isGood) {
    if (health.textContent !== text) health.textContent = text;
    health.className = isGood ? "good" : "bad";
}

function receive(event) {
    const state = JSON.parse(event.data);
    if (state.error) {
        setHealth(`unknown: ${state.error}`, false);
        return;
    }
    cluster = state;
    const { healthy, problems } = state.status;
    setHealth(healthy ? "healthy" : `${problems.length} ${problems.length === 1 ? "problem" : "problems"}`, healthy);
    open.update?.(state);
}

const titles = Object.keys(PAGES).map((name) => element("a", { href: `#${name}` }, name[0].toUpperCase() + name.slice(1)));
document.getElementById("pages").append(...titles);
window.addEventListener("hashchange", () => {
    show();
    root.focus();
});
show();

// A browser has few connections per server: only the page that is seen keeps one open.
let live;
function listen() {
    live?.close();
    if (document.hidden) return;
    live = new EventSource("api/live");
    live.onmessage = receive;
    live.onerror = () => setHealth("this process does not respond", false);
}
document.addEventListener("visibilitychange", listen);
listen();
