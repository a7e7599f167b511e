// The graph of a parent and its children, with each child's lag on its edge.

import { get, url } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { formatCount, formatDuration } from "../../lib/format.js";
import { canManage, hasGrant } from "../../lib/session.js";
import { card, command, emptyState, topicLink } from "../../lib/ui.js";

/**
 * @typedef {import("./types.js").Topic} Topic
 * @typedef {import("./types.js").Child} Child
 */

/**
 * Returns the children of the topic, or of its parent. The result is empty if the user has no grant on the parent.
 * @param {Topic} topic
 * @param {AbortSignal} signal
 * @returns {Promise<Child[]>}
 */
export async function loadChildren(topic, signal) {
  if (topic.parent ? !hasGrant(topic.parent) : !topic.children?.length) return [];
  return /** @type {{children: Child[]}} */ (await get(url`/v1/topics/${topic.parent || topic.name}/children`, { signal })).children;
}

/**
 * Returns the label of a child's edge and its tone. A delay child lags by design.
 * @param {Child} child
 * @returns {[string, string]}
 */
function lag(child) {
  const count = formatCount(child.lag_messages);
  const tone = child.needs_attention ? "danger" : "warn";
  if (!child.lag_complete) return [child.lag_messages > 0 ? `at least ${count} behind` : "lag unknown", tone];
  const healthy = !child.needs_attention && !child.paused && (child.state ?? "running") === "running";
  if (child.lag_messages === 0) return ["up to date", healthy ? "ok" : tone];
  return [`${count} behind`, healthy ? "info" : tone];
}

/** @param {Child} child */
function details(child) {
  return [
    child.remote && `to ${child.remote.topic} on the remote ${child.remote.name}`,
    child.delay_ms > 0 && `copied after ${formatDuration(child.delay_ms)}`,
    child.state !== "running" && child.state?.replaceAll("_", " "),
    child.lag_seconds && `oldest unsent message: ${formatDuration(child.lag_seconds * 1000)}`,
  ].filter(Boolean).join(" · ");
}

/**
 * @param {Topic} topic
 * @param {string} name
 * @param {string} detail
 * @param {string} [advice]
 */
function node(topic, name, detail, advice) {
  return h("div", { class: name === topic.name ? "graph-node current" : "graph-node" },
    name === topic.name || !hasGrant(name) ? h("strong", {}, name) : topicLink(name, "children"),
    detail ? h("small", {}, detail) : null,
    advice ? h("small", { class: "text-danger" }, advice) : null);
}

/**
 * @param {string} key
 * @param {[string, string]} label
 * @param {Node} target
 */
const edge = (key, [label, tone], target) => h("li", { key }, h("span", { class: "graph-edge" }, h("span", { class: `graph-lag ${tone}` }, label)), target);

/**
 * @param {Topic} topic
 * @param {Child[]} children
 */
export function childrenCard(topic, children) {
  if (!topic.parent && children.length === 0) {
    return card({}, emptyState("No children", h("p", {}, "A child is a topic that gets its own copy of every new message."),
      canManage(topic) ? command(`narad topic attach ${topic.name} CHILD`) : null));
  }
  const edges = children.map((child) => edge(child.name, lag(child), node(topic, child.name, details(child), child.advice)));
  return card({ title: "Fan-out", hint: "Each child gets a copy of every new message. Each arrow shows how many it still lacks." },
    h("div", { class: "graph" },
      h("div", { class: "graph-parent" }, node(topic, topic.parent || topic.name, "parent")),
      h("ul", { "aria-label": "Children" }, edges.length > 0 ? edges : edge(topic.name, ["lag not shown", "neutral"], node(topic, topic.name, "Its lag needs a grant on the parent.")))));
}
