// The frame of the console: pages, and the state of the cluster, which all of them get every two seconds.

import { backups } from "./backups.js";
import { charts } from "./charts.js";
import { ago, element, timeText } from "./elements.js";
import { lines, pause } from "./lines.js";
import { load } from "./load.js";
import { nodes } from "./nodes.js";
import { operations } from "./operations.js";
import { overview } from "./overview.js";
import { query } from "./query.js";
import { ranges } from "./ranges.js";
import { running } from "./running.js";
import { settings } from "./settings.js";
import { statements } from "./statements.js";
import { tables } from "./tables.js";
import { totals } from "./totals.js";

// Each page gets its element, and returns what to call with every new state, and when it is closed.
const PAGES = { overview, charts, load, ranges, nodes, operations, totals, query, tables, running, statements, backups, settings };
const OVERDUE_MS = 6000;
const RETRY_MS = 3000;

const root = document.getElementById("page");
const health = document.getElementById("health");
const notice = document.getElementById("notice");
let pages = {};
let isAdministrator;
let open = {};
let cluster;
let receivedMs = 0;
let listeningMs = 0;

function show() {
    const [name, ...more] = decodeURIComponent(location.hash.slice(1)).split("/");
    const page = Object.hasOwn(pages, name) ? name : Object.keys(pages)[0];
    open.close?.();
    root.replaceChildren();
    open = pages[page](root, more.join("/")) ?? {};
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

function receive(state) {
    if (state.error) {
        setHealth(`unknown: ${state.error}`, false);
        return;
    }
    [cluster, receivedMs] = [state, Date.now()];
    showAge();
    const { healthy, problems } = state.status;
    setHealth(healthy ? "healthy" : `${problems.length} ${problems.length === 1 ? "problem" : "problems"}`, healthy);
    try {
        open.update?.(state);
    } catch (error) {
        // The connection is not at fault.
        reportError(error);
    }
}

/** Says how old the state is, once the next one is overdue. */
function showAge() {
    if (!isAdministrator) return;
    const age = Date.now() - receivedMs;
    const isOld = cluster !== undefined && age > OVERDUE_MS && Date.now() - listeningMs > 1000;
    notice.hidden = !isOld;
    if (!isOld) return;
    notice.textContent = `The state of the cluster on this page is from ${timeText(receivedMs)} (${ago(age)}). No newer one has arrived.`;
    if (health.className === "good") setHealth("unknown: no answer", false);
}

/** Shows the pages that the viewer may use, as soon as that is known. */
function admit(asAdministrator) {
    if (isAdministrator === asAdministrator) return;
    isAdministrator = asAdministrator;
    pages = isAdministrator ? PAGES : { query, tables, running, statements };
    const titles = Object.keys(pages).map((name) => element("a", { href: `#${name}` }, name[0].toUpperCase() + name.slice(1)));
    document.getElementById("pages").replaceChildren(...titles);
    if (!isAdministrator) {
        health.textContent = "";
        notice.textContent = "You can run queries on the keys that you may read. The other pages are only for administrators.";
        notice.className = "calm";
        notice.hidden = false;
    }
    show();
}

// A browser has few connections per server: only the page that is seen keeps one open.
// An EventSource would hide the status of a refusal, and would not try again after one.
let live;
async function listen() {
    live?.abort();
    if (document.hidden || isAdministrator === false) return;
    const { signal } = (live = new AbortController());
    listeningMs = Date.now();
    while (!signal.aborted) {
        let why = "this process does not respond";
        try {
            const response = await fetch("api/live", { signal, cache: "no-store" });
            admit(response.status !== 403);
            if (!isAdministrator) return;
            if (response.ok) {
                for await (const line of lines(response)) if (line.startsWith("data:")) receive(JSON.parse(line.slice(5)));
            } else {
                why = (await response.text()) || `${response.status} ${response.statusText}`;
            }
        } catch {
            // The connection broke, or the page was hidden.
        }
        if (signal.aborted) return;
        setHealth(why, false);
        await pause(RETRY_MS);
    }
}

window.addEventListener("hashchange", () => {
    if (isAdministrator === undefined) return;
    show();
    root.focus({ preventScroll: true });
    scrollTo(0, 0);
});
document.addEventListener("visibilitychange", listen);
setInterval(showAge, 1000);
listen();
