// The tab of a topic's messages, by state.

import { h } from "../../lib/dom.js";
import { messageList } from "../../lib/message-list.js";
import { href } from "../../lib/router.js";
import { can } from "../../lib/session.js";
import { card, emptyState } from "../../lib/ui.js";
import { deadCount, depth } from "./summary.js";

/**
 * @typedef {import("./types.js").Topic} Topic
 * @typedef {"ready" | "leased" | "delayed" | "dead"} State
 */

/** @type {{state: State, label: string, empty: string}[]} */
const STATES = [
  { state: "ready", label: "Ready", empty: "No message is waiting for a consumer" },
  { state: "leased", label: "Leased", empty: "No consumer holds a message" },
  { state: "delayed", label: "Delayed", empty: "No message is scheduled or waits for a retry" },
  { state: "dead", label: "Dead", empty: "No dead letters" },
];

/** @param {import("../../lib/router.js").Page} page */
export function messagesTab(page) {
  let chosen = STATES.find(({ state }) => state === page.query.get("state")) ?? /** @type {(typeof STATES)[number]} */ (STATES[0]);
  /** @type {{key: string, list: ReturnType<typeof messageList>} | undefined} */
  let current;

  /** @param {Topic} topic */
  const source = (topic) => (chosen.state === "dead" ? topic.dead_letter_topic : topic.name);

  /**
   * Returns the list of the chosen state, or nothing if there is none that the user may read.
   * @param {Topic} topic
   */
  function list(topic) {
    const { state, empty } = chosen;
    const name = source(topic);
    if (!name || !can("read", name)) return undefined;
    const key = `${topic.id}/${name}/${state}`;
    if (current?.key !== key) {
      // A dead-letter topic may serve several topics.
      const filter = (/** @type {import("../../lib/message.js").Message} */ m) => m.headers?.["narad-source-topic"] === topic.name;
      current = { key, list: messageList({ topic: name, empty, signal: page.signal, ...(state === "dead" ? { filter } : { state }) }) };
    }
    return current.list;
  }

  /** @param {Topic} topic */
  function unavailable(topic) {
    const name = source(topic);
    if (!name) return emptyState("No dead-letter topic", "A message that fails is delivered again without a limit. Max deliveries in the settings sets one.");
    return emptyState("You may not read these messages", `That needs a read or consume grant on ${name}.`);
  }

  /**
   * @param {Topic} topic
   * @param {import("./types.js").Stats | undefined} stats
   * @param {() => void} redraw
   */
  function view(topic, stats, redraw) {
    const shown = list(topic);
    const buttons = STATES.map((entry) => h("button", {
      type: "button",
      "aria-pressed": String(entry === chosen),
      onclick: () => {
        chosen = entry;
        page.setQuery({ state: entry.state === "ready" ? "" : entry.state });
        redraw();
        void list(topic)?.refresh();
      },
    }, entry.label, " ", h("span", { class: "topic-count" }, entry.state === "dead" ? deadCount(topic, stats) : depth(topic, entry.state))));
    const deadLetters = chosen.state === "dead" || stats?.is_dead_letter_topic ? source(topic) : undefined;
    return card({ flush: true },
      h("div", { class: "topic-states row spread" },
        h("div", { class: "segmented", role: "group", "aria-label": "State of the messages" }, buttons),
        shown && deadLetters
          ? h("a", { href: href(`/dead-letters/${encodeURIComponent(deadLetters)}`) }, "Group by reason and redrive")
          : shown && h("span", { class: "muted small" }, "Looking at a message does not lease it.")),
      shown && chosen.state === "dead" && h("p", { class: "topic-note muted small" }, `These messages died in ${topic.name}. The count covers all of ${deadLetters}, which other topics may share.`),
      shown ? shown.element : unavailable(topic));
  }

  return { view, refresh: (/** @type {Topic} */ topic) => list(topic)?.refresh() };
}
