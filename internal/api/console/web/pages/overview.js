// The first page: whether all is well, the rates, and the topics that most need a look.

import { get, isAbort } from "../lib/api.js";
import { timeChart } from "../lib/chart.js";
import { h, keep } from "../lib/dom.js";
import { formatCount, formatDuration, formatRate, plural } from "../lib/format.js";
import { poll, watch } from "../lib/poll.js";
import { href } from "../lib/router.js";
import { isAdmin } from "../lib/session.js";
import { figure, missingNotice } from "../lib/topic-stats.js";
import { badge, card, emptyState, pageHeader, stat, table, topicLink } from "../lib/ui.js";
import { clusterLoader } from "./cluster/load.js";
import { firstSteps } from "./overview/first-steps.js";
import { deadLettersHref, LONG_WAIT_MS, verdict } from "./overview/verdict.js";

/** @typedef {import("../lib/topic-stats.js").TopicRow} TopicRow */
/** @typedef {import("../lib/topic-stats.js").RateName} RateName */
/**
 * @typedef {object} Totals
 * @property {number} topics
 * @property {number} ready
 * @property {number} leased
 * @property {number} delayed
 * @property {number} dead
 * @property {number} oldest_ready_age_ms
 * @property {Record<RateName, number[]>} spark
 */
/** @typedef {Omit<import("../lib/topic-stats.js").Stats, "totals"> & {totals: Totals, time_ms: number, step_ms: number}} Stats */

export const styles = ["css/overview.css"];

const TOP_TOPICS = 5;
/** The cluster costs more to read than the figures. It is also read at once when a node goes missing or returns. */
const CLUSTER_POLL_MS = 6000;

/** @param {import("../lib/router.js").Page} page */
export function mount(page) {
  /** @type {import("./overview/verdict.js").ClusterState} */
  let cluster = {};
  let missingNodes = "[]";
  const chart = timeChart({
    title: "Messages per second",
    format: formatRate,
    series: [
      { label: "Produced", tone: "blue" },
      { label: "Delivered", tone: "amber" },
      { label: "Acked", tone: "green" },
    ],
  });

  /** @param {AbortSignal} signal */
  async function load(signal) {
    /** @type {(sort: string, filter: string) => Promise<Stats>} */
    const top = (sort, filter) => get("/v1/stats", { signal, query: { sort, filter, limit: TOP_TOPICS } });
    const [waiting, dead] = await Promise.all([top("oldest", "waiting"), top("dead", "dead")]);
    const { produced, delivered, acked } = waiting.totals.spark;
    const times = produced.map((_, i) => waiting.time_ms - (produced.length - 1 - i) * waiting.step_ms);
    chart.update(times, [produced, delivered, acked]);
    const missing = JSON.stringify(waiting.missing);
    if (missing !== missingNodes) void clusterPoller?.refresh();
    missingNodes = missing;
    return { waiting, dead };
  }

  /**
   * @param {{waiting: Stats, dead: Stats}} figures
   * @returns {import("../lib/dom.js").Child}
   */
  function view({ waiting, dead }) {
    // Nothing can be said about the present from old figures.
    const summary = !live.stale && h("div", { class: "stack verdict", key: "verdict" }, verdict(waiting, dead, cluster), missingNotice(waiting));
    if (waiting.totals.topics === 0) return [isAdmin() && summary, firstSteps()];
    const complete = !waiting.partial && waiting.missing.length === 0;
    return [
      summary,
      totals(waiting.totals, complete),
      card({}, keep(chart.el)),
      h("div", { class: "grid top-topics" }, waitingCard(waiting, complete), deadCard(dead, complete)),
    ];
  }

  const loadCluster = clusterLoader();
  /** @param {AbortSignal} signal */
  async function checkCluster(signal) {
    try {
      cluster = { value: await loadCluster(signal) };
    } catch (error) {
      if (isAbort(error)) return;
      cluster = { error };
    }
    live.redraw();
  }

  const live = watch(page, load, view, { header: () => pageHeader({ title: "Overview" }) });
  const clusterPoller = isAdmin() ? poll(page.signal, checkCluster, { intervalMs: CLUSTER_POLL_MS }) : null;
}

/**
 * @param {Totals} totals
 * @param {boolean} complete Otherwise, the figures are lower bounds.
 */
function totals({ topics, ready, leased, delayed, dead, oldest_ready_age_ms: oldest }, complete) {
  const bound = complete ? "" : "≥ ";
  const count = (/** @type {number} */ value) => bound + formatCount(value);
  return h(
    "div",
    { class: "stats" },
    stat({ label: "Topics", value: formatCount(topics), hint: isAdmin() ? "in this cluster" : "that you may see" }),
    stat({ label: "Ready", value: count(ready), hint: "waiting for a consumer" }),
    stat({ label: "Leased", value: count(leased), hint: "held by consumers" }),
    stat({ label: "Delayed", value: count(delayed), hint: "scheduled or retrying" }),
    stat({ label: "Dead letters", value: count(dead), hint: "waiting for a redrive", tone: dead > 0 ? "danger" : undefined }),
    stat({
      label: "Oldest ready",
      value: ready > 0 ? bound + formatDuration(oldest) : "–",
      hint: "time in the queue",
      tone: oldest >= LONG_WAIT_MS ? "warn" : undefined,
    }),
  );
}

function noneFound() {
  return emptyState("None found so far", "Some partitions could not be counted.");
}

/**
 * @param {Stats} stats
 * @param {boolean} complete
 */
function waitingCard({ topics, matched }, complete) {
  const all = h("a", { href: href("/topics", { filter: "waiting", sort: "oldest" }) }, `See all ${plural(matched, "topic")}`);
  /** @param {TopicRow} row */
  const name = (row) => h("span", { class: "row" }, topicLink(row.name), row.paused && badge("Paused", "warn"), row.blocked_by && badge("Blocked", "danger"));
  return card(
    { title: "Oldest waiting messages", flush: true, actions: matched > topics.length && all },
    table({
      label: "Topics with the oldest waiting messages",
      rows: topics,
      key: (row) => row.name,
      columns: [
        { label: "Topic", cell: name },
        { label: "Oldest", numeric: true, cell: (row) => figure(row, row.oldest_ready_age_ms, formatDuration) },
        { label: "Ready", numeric: true, cell: (row) => figure(row, row.ready, formatCount) },
        { label: "Acked", numeric: true, cell: (row) => figure(row, row.rates.acked, formatRate) },
      ],
      empty: complete ? emptyState("No message is waiting", "Consumers have taken every ready message.") : noneFound(),
    }),
  );
}

/**
 * @param {Stats} stats
 * @param {boolean} complete
 */
function deadCard({ topics, matched }, complete) {
  const all = h("a", { href: href("/topics", { filter: "dead", sort: "dead" }) }, `See all ${plural(matched, "topic")}`);
  /** @param {TopicRow} row */
  const review = (row) => h("a", { class: "topic-link", href: deadLettersHref(row), "aria-label": `Review the dead letters of ${row.name}` }, "Review");
  return card(
    { title: "Dead letters", flush: true, actions: matched > topics.length && all },
    table({
      label: "Topics with dead letters",
      rows: topics,
      key: (row) => row.name,
      columns: [
        { label: "Topic", cell: (row) => topicLink(row.name) },
        { label: "Dead letters", numeric: true, cell: (row) => figure(row, row.dead ?? 0, formatCount) },
        { label: "Actions", hideLabel: true, cell: review },
      ],
      empty: complete ? emptyState("No dead letters", "Messages that fail too often appear here.") : noneFound(),
    }),
  );
}
