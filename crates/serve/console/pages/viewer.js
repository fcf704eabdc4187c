// Who looks at the console, and how that viewer signs out.

import { element } from "./elements.js";
import { SILENCE_MS } from "./lines.js";

/**
 * @typedef {object} Viewer
 * @property {string | null} name
 * @property {boolean} is_administrator
 * @property {string[] | null} prefixes those of the viewer's grants, in hexadecimal; null if there is no limit, or none is known
 * @property {boolean} can_sign_out
 */

/** The name and the password that the route `sign-out` accepts. */
const NOBODY = "signed-out";

/** Reaches the other tabs with this address, which share the token. */
const tabs = new BroadcastChannel("sign-out");

/**
 * Makes the browser replace the token with a password that gives no rights. Unlike `fetch`, this kind of request can offer one.
 * @returns {Promise<boolean>} whether the process now refuses the browser
 */
async function forgetToken() {
    await new Promise((resolve) => {
        const request = new XMLHttpRequest();
        request.open("DELETE", "sign-out", true, NOBODY, NOBODY);
        request.timeout = SILENCE_MS;
        request.addEventListener("loadend", resolve);
        request.send();
    });
    // No standard obliges a browser to drop the token.
    return fetch("api/viewer", { signal: AbortSignal.timeout(SILENCE_MS) }).then(({ status }) => status === 401, () => false);
}

/**
 * Shows the viewer in the header, and ends the session at a sign-out or when the cluster stops accepting the viewer.
 * @param {(...content: Node[]) => void} end stops all requests, and shows `content` in place of all data
 * @returns {(viewer: Viewer) => void} what to call with each new viewer
 */
export function viewerBox(end) {
    const box = /** @type {HTMLElement} */ (document.getElementById("viewer"));
    let isOver = false;
    /** @type {(sentence: string, ...buttons: Node[]) => void} */
    const finish = (sentence, ...buttons) => {
        isOver = true;
        box.replaceChildren();
        end(element("p", { id: "signed-out", role: "status" }, sentence), ...buttons);
    };
    const button = (/** @type {string} */ label, /** @type {() => void} */ click) => element("button", { type: "button", click }, label);
    const signIn = () => button("Sign in", () => location.reload());
    const signOut = async () => {
        finish("Signing out…");
        tabs.postMessage("");
        forgetDrafts();
        if (await forgetToken()) return finish("You are signed out.", signIn());
        finish("You may still be signed in: this process does not respond, or the browser has kept your token. Try again, or quit the browser.", button("Sign out", signOut));
    };
    tabs.addEventListener("message", () => {
        finish("Signing out has begun in another tab, which shows whether it has succeeded.", signIn());
        forgetDrafts();
    });
    addEventListener("unidentified", (event) => {
        if (!isOver) finish(`You are no longer signed in: ${/** @type {CustomEvent} */ (event).detail}.`, signIn());
    });
    return ({ name, can_sign_out }) => {
        box.replaceChildren(name === null ? "" : `Signed in as ${name} `, can_sign_out ? button("Sign out", signOut) : "");
    };
}

/**
 * What a viewer has typed into this tab. It outlasts a reload, unless the browser refuses to store it.
 * @param {Viewer} viewer
 */
export function draftOf({ name }) {
    // Each run of `isotherm console` has another path, and may have another token.
    const key = `draft of ${name} at ${location.pathname}`;
    return {
        /** @returns {object} */
        load() {
            try {
                return JSON.parse(unstored.get(key) ?? sessionStorage.getItem(key) ?? "{}");
            } catch {
                return {};
            }
        },
        /** @param {object} draft */
        save(draft) {
            try {
                sessionStorage.setItem(key, JSON.stringify(draft));
                unstored.delete(key);
            } catch {
                unstored.set(key, JSON.stringify(draft));
            }
        },
    };
}

/** @type {Map<string, string>} */
const unstored = new Map();

function forgetDrafts() {
    // The address can have a statement too.
    history.replaceState(null, "", location.pathname);
    try {
        sessionStorage.clear();
    } catch {
        // A browser that refuses this has stored nothing.
    }
}
