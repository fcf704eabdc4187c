// Requests to the process that serves the page, and responses that arrive line by line. No wait is without an end.

/** A stream has a line at least every second, so one that is silent for this long is broken. */
export const SILENCE_MS = 6000;
/** The same where another attempt would be costly, or an answer can take long. */
export const PATIENCE_MS = 30_000;

/** The request was refused, and another attempt would not help. */
export class Refusal extends Error {}

/**
 * Sends a request. Fails with the reason unless it succeeds. If the viewer is not known any more, the window gets the
 * event `unidentified`.
 * @param {string} path
 * @param {RequestInit} options
 * @param {number} silenceMs
 */
export async function request(path, options, silenceMs) {
    const late = new AbortController();
    const timer = setTimeout(() => late.abort(), silenceMs);
    try {
        const signal = AbortSignal.any(options.signal ? [options.signal, late.signal] : [late.signal]);
        const response = await fetch(path, { ...options, signal }).catch(() => {
            const crowded = late.signal.aborted ? ", or other windows of the console use all connections of the browser" : "";
            throw new Error(`this process does not respond${crowded}`);
        });
        if (response.ok) return response;
        const isJson = response.headers.get("content-type") === "application/json";
        const why = (isJson ? (await response.json()).error : (await response.text()).trim()) || `${response.status} ${response.statusText}`;
        if (response.status === 401) dispatchEvent(new CustomEvent("unidentified", { detail: why }));
        throw response.status >= 500 ? new Error(why) : new Refusal(why);
    } finally {
        clearTimeout(timer);
    }
}

/**
 * The text of a response, in the parts in which it arrives.
 * @param {Response} response
 * @param {number} silenceMs
 * @returns {AsyncGenerator<string>}
 */
export async function* parts(response, silenceMs) {
    if (!response.body) return;
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let timer;
    try {
        for (;;) {
            /** @type {ReadableStreamReadResult<string>} */
            const { done, value } = await new Promise((resolve, reject) => {
                timer = setTimeout(() => reject(new Error(`this process has sent nothing for ${silenceMs / 1000} s`)), silenceMs);
                reader.read().then(resolve, () => reject(new Error("the connection broke")));
            });
            clearTimeout(timer);
            if (done) return;
            yield value;
        }
    } finally {
        clearTimeout(timer);
        // This closes a silent connection. It fails if the connection is broken already.
        reader.cancel().catch(() => {});
    }
}

/**
 * The lines of the response to a request, without their ends. An incomplete last line is left out.
 * @param {string} path
 * @param {RequestInit} options
 * @param {number} silenceMs
 * @returns {AsyncGenerator<string>}
 */
export async function* lines(path, options, silenceMs) {
    let rest = "";
    for await (const part of parts(await request(path, options, SILENCE_MS), silenceMs)) {
        const whole = part.split("\n");
        whole[0] = rest + whole[0];
        rest = whole.pop() ?? "";
        yield* whole;
    }
}

/**
 * Waits before another attempt.
 * @param {number} ms
 * @returns {Promise<void>}
 */
export function pause(ms) {
    return new Promise((resolve) => setTimeout(resolve, ms));
}
