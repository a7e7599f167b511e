// A topic's settings, and the dialog that changes them.

import { patch, url } from "../../lib/api.js";
import { confirmDialog, formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { durationInput, formatCount, formatDuration, formatTime } from "../../lib/format.js";
import { hasGrant } from "../../lib/session.js";
import { toast } from "../../lib/toast.js";
import { field, topicLink } from "../../lib/ui.js";
import { duration, text, VERBATIM } from "./form.js";

/**
 * @typedef {import("./types.js").Topic} Topic
 * @typedef {object} Setting
 * @property {keyof Topic} name The field of the API.
 * @property {string} label
 * @property {string} hint
 * @property {(topic: Topic) => Node | string} show
 * @property {(topic: Topic) => string} typed The value as it is typed.
 * @property {(typed: string) => unknown} parse
 */

/**
 * @param {keyof Topic} name
 * @param {string} label
 * @param {string} hint
 * @param {string} unset What 0 means.
 * @returns {Setting}
 */
const durationSetting = (name, label, hint, unset) => ({
  name, label, hint,
  show: (topic) => (topic[name] ? formatDuration(Number(topic[name])) : unset),
  typed: (topic) => (topic[name] ? durationInput(Number(topic[name])) : ""),
  parse: (typed) => duration(label, typed),
});

/**
 * @param {keyof Topic} name
 * @param {string} label
 * @param {string} hint
 * @param {string} unset What 0 means.
 * @param {bigint} [empty] The value that an empty field stands for.
 * @returns {Setting}
 */
const countSetting = (name, label, hint, unset, empty = 0n) => ({
  name, label, hint,
  show: (topic) => (topic[name] ? formatCount(/** @type {import("./types.js").Int64} */ (topic[name])) : unset),
  typed: (topic) => String(topic[name] ?? ""),
  parse: (typed) => {
    if (!/^\d*$/.test(typed)) throw new Error(`${label} must be a whole number.`);
    return typed === "" ? empty : BigInt(typed);
  },
});

/** @type {[string, Setting[]][]} */
const GROUPS = [
  ["Delivery", [
    durationSetting("visibility_timeout_ms", "Visibility timeout", "How long a lease lasts.", "Default"),
    durationSetting("delay_ms", "Delivery delay", "For messages without a delay of their own.", "None"),
    countSetting("max_in_flight_per_partition", "Max in flight", "Leased messages per partition.", "Default"),
    countSetting("max_acked_ahead_per_partition", "Max acked ahead", "Gaps between acked messages per partition.", "Default"),
  ]],
  ["Failures", [
    countSetting("max_deliveries", "Max deliveries", "Then a message becomes a dead letter.", "No limit"),
    {
      name: "dead_letter_topic", label: "Dead-letter topic", hint: "Takes messages that fail or expire.",
      show: ({ dead_letter_topic: name }) => (name && hasGrant(name) ? topicLink(name) : name || "None"),
      typed: (topic) => topic.dead_letter_topic ?? "",
      parse: (typed) => typed,
    },
    {
      name: "retry_backoff_ms", label: "Retry backoff", hint: "Delays after each nack, such as 1s, 30s, 5m. The last repeats.",
      show: (topic) => topic.retry_backoff_ms?.map((ms) => formatDuration(ms)).join(", ") || "None",
      typed: (topic) => topic.retry_backoff_ms?.map((ms) => durationInput(ms)).join(", ") ?? "",
      parse: (typed) => typed.split(",").filter((part) => part.trim()).map((part) => duration("Each retry backoff", part)),
    },
  ]],
  ["Storage", [
    durationSetting("retention_ms", "Retention", "Older messages are deleted, acked or not.", "Forever"),
    durationSetting("max_age_ms", "Max age", "Older messages are dropped instead of delivered.", "No limit"),
    durationSetting("dedup_window_ms", "Dedup window", "How long idempotency keys are remembered.", "10 min"),
  ]],
  ["Layout", [
    countSetting("partitions", "Partitions", "Can be raised, but never lowered.", "None"),
    countSetting("replicas", "Replicas", "Of each partition, on different nodes.", "1", 1n),
    countSetting("min_in_sync", "Min in sync", "Replicas that must have a message before it is visible.", "A majority"),
  ]],
];

/** The settings whose lowering discards messages. */
const DISCARDING = /** @type {const} */ (["retention_ms", "max_age_ms"]);

/** @param {string} title @param {[string, Node | string, string?][]} rows */
function group(title, rows) {
  return h("section", { key: title }, h("h3", {}, title),
    h("dl", {}, rows.map(([label, value, hint]) => h("div", {}, h("dt", {}, label, hint ? h("small", {}, hint) : null), h("dd", {}, value)))));
}

/** @param {Topic} topic */
export function settingsView(topic) {
  return h("div", { class: "topic-settings" },
    GROUPS.map(([title, settings]) => group(title, settings.map((s) => [s.label, s.show(topic), s.hint]))),
    group("Fixed", [
      ["Ordering", topic.ordering ? "By key (FIFO)" : "None"],
      ["Owner", topic.owner || "None"],
      ["Created", formatTime(topic.created_at * 1000)],
      ["Id", h("span", { class: "mono" }, topic.id)],
    ]));
}

/**
 * @param {string} name
 * @param {number} ageMs
 */
const confirmDiscard = (name, ageMs) => confirmDialog({
  title: `Discard old messages of ${name}?`,
  body: `With these settings, ${name} discards messages that are older than ${formatDuration(ageMs)}, even if they were never delivered.`,
  confirmLabel: "Save and discard",
  danger: true,
});

/**
 * Sends only what the user changed, so that a change that someone else made meanwhile stays.
 * @param {Topic} topic
 */
export function settingsDialog(topic) {
  return formDialog({
    title: `Settings of ${topic.name}`,
    submitLabel: "Save",
    wide: true,
    body: [
      GROUPS.map(([title, settings]) => h("fieldset", { class: "topic-fieldset" }, h("legend", {}, title),
        h("div", { class: "form-grid topic-fields" }, settings.map((s) => {
          const unset = s.show({ ...topic, [s.name]: undefined });
          const fixed = s.name === "partitions" && Boolean(topic.ordering);
          return field(s.label, h("input", { name: s.name, value: s.typed(topic), placeholder: String(unset), readonly: fixed, ...VERBATIM }),
            fixed ? "Fixed, because the topic is ordered." : s.hint);
        })))),
    ],
    submit: async (form) => {
      const changed = GROUPS.flatMap(([, settings]) => settings).filter((s) => text(form, s.name).trim() !== s.typed(topic));
      if (changed.length === 0) return true;
      const change = Object.fromEntries(changed.map((s) => [s.name, s.parse(text(form, s.name).trim())]));
      const lowered = DISCARDING.filter((name) => change[name] && Number(change[name]) < (topic[name] || Infinity)).map((name) => Number(change[name]));
      if (lowered.length > 0 && !(await confirmDiscard(topic.name, Math.min(...lowered)))) throw new Error("Nothing was saved.");
      await patch(url`/v1/topics/${topic.name}`, change);
      toast(`Saved the settings of ${topic.name}.`);
      return true;
    },
  });
}
