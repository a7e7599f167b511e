// The table of a topic's partitions, with their leaders and replicas.

import { h } from "../../lib/dom.js";
import { formatBytes, formatCount, formatDuration } from "../../lib/format.js";
import { badge, card, pager, table } from "../../lib/ui.js";

/** @typedef {import("./types.js").Partition} Partition */

export const PARTITIONS_PER_PAGE = 50;

/** @param {Partition} p */
export const isAvailable = (p) => p.status === "ok" || p.status === "under_replicated";

/** @param {Partition} p */
function status(p) {
  if (p.status === "under_replicated") return badge("Under-replicated", "warn");
  if (p.status === "waiting_for_leader") return badge("Waiting for a leader", "danger");
  if (p.status === "owner_unavailable") return badge("Leader unavailable", "danger");
  return p.messages ? badge("OK", "ok") : badge("Not counted yet", "warn");
}

/** @param {Partition} p */
function replicas(p) {
  return h("span", { class: "topic-replicas" }, (p.replicas ?? [p.owner_node]).filter(Boolean).map((node) => {
    const behind = p.behind_bytes && Object.hasOwn(p.behind_bytes, node) ? p.behind_bytes[node] : undefined;
    if (p.stuck?.includes(node)) return badge(`${node}: stuck`, "danger");
    if (behind !== undefined) return badge(`${node}: ${formatBytes(behind)} behind`, "warn");
    return p.replicas && !p.in_sync?.includes(node) ? badge(`${node}: out of sync`, "warn") : badge(node, "neutral");
  }));
}

/** @param {Partition} p */
function offsets(p) {
  if (!isAvailable(p)) return "?";
  return p.high_watermark > p.oldest_offset ? `${p.oldest_offset} to ${BigInt(p.high_watermark) - 1n}` : "none";
}

/**
 * @param {string} label
 * @param {"ready" | "leased" | "delayed"} state
 */
const count = (label, state) => ({ label, numeric: true, cell: (/** @type {Partition} */ p) => (p.messages ? formatCount(p.messages[state]) : "?") });

/** @param {Partition} p */
function oldest({ messages }) {
  if (!messages) return "?";
  return messages.ready > 0 ? formatDuration(messages.oldest_ready_age_ms) : "–";
}

/**
 * @param {Partition[]} partitions
 * @param {number} offset
 * @param {(offset: number) => void} onChange
 */
export function partitionsCard(partitions, offset, onChange) {
  return card({ flush: true },
    table({
      label: "Partitions",
      rows: partitions.slice(offset, offset + PARTITIONS_PER_PAGE),
      key: (p) => String(p.index),
      columns: [
        { label: "Partition", cell: (p) => h("span", {}, h("span", { class: "topic-phone-only" }, "Partition "), p.index) },
        { label: "Status", cell: status },
        { label: "Leader", cell: (p) => p.owner_node || "none" },
        { label: "Replicas", cell: replicas },
        count("Ready", "ready"),
        count("Leased", "leased"),
        count("Delayed", "delayed"),
        { label: "Oldest", numeric: true, cell: oldest },
        { label: "Offsets", numeric: true, cell: offsets },
        { label: "Size", numeric: true, cell: (p) => (isAvailable(p) ? formatBytes(p.size_bytes) : "?") },
      ],
    }),
    pager({ offset, limit: PARTITIONS_PER_PAGE, total: partitions.length, onChange }));
}
