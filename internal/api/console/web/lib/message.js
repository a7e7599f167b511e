// The display of one message: a row that opens to its facts, headers and payload.

import { describeError, get, url } from "./api.js";
import { h, render } from "./dom.js";
import { formatBytes, formatDuration, formatTime } from "./format.js";
import { decodePayload, hex, HEX_BYTES_MAX, showPayload } from "./payload.js";
import { hasGrant } from "./session.js";
import { button, copyButton, facts, topicLink } from "./ui.js";

/** Opening more messages than this closes the one that was opened first. */
export const OPEN_MAX = 20;
/** A truncated payload of up to this size is loaded when its message is opened, a larger one on request. */
export const AUTO_LOAD_BYTES_MAX = 64 * 1024;
const PAYLOAD_BYTES_MAX = 1024 * 1024;
const PREVIEW_CHARS = 200;
const PREVIEW_HEX_BYTES = 24;

/** The headers that the server adds to a dead letter. They are shown as facts. */
const DEAD_LETTER_HEADERS = ["source-topic", "source-partition", "source-offset", "deliveries", "reason", "died-at"]
  .map((name) => `narad-${name}`);

/**
 * A message of GET /v1/topics/{topic}/messages.
 * @typedef {object} Message
 * @property {string} topic
 * @property {number} partition
 * @property {number | bigint} offset
 * @property {string} [id]
 * @property {string} [key]
 * @property {string} [key_encoding]
 * @property {unknown} payload
 * @property {string} [payload_text]
 * @property {string} [payload_encoding]
 * @property {boolean} [payload_truncated]
 * @property {number} size
 * @property {number} timestamp
 * @property {number} age_ms
 * @property {number} [delivery_count]
 * @property {number} [lease_ends_in_ms]
 * @property {number} [due_in_ms]
 * @property {string} [last_reason]
 * @property {Record<string, string>} [headers]
 * @property {Record<string, string>} [header_encodings]
 * @property {Record<string, string>} [header_types]
 */

/**
 * What the user has done with an open message. It outlives the refreshes of the list.
 * @typedef {object} Opened
 * @property {HTMLDetailsElement} element
 * @property {Message} message
 * @property {string} note
 * @property {import("./payload.js").Payload} payload
 * @property {boolean} truncated
 * @property {import("./payload.js").View} view
 * @property {string} shown
 * @property {boolean} loading
 * @property {string} error
 */

/** @type {Map<string, Opened>} */
const opened = new Map();

document.head.append(h("link", { rel: "stylesheet", href: new URL("../css/message.css", import.meta.url).href }));

/** @param {Message} m */
export const messageKey = (m) => `${m.topic}/${m.partition}/${m.offset}/${m.id ?? m.timestamp}`;

/** @param {Message} m */
export const isOpen = (m) => opened.get(messageKey(m))?.element.isConnected ?? false;

/**
 * Returns the reason of the message's last nack or of its dead-lettering, or '' if there is none.
 * @param {Message} m
 */
export const failureReason = (m) => m.last_reason || m.headers?.["narad-reason"] || "";

/**
 * Returns how often a message was delivered; for a dead letter, in the topic where it died.
 * @param {Message} m
 */
const deliveries = (m) => Number(m.headers?.["narad-deliveries"] ?? m.delivery_count ?? 0);

/**
 * Builds the display of a message. Build it anew on each refresh and pass it to render.
 * @param {Message} m
 * @param {string} [note] Replaces the age, for a message that has left the list.
 */
export function messageView(m, note = "") {
  const key = messageKey(m);
  if (!isOpen(m)) opened.delete(key);
  const state = opened.get(key);
  if (state) Object.assign(state, { message: m, note });
  /** @param {Event} event */
  const ontoggle = (event) => toggle(/** @type {HTMLDetailsElement} */ (event.currentTarget), m, note);
  return h("details", { class: "message", key, open: Boolean(state), ontoggle }, summary(m, note), state && body(state));
}

/**
 * @param {HTMLDetailsElement} element
 * @param {Message} message
 * @param {string} note
 */
function toggle(element, message, note) {
  if (!element.isConnected) return; // a fresh node that render did not use
  const key = messageKey(message);
  const known = opened.get(key);
  if (!element.open) {
    opened.delete(key);
    render(element, summary(message, note));
    return;
  }
  if (known) {
    known.element = element;
    return;
  }
  for (const [otherKey, other] of opened) {
    if (other.element.isConnected && opened.size < OPEN_MAX) continue;
    other.element.open = false;
    opened.delete(otherKey);
  }
  /** @type {Opened} */
  const state = { element, message, note, ...firstView(message), loading: false, error: "" };
  opened.set(key, state);
  redraw(state);
  if (state.truncated && message.size <= AUTO_LOAD_BYTES_MAX) void loadAll(state);
}

/** @param {Message} m */
function firstView(m) {
  const payload = decodePayload(m);
  const view = payload.views[0] ?? "Hex";
  return { payload, view, shown: showPayload(payload, view), truncated: Boolean(m.payload_truncated) };
}

/** @param {Opened} state */
function redraw(state) {
  if (state.element.open) render(state.element, summary(state.message, state.note), body(state));
}

/**
 * Reads a message with its whole payload. A replay does not return a scheduled message, so that one is peeked at.
 * @param {Message} m
 * @returns {Promise<Message | undefined>}
 */
async function readWhole(m) {
  const { partition, offset } = m;
  /** @param {unknown} page */
  const find = (page) => /** @type {{messages: Message[]} | null} */ (page)?.messages.find((other) => messageKey(other) === messageKey(m));
  if (m.due_in_ms) {
    const query = { state: "delayed", partition, after: `${partition}:${offset}`, limit: 1, preview_bytes: PAYLOAD_BYTES_MAX };
    const found = find(await get(url`/v1/topics/${m.topic}/messages`, { query }));
    if (found) return found;
  }
  return find(await get(url`/v1/topics/${m.topic}/replay`, { query: { partition, offset: String(offset), max: 1 } }));
}

/** @param {Opened} state */
async function loadAll(state) {
  if (state.loading) return;
  Object.assign(state, { loading: true, error: "" });
  redraw(state);
  try {
    const whole = await readWhole(state.message);
    if (whole) Object.assign(state, firstView(whole));
    else state.error = "The message is no longer stored at this offset.";
  } catch (err) {
    state.error = describeError(err);
  }
  state.loading = false;
  redraw(state);
}

/** @param {Message} m */
function timing(m) {
  if (m.lease_ends_in_ms) return `lease ends in ${formatDuration(m.lease_ends_in_ms)}`;
  if (m.due_in_ms) return `due in ${formatDuration(m.due_in_ms)}`;
  return m.age_ms < 1000 ? "just now" : `${formatDuration(m.age_ms)} old`;
}

/**
 * @param {Message} m
 * @param {string} note
 */
function summary(m, note) {
  const payload = decodePayload(m);
  const reason = failureReason(m);
  const count = deliveries(m);
  const preview = payload.kind === "binary" ? hex(payload.bytes.subarray(0, PREVIEW_HEX_BYTES)) : payload.text.slice(0, PREVIEW_CHARS);
  return h("summary", {},
    h("span", { class: "message-position", title: `Partition ${m.partition}, offset ${m.offset}` }, `${m.partition}:${m.offset}`),
    h("span", { class: "message-preview" },
      m.key ? h("span", { class: "message-key", title: "Key" }, m.key.slice(0, PREVIEW_CHARS)) : null,
      payload.kind === "binary" ? h("span", { class: "muted" }, "binary ") : null,
      preview),
    h("span", { class: "message-meta" },
      count > 0 ? h("span", {}, count === 1 ? "1 delivery" : `${count} deliveries`) : null,
      h("span", {}, formatBytes(m.size)),
      h("span", { class: note ? "message-time text-warn" : "message-time" }, note || timing(m))),
    reason ? h("span", { class: "message-reason" }, reason) : null);
}

/** @param {Message} m */
function messageFacts(m) {
  const dead = m.headers ?? {};
  const source = dead["narad-source-topic"];
  const diedAt = Date.parse(dead["narad-died-at"] ?? "");
  /** @type {[string, Node | string][]} */
  const rows = [];
  if (m.id) rows.push(["Id", h("span", { class: "mono break" }, m.id)]);
  if (m.key) rows.push([m.key_encoding ? "Key (base64)" : "Key", h("span", { class: "mono break" }, m.key)]);
  rows.push(["Position", `partition ${m.partition}, offset ${m.offset}`], ["Stored", formatTime(m.timestamp * 1000)], ["Deliveries", String(deliveries(m))]);
  if (source) rows.push(["Died in", h("span", {}, hasGrant(source) ? topicLink(source) : source, `, partition ${dead["narad-source-partition"]}, offset ${dead["narad-source-offset"]}`)]);
  if (!Number.isNaN(diedAt)) rows.push(["Died", formatTime(diedAt)]);
  if (m.last_reason && dead["narad-reason"]) rows.push(["Died of", h("span", { class: "break" }, dead["narad-reason"])]);
  return facts(rows);
}

/** @param {Message} m */
function headerList(m) {
  const headers = Object.entries(m.headers ?? {}).filter(([name]) => !DEAD_LETTER_HEADERS.includes(name));
  if (headers.length === 0) return h("p", { class: "muted" }, "No headers");
  /** @type {(map: Record<string, string> | undefined, name: string) => string[]} */
  const own = (map, name) => (map && Object.hasOwn(map, name) ? [String(map[name])] : []);
  return [h("span", { class: "message-label" }, "Headers"), h("dl", { class: "message-headers" }, headers.flatMap(([name, value]) => {
    const notes = [...own(m.header_types, name), ...own(m.header_encodings, name)].join(", ");
    return [h("dt", {}, name), h("dd", {}, value, notes ? h("span", { class: "muted" }, ` (${notes})`) : null)];
  }))];
}

/** @param {Opened} state */
function download({ message: m, payload }) {
  const href = URL.createObjectURL(new Blob([payload.bytes], { type: "application/octet-stream" }));
  const extension = { JSON: "json", text: "txt", binary: "bin" }[payload.kind];
  h("a", { href, download: `${m.topic}-${m.partition}-${m.offset}.${extension}` }).click();
  URL.revokeObjectURL(href);
}

/** @param {Opened} state */
function payloadPanel(state) {
  const { payload, message, truncated } = state;
  const views = payload.views.map((view) => h("button", {
    type: "button",
    key: view,
    "aria-pressed": String(view === state.view),
    onclick: () => redraw(Object.assign(state, { view, shown: showPayload(payload, view) })),
  }, view));
  const hexIsCut = state.view === "Hex" && payload.bytes.length > HEX_BYTES_MAX;
  return h("div", { class: "message-payload" },
    h("div", { class: "row spread" },
      h("span", { class: "message-label" }, `Payload, ${formatBytes(message.size)}`),
      h("div", { class: "row" },
        views.length > 1 ? h("div", { class: "segmented", key: "views", role: "group", "aria-label": "Show the payload as" }, views) : null,
        !truncated && payload.text ? copyButton(payload.text, "Copy the payload") : null,
        button(truncated ? "Load all" : "Download", () => (state.truncated ? loadAll(state) : download(state)), { small: true }))),
    h("pre", { class: state.view === "Hex" ? "code hex" : "code", tabindex: "0" }, state.shown),
    truncated ? h("p", { class: "muted small" }, state.loading ? "Loading the rest…" : `These are the first ${formatBytes(payload.bytes.length)}.`) : null,
    hexIsCut ? h("p", { class: "muted small" }, `These are the first ${formatBytes(HEX_BYTES_MAX)}. Download the payload for the rest.`) : null,
    state.error ? h("p", { class: "text-danger small", role: "alert" }, state.error) : null);
}

/** @param {Opened} state */
function body(state) {
  return h("div", { class: "message-body" },
    payloadPanel(state),
    h("div", { class: "message-facts" }, messageFacts(state.message), headerList(state.message)));
}
