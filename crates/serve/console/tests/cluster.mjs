// A cluster and a browser for one test. scripts/test-pages.sh sets the environment that is read here.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";

/** @typedef {{id: number, pid: number, http: string, argv: string[]}} Member */

const { BIN = "", CHROMIUM, DIAGNOSIS_PORT = "", PAGES_DIR } = process.env;
const QUIET = ["quic", "background-networking", "component-update", "sync"].map((what) => `--disable-${what}`);
const META = ["--meta", `127.0.0.1:${DIAGNOSIS_PORT}`];
/** The time from a fault to its sentence on the page. */
const NOTICED_MS = 15_000;

export const ONE_NODE = "--nodes 1 --replicas 1 --ranges 1";

export const run = (/** @type {string[]} */ ...words) => execFileSync(BIN, [...words, ...META], { encoding: "utf8", timeout: 30_000 });

/**
 * Repeats `read` until it returns something true.
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} read
 */
export async function until(what, read, ms = 30_000) {
    const deadline = Date.now() + ms;
    for (;;) {
        const found = await read();
        if (found) return found;
        assert.ok(Date.now() < deadline, `${what} within ${ms} ms`);
        await sleep(100);
    }
}

/**
 * Makes a Chromium with this home directory trust an authority.
 * @param {string} certificate
 * @param {string} home
 */
function trust(certificate, home) {
    mkdirSync(`${home}/.pki/nssdb`, { recursive: true });
    const certutil = (/** @type {string[]} */ ...words) => execFileSync("certutil", ["-d", `sql:${home}/.pki/nssdb`, ...words]);
    certutil("-N", "--empty-password");
    certutil("-A", "-t", "C,,", "-n", "isotherm", "-i", certificate);
}

/**
 * Starts a cluster without a scheduler, which would move load away from a fault, and a browser.
 * @param {import("node:test").TestContext} t
 * @param {string} options of `isotherm up`
 */
export async function start(t, options) {
    const dir = mkdtempSync(`${tmpdir()}/isotherm-diagnosis.`);
    /** @type {import("node:child_process").ChildProcess[]} */
    const children = [];
    /** @type {import("playwright-core").Browser[]} */
    const browsers = [];
    t.after(async () => {
        await Promise.all(browsers.map((browser) => browser.close()));
        const running = children.filter((child) => child.exitCode === null && child.signalCode === null);
        await Promise.all(running.map((child) => new Promise((resolve) => child.on("exit", resolve).kill("SIGKILL"))));
        execFileSync(BIN, ["down", "--dir", dir]);
        rmSync(dir, { recursive: true });
    });
    const ready = execFileSync(BIN, ["up", "--detach", "--dir", dir, "--base-port", DIAGNOSIS_PORT, ...options.split(" ")], { encoding: "utf8" });
    const isSecure = options.includes("--secure");
    run("config", "set", "scheduler.enabled", "false", ...(isSecure ? ["--certs", `${dir}/certs/admin`] : []));
    /** @type {{meta: Member[], nodes: Member[]}} */
    const { meta, nodes } = JSON.parse(readFileSync(`${dir}/cluster.json`, "utf8"));

    if (isSecure) trust(`${dir}/certs/admin/ca.crt`, dir);
    browsers.push(await chromium.launch({ executablePath: CHROMIUM, args: QUIET, env: { ...process.env, ...(isSecure && { HOME: dir }) } }));
    // A zone with another date than UTC for half of the day.
    const context = await browsers[0].newContext({ viewport: { width: 1300, height: 820 }, timezoneId: "Pacific/Auckland" });
    const page = await context.newPage();
    /** @type {string[]} */
    const errors = [];
    page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
    page.on("pageerror", (error) => errors.push(String(error.stack)));
    if (PAGES_DIR && !isSecure) {
        await context.route(({ pathname }) => !pathname.startsWith("/api/"), async (route) => {
            const { origin, pathname } = new URL(route.request().url());
            const policy = (await fetch(origin)).headers.get("content-security-policy") ?? "";
            const name = pathname === "/" ? "index.html" : pathname.replace("/console/", "");
            await route.fulfill({ path: `${PAGES_DIR}/${name}`, headers: { "content-security-policy": policy } });
        });
    }
    const background = (/** @type {string[]} */ [program, ...words]) => children.push(spawn(program, words, { stdio: "ignore" }));
    /** @type {(selector: string, wanted: RegExp | string, ms?: number, tab?: import("playwright-core").Page) => Promise<void>} */
    const sees = async (selector, wanted, ms, tab = page) => {
        const texts = () => tab.locator(selector).allTextContents();
        const matches = (/** @type {string} */ text) => (typeof wanted === "string" ? text.includes(wanted) : wanted.test(text));
        await until(`${wanted} in ${selector}`, async () => (await texts()).some(matches), ms).catch(async (error) => {
            assert.fail(`${error.message}, but there is: ${await texts()}`);
        });
    };
    return {
        page,
        dir,
        ready,
        meta,
        nodes,
        errors,
        sees,
        open: (/** @type {string} */ name, at = meta[0]) => page.goto(`${isSecure ? "https" : "http"}://${at.http}/#${name}`),
        bench: (/** @type {string} */ words) => background([BIN, "bench", ...words.split(" "), "--seconds", "90", ...META]),
        /** @type {(node: Member, ...more: string[]) => void} */
        restart: (node, ...more) => void background([...node.argv, ...more]),
        /** @type {(sentence: RegExp, faultMs: number) => Promise<void>} */
        async diagnoses(sentence, faultMs) {
            await sees(".diagnosis.slow .finding", sentence, faultMs + NOTICED_MS - Date.now());
            t.diagnostic(`after ${((Date.now() - faultMs) / 1000).toFixed(1)} s: ${await page.locator(".finding").allTextContents()}`);
        },
        /** @type {(sql: string, tab?: import("playwright-core").Page) => Promise<void>} */
        async ask(sql, tab = page) {
            await tab.fill("textarea", sql);
            await tab.press("textarea", "Control+Enter");
        },
        /** Runs `isotherm console` with the certificate or the token in a directory, and returns its address. */
        async serve(/** @type {string} */ certs) {
            const child = spawn(BIN, ["console", "--port", "0", "--certs", certs, ...META], { stdio: ["ignore", "pipe", "ignore"] });
            children.push(child);
            return String(await once(child.stdout, "data")).trim();
        },
    };
}

/** @param {Member} node */
export async function kill(node) {
    process.kill(node.pid, "SIGKILL");
    await until("the end of the node", () => fetch(`http://${node.http}/`).then(() => false, () => true));
}
