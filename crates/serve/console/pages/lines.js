// Responses that arrive line by line.

/**
 * The lines of a response, without their ends. An incomplete last line is left out.
 * @param {Response} response
 * @returns {AsyncGenerator<string>}
 */
export async function* lines(response) {
    if (!response.body) return;
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (;;) {
        const { done, value } = await reader.read();
        if (done) return;
        const parts = value.split("\n");
        parts[0] = rest + parts[0];
        rest = parts.pop() ?? "";
        yield* parts;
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
