// The page of one topic.

import { ApiError, get, isAbort, url } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { formatBytes, plural } from "../lib/format.js";
import { watch } from "../lib/poll.js";
import { href, navigate, topicHref } from "../lib/router.js";
import { can, canManage } from "../lib/session.js";
import { badge, button, card, emptyState, errorNotice, loading, pageHeader, tabs } from "../lib/ui.js";
import { pause, purge, remove, resume, seek } from "./topic/actions.js";
import { childrenCard, loadChildren } from "./topic/children.js";
import { messagesTab } from "./topic/messages.js";
import { partitionsCard } from "./topic/partitions.js";
import { schemaCard } from "./topic/schema.js";
import { sendDialog } from "./topic/send.js";
import { settingsDialog, settingsView } from "./topic/settings.js";
import { charts, figures, problems } from "./topic/summary.js";

export const styles = ["css/topic.css"];

/**
 * @typedef {import("./topic/types.js").Topic} Topic
 * @typedef {import("./topic/types.js").Stats} Stats
 * @typedef {import("./topic/types.js").Child} Child
 */

/**
 * A part of the page that can fail without the rest.
 * @template T
 * @typedef {{value?: T, error?: unknown}} Part
 */

/** @typedef {{topic?: Topic, stats?: Part<Stats>, children?: Part<Child[]>}} Data Without topic, the topic does not exist. */

const TABS = ["Messages", "Partitions", "Children", "Settings", "Schema"];

/**
 * @template T
 * @param {Promise<T>} request
 * @returns {Promise<Part<T>>}
 */
async function part(request) {
  try {
    return { value: await request };
  } catch (error) {
    if (isAbort(error)) throw error;
    return { error };
  }
}

/** @param {Topic} topic */
function subtitle(topic) {
  if (topic.remote) return `Sends the messages of ${topic.parent} to ${topic.remote.topic} on the remote ${topic.remote.name}`;
  const bytes = topic.partition_stats.reduce((sum, p) => sum + p.size_bytes, 0);
  return `${plural(topic.partitions, "partition")} · ${plural(topic.replicas ?? 1, "replica")}${topic.partial ? "" : ` · ${formatBytes(bytes)} stored`}`;
}

/** @param {import("../lib/router.js").Page} page */
export function mount(page) {
  const { name } = page.params;
  const asked = page.query.get("tab") || page.params.tab;
  let tab = TABS.find((label) => label.toLowerCase() === asked) ?? "Messages";
  let partitionOffset = 0;
  let deleting = false;
  /** @type {Data} */
  let last = {};
  const messages = messagesTab(page);
  const drawCharts = charts();

  /**
   * @param {AbortSignal} signal
   * @returns {Promise<Data>}
   */
  async function read(signal) {
    const topic = /** @type {Topic} */ (await get(url`/v1/topics/${name}`, { signal }));
    if (deleting) return last;
    if (topic.remote) return { topic, children: await part(loadChildren(topic, signal)) };
    // A peek waits for a failover, so the figures do not wait for the peek.
    if (tab === "Messages") void messages.refresh(topic);
    const [stats, children] = await Promise.all([
      part(/** @type {Promise<Stats>} */ (get(url`/v1/topics/${name}/stats`, { signal }))),
      tab === "Children" ? part(loadChildren(topic, signal)) : undefined,
    ]);
    return { topic, stats, children };
  }

  /** @param {AbortSignal} signal */
  async function load(signal) {
    try {
      if (!deleting) last = await read(signal);
    } catch (err) {
      if (!(err instanceof ApiError && err.code === "topic_not_found")) throw err;
      last = {};
    }
    return last;
  }

  /** @param {Promise<unknown>} action Resolves to whether it changed something. */
  async function after(action) {
    if (await action) await live.refresh();
  }

  /** @param {Topic} topic */
  async function deleteTopic(topic) {
    if (await remove(topic, (now) => { deleting = now; })) navigate(href("/topics"));
  }

  /** @param {Topic} topic */
  function actions(topic) {
    const manage = canManage(topic);
    if (topic.remote) return [];
    return [
      can("produce", name) && !topic.fanout_delay_ms && button("Send a message", () => after(sendDialog(topic)), { kind: "primary", icon: "send" }),
      manage && button(topic.paused ? "Resume" : "Pause", () => after(topic.paused ? resume(topic) : pause(topic)), { icon: topic.paused ? "play" : "pause" }),
      manage && button("Seek", () => after(seek(topic))),
      manage && button("Purge", () => after(purge(topic))),
      manage && button("Delete", () => deleteTopic(topic), { icon: "trash" }),
    ];
  }

  function header() {
    const { topic, stats } = last;
    return pageHeader({
      title: name,
      crumbs: [{ label: "Topics", href: href("/topics") }],
      subtitle: topic && subtitle(topic),
      badges: topic && [
        topic.paused && badge("Paused", "warn"),
        Boolean(topic.ordering) && badge("Ordered", "info"),
        stats?.value?.is_dead_letter_topic && badge("Dead-letter topic", "neutral"),
        Boolean(topic.parent) && badge(`Child of ${topic.parent}`, "neutral"),
      ],
      actions: topic && actions(topic),
    });
  }

  /**
   * The tabs are links, but a plain click changes the tab in place, which keeps the focus and the scroll position.
   * @param {Topic} topic
   */
  function tabBar(topic) {
    /** @type {Record<string, number | undefined>} */
    const counts = { Partitions: topic.partitions, Children: topic.children?.length };
    const links = TABS.map((label) => ({ label, href: topicHref(name, label.toLowerCase()), current: label === tab, count: counts[label] }));
    /** @param {MouseEvent} event */
    const onclick = (event) => {
      const target = /** @type {Element} */ (event.target).closest("a")?.getAttribute("href");
      const link = links.find((candidate) => candidate.href === target);
      if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
      event.preventDefault();
      tab = link.label;
      page.setQuery({ tab: tab.toLowerCase() });
      live.redraw();
      void live.refresh();
    };
    return h("div", { key: "tabs", class: "topic-tabs", onclick }, tabs("Sections of the topic", links));
  }

  /**
   * @param {Topic} topic
   * @param {Data} data
   * @returns {import("../lib/dom.js").Child}
   */
  function panel(topic, { stats, children }) {
    if (tab === "Children" || topic.remote) {
      if (!children) return loading();
      return children.value ? childrenCard(topic, children.value) : errorNotice(children.error);
    }
    if (tab === "Schema") return schemaCard(topic, after);
    if (tab === "Settings") {
      return card({ title: "Settings", actions: canManage(topic) && button("Edit settings", () => after(settingsDialog(topic)), { small: true }) }, settingsView(topic));
    }
    if (tab === "Messages") return messages.view(topic, stats?.value, live.redraw);
    return partitionsCard(topic.partition_stats, partitionOffset, (offset) => {
      partitionOffset = offset;
      live.redraw();
    });
  }

  /**
   * @param {Data} data
   * @returns {import("../lib/dom.js").Child}
   */
  function view(data) {
    const { topic, stats } = data;
    if (!topic) return card({}, emptyState(`There is no topic ${name}`, h("p", {}, "It may have been deleted. ", h("a", { href: href("/topics") }, "See all topics"))));
    if (topic.remote) return panel(topic, data);
    return [
      problems(topic, stats?.value),
      figures(topic, stats?.value),
      stats?.value ? drawCharts(stats.value) : h("div", { key: "no-charts" }, errorNotice(stats?.error)),
      tabBar(topic),
      h("div", { key: tab, class: "topic-panel" }, panel(topic, data)),
    ];
  }

  const live = watch(page, load, view, { header });
}
