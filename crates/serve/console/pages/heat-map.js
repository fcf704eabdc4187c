// The load of all keys over time: time from left to right, keys from top to bottom. Has no imports, because a saved heat
// map contains it.
// @ts-nocheck

const METRICS = { cores: "CPU", reads: "reads", writes: "writes", bytes: "bytes" };
const PERIODS = { "30 minutes": 30, "6 hours": 360, "2 days": 2880 };
// Marks of the scheduler's actions, by their first word.
const MARKS = { split: "◆", merge: "▼", hand: "●", move: "▶", add: "✚", give: "✕" };
const MARK_NAMES = { split: "split", merge: "merge", hand: "new leader", move: "move", add: "new replica", give: "cancelled move" };
// From no load to the highest one.
const COLORS = [[13, 10, 41], [59, 15, 112], [140, 41, 129], [222, 73, 104], [254, 159, 109], [252, 253, 191]];
// Loads below the highest one divided by this look like none.
const CONTRAST = 1000;
const ROWS_MAX = 600;
const EVENTS_LISTED_MAX = 100;
const SPOTS_LISTED_MAX = 8;
// Most hot spots that are drawn, and that may get a label.
const SPOTS_DRAWN_MAX = 2000;
const LABELS_MAX = 200;

/** Creates an element. Attributes that are functions handle events. */
export function element(name, attributes = {}, ...children) {
    const created = document.createElement(name);
    for (const [key, value] of Object.entries(attributes)) {
        if (typeof value === "function") created.addEventListener(key, value);
        else if (value !== undefined && value !== false) created.setAttribute(key, value === true ? "" : value);
    }
    created.append(...children.filter((child) => child !== undefined && child !== null));
    return created;
}

/**
 * Like `replaceChildren`, but keeps the nodes that stay the same, and with them the focus, a selection and a click under way.
 * A kept element keeps its handlers, so those may depend only on its `id` and `href`.
 */
export function refresh(root, ...children) {
    const names = (node) => [node.nodeName, node.id, node.href].join(" ");
    const merge = (parent, wanted) => {
        const present = [...parent.childNodes];
        wanted.forEach((node, at) => {
            const old = present[at];
            if (!old) parent.append(node);
            else if (names(old) !== names(node)) old.replaceWith(node);
            else if (old.nodeType === Node.TEXT_NODE) {
                if (old.data !== node.data) old.data = node.data;
            } else if (!old.isEqualNode(node)) {
                for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
                for (const { name, value } of node.attributes) old.setAttribute(name, value);
                merge(old, [...node.childNodes]);
            }
        });
        for (const old of present.slice(wanted.length)) old.remove();
    };
    const focused = document.activeElement;
    merge(root, children);
    // Its row has moved.
    if (focused?.isConnected === false) [...root.querySelectorAll("a, button")].find((one) => names(one) === names(focused))?.focus({ preventScroll: true });
}

/** One character of UTF-8 in hexadecimal, or else one byte. */
const CHARACTER = /[cd].[89ab].|e.(?:[89ab].){2}|f[0-4](?:[89ab].){3}|../g;
const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The text of a key in hexadecimal. Bytes that are no text, or that would be invisible, are written as \xNN. */
export function keyText(hex) {
    let previous = "";
    return hex.replace(CHARACTER, (digits) => {
        let character = "\0";
        try {
            character = UTF8.decode(Uint8Array.from(digits.match(/../g), (byte) => parseInt(byte, 16)));
        } catch {
            // It is no UTF-8.
        }
        // Emoji and several scripts need joiners and tags. Behind ASCII these would only hide a difference between keys.
        const joins = previous > "\x7f" && /\p{Join_Control}|[\u{e0020}-\u{e007f}]/u.test(character);
        previous = character;
        return joins || !/\p{C}/u.test(character) ? character : digits.replace(/../g, "\\x$&");
    });
}

/** A number with at most three digits and a unit such as K or M. */
export function short(number) {
    if (Math.abs(number) < 0.1) return "0";
    return new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 }).format(number);
}

/** The time of day, with the date if it is another day. */
export function timeText(ms) {
    const time = new Date(ms);
    const day = time.toDateString() === new Date().toDateString() ? "" : `${time.toLocaleDateString()} `;
    return day + time.toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", second: "2-digit", hour12: false });
}

/** A duration in its largest unit. */
export function duration(ms) {
    if (ms < 10_000) return `${(ms / 1000).toFixed(1)} s`;
    if (ms < 120_000) return `${Math.round(ms / 1000)} s`;
    return ms < 7_200_000 ? `${Math.round(ms / 60_000)} min` : `${Math.round(ms / 3_600_000)} h`;
}

/** The age of a message. */
export function ago(ms) {
    return ms < 1000 ? "now" : `${duration(Math.round(ms / 1000) * 1000).replace(".0 ", " ")} ago`;
}

/** A hot key, or a hot prefix with a star. */
function hotText({ prefix, is_key }) {
    return is_key ? keyText(prefix) : `${keyText(prefix)}*`;
}

/** The span of a column that has a hot prefix. If the prefix reaches over several, their loads tell which it is. */
function spanOf(column, hot) {
    const distance = (span) => Math.abs(column.cores[span] * hot.share - hot.cores);
    let best = floor(column.starts, hot.prefix);
    for (let span = best + 1; !hot.is_key && column.starts[span]?.startsWith(hot.prefix); span += 1) {
        if (distance(span) < distance(best)) best = span;
    }
    return best;
}

/** The hot spots that took the most CPU time, the newest first. */
function spotTable(spots) {
    if (spots.length === 0) return element("p", { class: "dim" }, "No key or prefix stood out in its range.");
    const row = (spot) => element("tr", {},
        element("td", { class: "key" }, hotText(spot)),
        element("td", {}, spot.is_key ? "key" : "prefix"),
        element("td", {}, `r${spot.range}`),
        element("td", {}, `${timeText(spot.begin)} – ${timeText(spot.end)}`),
        element("td", { class: "number" }, `${Math.round(spot.share * 100)} %`),
        element("td", { class: "number" }, spot.cores.toFixed(2)));
    const head = element("tr", {},
        ...["Keys", "Kind", "Range", "Time"].map((name) => element("th", {}, name)),
        ...["Share of its range", "Cores"].map((name) => element("th", { class: "number" }, name)));
    const listed = spots.slice(0, SPOTS_LISTED_MAX).sort((a, b) => b.end - a.end);
    return element("div", { class: "scroll" }, element("table", {}, element("thead", {}, head), element("tbody", {}, ...listed.map(row))));
}

/** What the scheduler changed, as a table, the newest first. */
export function eventTable(events) {
    const row = (event) => element("tr", {},
        element("td", { class: "whole" }, timeText(event.at_ms), element("div", { class: "dim" }, ago(Date.now() - event.at_ms))),
        element("td", { class: "key" }, event.action),
        element("td", { class: "text" }, event.reason, event.failure ? element("div", { class: "bad" }, `failed: ${event.failure}`) : undefined));
    if (events.length === 0) return element("p", { class: "dim" }, "The scheduler has changed nothing.");
    const head = element("tr", {}, ...["Time", "Change", "Reason"].map((name) => element("th", {}, name)));
    return element("div", { class: "scroll" },
        element("table", {}, element("thead", {}, head), element("tbody", {}, ...events.slice().reverse().map(row))));
}

function color(level) {
    const at = Math.min(Math.max(level, 0), 1) * (COLORS.length - 1);
    const below = Math.min(Math.floor(at), COLORS.length - 2);
    return COLORS[below].map((part, index) => part + (COLORS[below + 1][index] - part) * (at - below));
}

/** Position of the last item of a sorted list that is not above `wanted`. */
function floor(sorted, wanted) {
    let [from, to] = [0, sorted.length];
    while (from < to) {
        const middle = (from + to) >> 1;
        if (sorted[middle] <= wanted) from = middle + 1;
        else to = middle;
    }
    return Math.max(from - 1, 0);
}

export class HeatMap {
    constructor(root) {
        const choice = (label, options, change) => element("label", {}, `${label} `,
            element("select", { change }, ...Object.entries(options).map(([value, text]) => element("option", { value }, text))));
        this.metric = "cores";
        this.minutes = 30;
        this.history = { columns: [], events: [] };
        const periods = Object.fromEntries(Object.entries(PERIODS).map(([text, minutes]) => [minutes, text]));
        this.controls = element("div", { class: "controls" },
            choice("Show", METRICS, (event) => this.change({ metric: event.target.value })),
            choice("of the last", periods, (event) => this.change({ minutes: Number(event.target.value) })),
            this.legend = element("span", { class: "dim" }));
        this.canvas = element("canvas", {
            class: "map",
            tabindex: 0,
            role: "application",
            "aria-label": "Load of all keys over time. The arrow keys move through times and keys.",
            mousemove: (event) => this.point(event.offsetX, event.offsetY),
            keydown: (event) => this.step(event),
        });
        this.reading = element("p", { class: "reading", role: "status" });
        this.list = element("div");
        this.spotList = element("div", { id: "hot-spots" });
        this.empty = element("p", { class: "dim", hidden: true }, "No load was recorded yet: the first column appears after ten seconds.");
        this.canvas.hidden = true;
        root.replaceChildren(this.controls, this.empty, this.canvas, this.reading,
            element("h2", {}, "Hot keys and prefixes"), this.spotList, element("h2", {}, "Changes by the scheduler"), this.list);
        new ResizeObserver(() => this.draw()).observe(this.canvas);
    }

    change(choice) {
        Object.assign(this, choice);
        this.show(this.history);
    }

    /** Shows a load history. */
    show(history) {
        this.history = history;
        const end = history.columns.at(-1)?.ends_ms ?? 0;
        const begin = end - this.minutes * 60_000;
        this.columns = history.columns.filter((column) => column.ends_ms > begin);
        this.begin = Math.max(begin, (this.columns[0]?.ends_ms ?? 0) - (this.columns[0]?.seconds ?? 0) * 1000);
        this.end = Math.max(end, this.begin + 1);
        this.events = history.events.filter((event) => event.at_ms > this.begin);
        this.layOutRows();
        this.layOutSpots();
        this.empty.hidden = this.columns.length > 0;
        this.canvas.hidden = this.legend.hidden = this.columns.length === 0;
        refresh(this.spotList, spotTable(this.spots));
        if (this.cursor) {
            this.cursor.column = Math.min(this.cursor.column, Math.max(this.columns.length - 1, 0));
            this.cursor.row = Math.min(this.cursor.row, Math.max(this.rows.length - 1, 0));
        }
        refresh(this.list, eventTable(this.events.slice(-EVENTS_LISTED_MAX)));
        this.draw();
    }

    /** Divides the keys into rows, and computes the load of each row in each column. */
    layOutRows() {
        const counts = new Map();
        for (const column of this.columns) {
            for (const start of column.starts) counts.set(start, (counts.get(start) ?? 0) + 1);
        }
        const often = [...counts].sort((a, b) => b[1] - a[1]).slice(0, ROWS_MAX);
        this.rows = often.map(([start]) => start).sort();
        const height = this.rows.length;
        this.loads = new Float32Array(this.columns.length * height);
        this.columns.forEach((column, x) => {
            const at = column.starts.map((start) => floor(this.rows, start));
            column[this.metric].forEach((load, span) => {
                const end = Math.max(at[span + 1] ?? height, at[span] + 1);
                for (let y = at[span]; y < end; y += 1) {
                    const cell = x * height + y;
                    this.loads[cell] = Math.max(this.loads[cell], load);
                }
            });
        });
        this.most = this.loads.reduce((most, load) => Math.max(most, load), 0);
        const kinds = [...new Set(this.events.map((event) => event.action.split(" ")[0]))];
        const marks = kinds.map((kind) => `${MARKS[kind] ?? "■"} ${MARK_NAMES[kind] ?? kind}`);
        const unit = this.metric === "cores" ? "cores" : `${METRICS[this.metric]}/s`;
        const most = this.metric === "cores" ? this.most.toFixed(2) : short(this.most);
        this.legend.textContent = [`brightest: ${most} ${unit} per range`, "grey: no data", ...marks].join("\u2003");
    }

    /**
     * Joins each hot prefix of adjacent columns to one spot; the spots with the most CPU time come first. The prefixes of
     * a row get offsets in the order of their keys, so that a spot that moves within its range moves on the map.
     */
    layOutSpots() {
        const [spots, newest] = [[], new Map()];
        this.columns.forEach((column, x) => {
            for (const hot of column.hot ?? []) {
                const start = column.starts[spanOf(column, hot)] ?? "";
                const row = floor(this.rows, start > hot.prefix ? start : hot.prefix);
                const name = `${row} ${hot.prefix} ${hot.is_key}`;
                let spot = newest.get(name);
                if (spot?.x !== x - 1) {
                    spot = { ...hot, row, begin: Math.max(column.ends_ms - column.seconds * 1000, this.begin), work: 0 };
                    newest.set(name, spot);
                    spots.push(spot);
                }
                Object.assign(spot, { x, end: column.ends_ms, range: hot.range, work: spot.work + hot.cores * column.seconds });
                [spot.share, spot.cores] = [Math.max(spot.share, hot.share), Math.max(spot.cores, hot.cores)];
            }
        });
        this.spots = spots.sort((a, b) => b.work - a.work).slice(0, SPOTS_DRAWN_MAX);
        const prefixes = this.rows.map(() => new Set());
        for (const spot of this.spots) prefixes[spot.row]?.add(spot.prefix);
        const sorted = prefixes.map((set) => [...set].sort());
        for (const spot of this.spots) {
            const ofRow = sorted[spot.row] ?? [spot.prefix];
            spot.position = spot.row + (floor(ofRow, spot.prefix) + 0.5) / ofRow.length;
        }
    }

    /** Where a time and a row are on the canvas. */
    x(ms) {
        return this.left + ((ms - this.begin) / (this.end - this.begin)) * (this.width - this.left);
    }

    y(row) {
        return (row / Math.max(this.rows.length, 1)) * this.height;
    }

    draw() {
        const { canvas } = this;
        const scale = window.devicePixelRatio || 1;
        const [width, below] = [canvas.clientWidth, 18];
        if (width === 0 || !this.columns?.length) return;
        canvas.width = width * scale;
        canvas.height = canvas.clientHeight * scale;
        [this.width, this.height, this.left] = [width, canvas.clientHeight - below, Math.min(170, width / 4)];
        const context = canvas.getContext("2d");
        const style = getComputedStyle(canvas);
        context.scale(scale, scale);
        context.font = `11px ${style.fontFamily}`;
        context.fillStyle = style.getPropertyValue("--none");
        context.fillRect(this.left, 0, width - this.left, this.height);
        this.drawLoads(context);
        this.drawAxes(context, style.color);
        this.drawSpots(context);
        this.drawMarks(context);
        if (this.cursor) this.drawCursor(context);
    }

    /** Each column is one pixel wide in an image, and is stretched to its time. */
    drawLoads(context) {
        const [width, height] = [this.columns.length, this.rows.length];
        const image = new ImageData(width, height);
        const most = Math.log1p(CONTRAST);
        for (let x = 0; x < width; x += 1) {
            for (let y = 0; y < height; y += 1) {
                const load = this.most > 0 ? this.loads[x * height + y] / this.most : 0;
                image.data.set([...color(Math.log1p(load * CONTRAST) / most), 255], (y * width + x) * 4);
            }
        }
        const drawn = new OffscreenCanvas(width, height);
        drawn.getContext("2d").putImageData(image, 0, 0);
        context.imageSmoothingEnabled = false;
        this.columns.forEach((column, x) => {
            const from = Math.floor(this.x(Math.max(column.ends_ms - column.seconds * 1000, this.begin)));
            const to = Math.ceil(this.x(column.ends_ms));
            context.drawImage(drawn, x, 0, 1, height, from, 0, to - from, this.height);
        });
    }

    drawAxes(context, color) {
        context.fillStyle = color;
        context.textBaseline = "top";
        let [free, above] = [0, []];
        const fits = (letters) => context.measureText(letters.join("")).width <= this.left - 10;
        this.rows.forEach((start, row) => {
            const y = this.y(row);
            if (y < free) return;
            free = y + 16;
            const whole = Array.from(start === "" ? "first key" : keyText(start));
            const differs = whole.findIndex((letter, at) => letter !== above[at]);
            // A long key loses the beginning that it shares with the label above, or both would read the same.
            let letters = differs > 6 && !fits(whole.slice(0, differs + 4)) ? ["…", ...whole.slice(differs - 6)] : whole;
            while (letters.length > 1 && !fits(letters)) letters = [...letters.slice(0, -2), "…"];
            context.fillText(letters.join(""), 0, y + 1);
            above = whole;
        });
        const count = Math.max(Math.floor((this.width - this.left) / 110), 1);
        for (let n = 0; n < count; n += 1) {
            const ms = this.begin + ((this.end - this.begin) * n) / count;
            context.fillText(timeText(ms), this.x(ms) + 2, this.height + 4);
        }
    }

    /** A bar for each hot spot, with its name unless that would cover another name. */
    drawSpots(context) {
        const labels = [];
        context.textBaseline = "middle";
        for (const spot of this.spots) {
            const [from, to, y] = [this.x(spot.begin), this.x(spot.end), this.y(spot.position)];
            context.fillStyle = "#14121d";
            context.fillRect(from, y - 2, Math.max(to - from, 1), 4);
            context.fillStyle = "#ffffff";
            context.fillRect(from, y - 1, Math.max(to - from, 1), 2);
        }
        for (const spot of this.spots.slice(0, LABELS_MAX)) {
            const name = hotText(spot);
            const text = name.length > 32 ? `${name.slice(0, 12)}…${name.slice(-19)}` : name;
            const width = context.measureText(text).width + 8;
            const x = Math.min(Math.max((this.x(spot.begin) + this.x(spot.end) - width) / 2, this.left), this.width - width);
            const y = Math.min(Math.max(this.y(spot.position), 7), this.height - 7);
            const covers = (other) => Math.abs(other.y - y) < 15 && x < other.x + other.width && other.x < x + width;
            if (x < this.left || labels.some(covers)) continue;
            labels.push({ x, y, width });
            context.fillStyle = "#14121d";
            context.fillRect(x, y - 7, width, 14);
            context.fillStyle = "#ffffff";
            context.fillText(text, x + 4, y);
        }
    }

    drawMarks(context) {
        context.textAlign = "center";
        context.textBaseline = "middle";
        context.font = "13px sans-serif";
        context.lineWidth = 3;
        this.marks = this.events.map((event) => {
            const [x, y] = [this.x(event.at_ms), this.y(floor(this.rows, event.key))];
            const mark = MARKS[event.action.split(" ")[0]] ?? "■";
            const at = [Math.min(Math.max(x, this.left + 7), this.width - 7), Math.min(Math.max(y, 8), this.height - 8)];
            context.strokeStyle = "#14121d";
            context.strokeText(mark, ...at);
            context.fillStyle = event.failure ? "#ff8a80" : "#7fe3ff";
            context.fillText(mark, ...at);
            return { at, event };
        });
        context.textAlign = "start";
    }

    drawCursor(context) {
        const { column, row } = this.cursor;
        const { ends_ms, seconds } = this.columns[column];
        const [from, to] = [this.x(ends_ms - seconds * 1000), this.x(ends_ms)];
        context.strokeStyle = "#ffffff";
        context.lineWidth = 1.5;
        context.strokeRect(from, this.y(row), Math.max(to - from, 2), Math.max(this.y(row + 1) - this.y(row), 2));
    }

    /** Reads out what is at a position of the canvas. */
    point(x, y) {
        const distance = ({ at }) => Math.hypot(at[0] - x, at[1] - y);
        const near = (this.marks ?? []).filter((mark) => distance(mark) < 12).sort((a, b) => distance(a) - distance(b))[0];
        if (near) {
            this.reading.textContent = this.eventText(near.event);
            return;
        }
        if (x < this.left || y > this.height || !this.columns?.length) return;
        const ms = this.begin + ((x - this.left) / (this.width - this.left)) * (this.end - this.begin);
        const column = this.columns.findIndex((column) => column.ends_ms >= ms);
        this.read(column < 0 ? this.columns.length - 1 : column, Math.floor((y / this.height) * this.rows.length));
    }

    /** Moves the cursor by a key. */
    step(event) {
        const moves = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };
        const move = moves[event.key];
        if (!move || !this.columns?.length) return;
        event.preventDefault();
        const { column, row } = this.cursor ?? { column: this.columns.length - 1, row: 0 };
        const within = (at, count) => Math.min(Math.max(at, 0), count - 1);
        this.cursor = { column: within(column + move[0], this.columns.length), row: within(row + move[1], this.rows.length) };
        this.draw();
        this.read(this.cursor.column, this.cursor.row);
    }

    /** Reads out the load of one cell. */
    read(x, y) {
        const column = this.columns[x];
        const span = floor(column.starts, this.rows[y]);
        const [start, end] = [column.starts[span], column.starts[span + 1]];
        const keys = `${start === "" ? "first key" : keyText(start)} … ${end === undefined ? "last key" : keyText(end)}`;
        const numbers = [
            `${column.cores[span].toFixed(2)} cores`,
            `${short(column.reads[span])} reads/s`,
            `${short(column.writes[span])} writes/s`,
            `${short(column.bytes[span])} bytes/s`,
        ];
        const hot = (column.hot ?? []).filter((hot) => spanOf(column, hot) === span);
        const shares = hot.map((hot) => `${hotText(hot)} ${Math.round(hot.share * 100)} %`).join(", ");
        this.reading.textContent = `${timeText(column.ends_ms)}   ${keys}: ${numbers.join(", ")}${shares && `; hot: ${shares}`}`;
    }

    eventText(event) {
        const failure = event.failure ? ` It failed: ${event.failure}` : "";
        return `${timeText(event.at_ms)}   ${event.action}: ${event.reason}${failure}`;
    }
}
