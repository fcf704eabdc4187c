// What takes most of the time of requests, in the sentences of `isotherm status --why-slow`.

import { element, refresh } from "./elements.js";

/**
 * @typedef {{cause: string, what: string, remedy: string, node: number | null, range: number | null}} Finding
 * @typedef {{findings?: Finding[], error?: string}} Diagnosis
 */

/** Causes that are no reason for alarm. */
const CALM = ["none", "unknown"];

/** @param {Finding} finding */
function paragraph({ what, remedy, node, range }) {
    return element("p", {},
        element("span", { class: "finding" }, `${what} ${remedy}`.trimEnd()),
        node === null ? undefined : element("a", { href: `#charts/${node}` }, `Charts of n${node}`),
        range === null ? undefined : element("a", { href: `#ranges/${range}` }, `Range r${range}`));
}

/**
 * Adds the box of the diagnosis to `root`.
 * @param {HTMLElement} root
 * @returns {(diagnosis: Diagnosis) => void} what to call with every new diagnosis
 */
export function diagnosisBox(root) {
    const sentences = element("div", {}, element("p", { class: "dim" }, "The cluster has not answered yet."));
    const box = element("section", { class: "diagnosis" }, element("h2", {}, "Where the time goes"), sentences);
    root.append(box);
    return ({ findings = [], error }) => {
        box.classList.toggle("slow", findings.some(({ cause }) => !CALM.includes(cause)));
        const failure = error === undefined ? [] : [element("p", { class: "dim" }, `There is no diagnosis: ${error}`)];
        refresh(sentences, ...failure, ...findings.map(paragraph));
    };
}
