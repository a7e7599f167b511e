// Says in words whether all is well.

import { describeError } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { formatDuration, plural } from "../../lib/format.js";
import { findProblems, problemList } from "../../lib/health.js";
import { href } from "../../lib/router.js";
import { isAdmin } from "../../lib/session.js";
import { notice, topicLink } from "../../lib/ui.js";

/** @typedef {import("../overview.js").Stats} Stats */
/** @typedef {import("../../lib/topic-stats.js").TopicRow} TopicRow */
/** @typedef {{value?: import("../cluster/load.js").Cluster, error?: unknown}} ClusterState Empty until it is first read. */

/** A ready message that has waited this long needs attention. */
export const LONG_WAIT_MS = 5 * 60_000;
/** The most problems of the cluster on this page. The Cluster page has the others. */
const MAX_PROBLEMS = 3;

/** @param {TopicRow} row */
export function deadLettersHref(row) {
  return href(`/dead-letters/${encodeURIComponent(row.dead_letter_topic ?? row.name)}`);
}

/**
 * @param {Stats} waiting The topics with the oldest ready messages.
 * @param {Stats} dead The topics with the most dead letters.
 * @param {ClusterState} cluster Stays empty for a user who is not an admin.
 */
export function verdict(waiting, dead, cluster) {
  const findings = [...waiting.topics.map(whyWaiting), deadLetters(dead)].filter(Boolean);
  const notices = [
    ...clusterNotices(cluster),
    findings.length > 0 && notice("warn", "Some messages need attention", h("ul", { class: "findings" }, findings.map((text) => h("li", null, text)))),
  ].filter(Boolean);
  // With incomplete figures, the notice that says so is the verdict.
  if (notices.length > 0 || waiting.partial || waiting.missing.length > 0) return notices;

  const messages = `No message has waited longer than ${formatDuration(LONG_WAIT_MS)}, and there are no dead letters.`;
  if (!isAdmin()) return notice("ok", "All is well with your topics", messages);
  if (!cluster.value) return notice("neutral", "Checking the cluster…", messages);
  const { length } = cluster.value.members.members;
  const nodes = length === 1 ? "The node is up." : `All ${length} nodes are up.`;
  return notice("ok", "All is well", waiting.totals.topics === 0 ? nodes : `${nodes} ${messages}`);
}

/** @param {ClusterState} cluster */
function clusterNotices({ value, error }) {
  const problems = value ? findProblems(value) : [];
  const failure = error ?? Object.values(value?.errors ?? {})[0];
  const more = problems.length - MAX_PROBLEMS;
  return [
    problems.length > 0 && problemList(problems.slice(0, MAX_PROBLEMS)),
    more > 0 && h("p", null, h("a", { href: href("/cluster") }, `See ${plural(more, "more problem")} on the Cluster page`)),
    failure !== undefined && notice("warn", "The cluster could not be checked", describeError(failure)),
  ];
}

/**
 * Says why a topic's ready messages are not being processed, or returns null if nothing holds them up.
 * @param {TopicRow} row
 */
function whyWaiting(row) {
  const topic = topicLink(row.name);
  const ready = plural(row.ready, "ready message");
  if (row.paused) return [topic, ` is paused, with ${ready}.`];
  if (row.oldest_ready_age_ms < LONG_WAIT_MS) return null;
  const backlog = `has ${ready}, and the oldest has waited ${formatDuration(row.oldest_ready_age_ms)}`;
  if (row.blocked_by) return [topic, ` ${backlog}. The topic is at its limit `, h("code", null, row.blocked_by), "."];
  return [topic, ` ${backlog}. ${row.rates.delivered > 0 ? "Its consumers are behind." : "No consumer is taking them."}`];
}

/** @param {Stats} stats */
function deadLetters({ totals, topics, matched }) {
  if (totals.dead === 0) return null;
  const only = matched === 1 ? topics[0] : null;
  return [
    only ? [topicLink(only.name), " has "] : matched > 1 ? `${plural(matched, "topic")} have ` : "Your topics have ",
    `${plural(totals.dead, "dead letter")}. `,
    h("a", { href: only ? deadLettersHref(only) : href("/dead-letters") }, "See what failed"),
    ".",
  ];
}
