// The frame of the console: pages, and the state of the cluster, which all of them get every two seconds.

import { backups } from "./backups.js";
import { charts } from "./charts.js";
import { ago, element, read, refresh, timeText } from "./elements.js";
import { SILENCE_MS, lines, pause } from "./lines.js";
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
import { viewerBox } from "./viewer.js";

// Each page gets its element, the rest of the address and the viewer. It returns what to call with every new state, and when it is
// closed; that can return a sentence for the next page.
const PAGES = { overview, charts, load, ranges, nodes, operations, totals, query, tables, running, statements, backups, settings };
const OVERDUE_MS = 6000;
const RETRY_MS = 3000;

const root = document.getElementById("page");
const health = document.getElementById("health");
const notice = document.getElementById("notice");
let pages = {};
let viewer;
let isSignedOut = false;
const showViewer = viewerBox(endSession);
let open = {};
let cluster;
let receivedMs = 0;
let listeningMs = 0;

/** The address behind the `#`. A `%` that begins no escape, as in a typed pattern of LIKE, stands for itself. */
function address() {
    return location.hash.slice(1).replace(/(%[0-9a-f]{2})+/gi, (escapes) => {
        try {
            return decodeURIComponent(escapes);
        } catch {
            return escapes;
        }
    });
}

function show() {
    const [name, ...more] = address().split("/");
    const page = Object.hasOwn(pages, name) ? name : Object.keys(pages)[0];
    const [farewell, content] = [open.close?.(), element("div")];
    root.replaceChildren(farewell ? element("p", { class: "warning", role: "status" }, farewell) : "", content);
    open = pages[page](content, more.join("/"), viewer) ?? {};
    if (cluster) open.update?.(cluster);
    showAge();
    for (const link of document.querySelectorAll("#pages a")) {
        if (link.hash === `#${page}`) link.setAttribute("aria-current", "page");
        else link.removeAttribute("aria-current");
    }
    document.title = `${page} – Isotherm`;
}

function setHealth(text, isGood, href) {
    refresh(health, href ? element("a", { href }, text) : new Text(text));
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
    setHealth(healthy ? "healthy" : `${problems.length} ${problems.length === 1 ? "problem" : "problems"}`, healthy, healthy ? undefined : "#overview");
    try {
        open.update?.(state);
    } catch (error) {
        // The connection is not at fault.
        reportError(error);
    }
}

/** Says how old the state is, once the next one is overdue. */
function showAge() {
    const age = Date.now() - receivedMs;
    const isOld = cluster !== undefined && age > OVERDUE_MS && Date.now() - listeningMs > 1000;
    notice.hidden = !isOld;
    root.classList.toggle("old", isOld && open.update !== undefined);
    if (!isOld) return;
    notice.textContent = `The state of the cluster on this page is from ${timeText(receivedMs)} (${ago(age)}). No newer one has arrived.`;
    if (health.className === "good" || health.firstElementChild) setHealth("unknown: no answer", false);
}

/** Shows the pages that the viewer may use. Rights can change while the console is open. */
function admit(known) {
    if (JSON.stringify(known) === JSON.stringify(viewer)) return;
    [viewer, cluster] = [known, undefined];
    pages = viewer.is_administrator ? PAGES : { query, tables, running, statements };
    const titles = Object.keys(pages).map((name) => element("a", { href: `#${name}` }, name[0].toUpperCase() + name.slice(1)));
    document.getElementById("pages").replaceChildren(...titles);
    document.getElementById("limited").hidden = viewer.is_administrator;
    showViewer(viewer);
    show();
}

/** Stops all requests, and removes all that the viewer has seen. */
function endSession(...content) {
    live?.abort();
    open.close?.();
    [isSignedOut, viewer, cluster, open] = [true, undefined, undefined, {}];
    document.getElementById("pages").replaceChildren();
    document.getElementById("limited").hidden = true;
    setHealth("", true);
    showAge();
    root.replaceChildren(...content);
    document.title = "Isotherm";
}

// A browser has few connections per server: only the page that is seen keeps one open.
// An EventSource would hide the status of a refusal, and would not try again after one.
let live;
async function listen() {
    live?.abort();
    if (document.hidden || isSignedOut) return;
    const { signal } = (live = new AbortController());
    listeningMs = Date.now();
    while (!signal.aborted) {
        try {
            const known = await read("api/viewer", { signal }, SILENCE_MS);
            if (signal.aborted) return;
            admit(known);
            if (viewer.is_administrator) {
                for await (const line of lines("api/live", { signal }, SILENCE_MS)) {
                    if (line.startsWith("data:") && !signal.aborted) receive(JSON.parse(line.slice(5)));
                }
                throw new Error("the connection was closed");
            }
            setHealth("", true);
        } catch (error) {
            if (signal.aborted) return;
            setHealth(error.message, false);
        }
        await pause(RETRY_MS);
    }
}

window.addEventListener("hashchange", () => {
    if (!viewer) return;
    show();
    root.focus({ preventScroll: true });
    scrollTo(0, 0);
});
document.addEventListener("visibilitychange", listen);
setInterval(showAge, 1000);
listen();
