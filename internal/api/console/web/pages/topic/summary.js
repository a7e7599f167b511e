// The top of a topic's page: what is wrong, the current figures and the charts.

import { timeChart } from "../../lib/chart.js";
import { h, keep } from "../../lib/dom.js";
import { formatCount, formatDuration, plural } from "../../lib/format.js";
import { card, notice, stat } from "../../lib/ui.js";
import { isAvailable } from "./partitions.js";

/**
 * @typedef {import("./types.js").Topic} Topic
 * @typedef {import("./types.js").Stats} Stats
 */

/** A notice names at most this many partitions. */
export const NAMED_MAX = 8;

/** @param {import("./types.js").Partition[]} partitions */
function named(partitions) {
  const more = partitions.length > NAMED_MAX ? ` and ${partitions.length - NAMED_MAX} more` : "";
  return `${partitions.length > 1 ? "Partitions" : "Partition"} ${partitions.slice(0, NAMED_MAX).map((p) => p.index).join(", ")}${more}`;
}

/**
 * @param {Topic} topic
 * @param {Stats | undefined} stats
 */
export function problems(topic, stats) {
  const down = topic.partition_stats.filter((p) => !isAvailable(p));
  const thin = topic.partition_stats.filter((p) => p.status === "under_replicated");
  const leaders = [...new Set(down.map((p) => p.owner_node).filter(Boolean))];
  const silent = stats?.missing.filter(({ node }) => !leaders.includes(node)) ?? [];
  const blocked = topic.messages.blocked_by;
  return [
    down.length > 0 && notice("danger", `${named(down)} ${down.length > 1 ? "are" : "is"} unavailable`,
      `${leaders.length > 0 ? `No response from ${leaders.join(", ")}.` : "There is no leader."} The messages there are not delivered, and are missing from this page.`),
    down.length === 0 && topic.partial && notice("warn", "Some partitions are not counted yet", "The figures are lower bounds."),
    thin.length > 0 && notice("warn", `${named(thin)} ${thin.length > 1 ? "are" : "is"} under-replicated`, `Fewer than ${topic.replicas ?? 1} replicas are in sync.`),
    silent.length > 0 && notice("warn", "The charts may be incomplete",
      silent.map(({ node, reason }) => `${node} ${reason === "no_rates" ? "runs an older release, which keeps no history" : "does not respond"}.`).join(" ")),
    topic.paused && notice("warn", "Delivery is paused", "Consumers get no messages until the topic is resumed. Producers can still send."),
    blocked === "max_in_flight_per_partition" && notice("warn", "Ready messages wait for leases to end",
      `A partition has reached its limit of ${plural(Number(topic.max_in_flight_per_partition), "leased message")}. Ack sooner, or raise Max in flight in the settings.`),
    blocked === "max_acked_ahead_per_partition" && notice("warn", "Ready messages wait for older ones to be acked",
      "A partition has reached its limit of gaps between acked messages. Look for messages that always fail, or raise Max acked ahead in the settings."),
  ];
}

/**
 * Returns the number of messages in a state as text, which says so if it is only a lower bound.
 * @param {Topic} topic
 * @param {"ready" | "leased" | "delayed"} state
 */
export function depth(topic, state) {
  const count = topic.messages[state];
  if (!topic.partial) return formatCount(count);
  return count > 0 ? `≥ ${formatCount(count)}` : "?";
}

/**
 * @param {Topic} topic
 * @param {Stats | undefined} stats
 */
export function deadCount(topic, stats) {
  if (!topic.dead_letter_topic) return "–";
  if (stats?.dead === undefined) return "?";
  if (!stats.missing.some(({ reason }) => reason !== "no_rates")) return formatCount(stats.dead);
  return stats.dead > 0 ? `≥ ${formatCount(stats.dead)}` : "?";
}

/**
 * @param {Topic} topic
 * @param {Stats | undefined} stats
 */
export function figures(topic, stats) {
  const { ready, pending, oldest_ready_age_ms: age } = topic.messages;
  const deadHint = stats && stats.dead === undefined ? `no grant on ${topic.dead_letter_topic}` : `in ${topic.dead_letter_topic}`;
  const none = topic.partial ? "?" : "–";
  return h("div", { class: "stats", key: "figures" },
    stat({ label: "Ready", value: depth(topic, "ready"), hint: pending ? `and ${formatCount(pending)} being stored` : "awaiting a consumer" }),
    stat({ label: "Leased", value: depth(topic, "leased"), hint: "held by consumers" }),
    stat({ label: "Delayed", value: depth(topic, "delayed"), hint: "scheduled or retrying" }),
    stat({ label: "Dead", value: deadCount(topic, stats), tone: stats?.dead ? "danger" : undefined, hint: topic.dead_letter_topic ? deadHint : "no dead-letter topic" }),
    stat({ label: "Oldest ready", value: ready > 0 ? formatDuration(age) : none, hint: ready > 0 || topic.partial ? "time in the queue" : "nothing is waiting" }));
}

/** Returns the function that draws the charts of depth and rates. The charts keep their state between calls. */
export function charts() {
  const depths = timeChart({ title: "Depth", unit: "", series: [{ label: "Ready", tone: "blue" }, { label: "Leased", tone: "green" }, { label: "Delayed", tone: "amber" }] });
  const rates = timeChart({ title: "Rates", unit: "/s", series: [{ label: "Produced", tone: "blue" }, { label: "Delivered", tone: "amber" }, { label: "Acked", tone: "green" }] });
  const element = h("div", { class: "grid" }, card({}, depths.el), card({}, rates.el));
  return (/** @type {Stats} */ { history, step_ms: step }) => {
    const times = history.ready.map((_, i) => history.start_ms + i * step);
    depths.update(times, [history.ready, history.leased, history.delayed]);
    rates.update(times, [history.produced, history.delivered, history.acked]);
    return keep(element);
  };
}
