// A paged list of a topic's messages in one state.

import { get, isAbort, url } from "./api.js";
import { h, keep, render } from "./dom.js";
import { plural } from "./format.js";
import { isOpen, messageKey, messageView } from "./message.js";
import { button, emptyState, errorNotice, loading, notice } from "./ui.js";

export const PAGE_SIZE = 20;
/** Previous goes back this many pages, and then to the first. */
export const TRAIL_MAX = 1000;
/** To fill a page, a list makes at most this many requests. With a filter, all but the first read SCAN_SIZE messages. */
export const REQUESTS_MAX = 6;
const SCAN_SIZE = 200;
/** A page that took a scan is not read again for this long per SCAN_SIZE messages, to spare the node. */
const SCAN_PAUSE_MS = 2000;

/**
 * @typedef {import("./message.js").Message} Message
 * @typedef {{messages: Message[], next: string, missing_partitions?: number[]}} PeekPage
 * @typedef {object} ListOptions
 * @property {string} topic
 * @property {"ready" | "leased" | "delayed"} [state]
 * @property {(m: Message) => boolean} [filter]
 * @property {string} empty What to say if there is no message.
 * @property {AbortSignal} [signal]
 */

/**
 * @param {string} topic
 * @param {{state?: string, after?: string, limit?: number, preview_bytes?: number}} query
 * @param {AbortSignal} [signal]
 */
export async function peek(topic, { after, ...query }, signal) {
  return /** @type {PeekPage} */ (await get(url`/v1/topics/${topic}/messages`, { query: after ? { ...query, after } : query, signal }));
}

/**
 * Reads one message more than a page holds, so that Next is offered only if there may be more.
 * @param {ListOptions} options
 * @param {string} after
 */
async function readPage({ topic, state = "ready", filter, signal }, after) {
  /** @type {Message[]} */
  const found = [];
  /** @type {Set<number>} */
  const missing = new Set();
  let next = after;
  let scanned = 0;
  for (let i = 0; i < REQUESTS_MAX && found.length <= PAGE_SIZE && (i === 0 || next); i++) {
    const page = await peek(topic, { state, after: next, limit: filter && i > 0 ? SCAN_SIZE : PAGE_SIZE + 1 - found.length }, signal);
    found.push(...(filter ? page.messages.filter(filter) : page.messages));
    page.missing_partitions?.forEach((partition) => missing.add(partition));
    scanned += page.messages.length;
    next = page.next;
  }
  const extra = found[PAGE_SIZE];
  return { messages: found.slice(0, PAGE_SIZE), next: extra ? `${extra.partition}:${extra.offset}` : next, missing: [...missing], scanned };
}

/**
 * Returns the list's element, which render leaves alone, and the function that brings it up to date.
 * An open message stays in the list after it has left the state, so that it can be read to the end.
 * @param {ListOptions} options
 */
export function messageList(options) {
  const element = h("div", { class: "message-list" }, loading());
  keep(element);
  /** @type {string[]} The cursors of the earlier pages. */
  let trail = [];
  let after = "";
  let number = 1;
  /** @type {Awaited<ReturnType<typeof readPage>> | undefined} */
  let page;
  /** @type {Message[]} */
  let shown = [];
  /** @type {unknown} */
  let error;
  let latest = 0;
  let turning = false;
  let pausedUntil = 0;
  let reading = 0;

  /** @param {string} cursor @param {string[]} earlier @param {number} pageNumber */
  async function load(cursor, earlier, pageNumber) {
    const request = ++latest;
    turning = cursor !== after;
    reading++;
    try {
      const read = await readPage(options, cursor);
      if (request !== latest) return;
      if (turning) shown = [];
      [page, after, trail, number, error] = [read, cursor, earlier, pageNumber, undefined];
      pausedUntil = performance.now() + Math.floor(read.scanned / SCAN_SIZE) * SCAN_PAUSE_MS;
    } catch (err) {
      if (request !== latest || isAbort(err)) return;
      error = err;
    } finally {
      reading--;
    }
    turning = false;
    draw();
  }

  const first = () => after && load("", [], 1);
  const previous = () => (trail.length > 0 ? load(trail.at(-1) ?? "", trail.slice(0, -1), number - 1) : first());
  const next = () => page?.next && load(page.next, [...trail, after].slice(-TRAIL_MAX), number + 1);

  function nothing() {
    if (error || !page || page.missing.length > 0) return null;
    if (page.next) return emptyState(`No match among ${plural(page.scanned, "message")}`, "Choose Next to search further.");
    return emptyState(after ? "No messages are left on this page." : options.empty);
  }

  function draw() {
    const current = page?.messages ?? [];
    const keys = new Set(current.map(messageKey));
    const gone = shown.filter((m) => isOpen(m) && !keys.has(messageKey(m)));
    shown = [...current, ...gone].sort((a, b) => a.partition - b.partition || Number(a.offset) - Number(b.offset));
    const missing = page?.missing ?? [];
    render(element,
      error ? errorNotice(error) : null,
      missing.length > 0 ? notice("warn", "This list is incomplete", `No response from partition${missing.length > 1 ? "s" : ""} ${missing.join(", ")}.`) : null,
      h("div", { key: "rows" }, shown.length > 0 ? shown.map((m) => messageView(m, gone.includes(m) ? "no longer in this list" : "")) : nothing()),
      after || page?.next ? h("div", { class: "message-pager row spread", key: "pager" },
        h("span", { class: "muted small", role: "status" }, `Page ${number}, by partition and offset`),
        h("div", { class: "row" }, pageButton("First", first, !after), pageButton("Previous", previous, !after), pageButton("Next", next, !page?.next))) : null);
  }

  /** @param {boolean} [force] Read the page even if it is being read or was just scanned for, as after an action. */
  async function refresh(force = false) {
    if (force ? !turning : reading === 0 && performance.now() >= pausedUntil) await load(after, trail, number);
  }

  return { element, refresh };
}

/**
 * A button at the end of the list stays focusable, so that the keyboard's position is not lost.
 * @param {string} label
 * @param {() => unknown} onclick
 * @param {boolean} unavailable
 */
function pageButton(label, onclick, unavailable) {
  const node = button(label, onclick, { small: true });
  node.setAttribute("aria-disabled", String(unavailable));
  return node;
}
