// Groups a bounded sample of a topic's dead letters by failure reason.

import { get, url } from '../../lib/api.js';
import { failureReason } from '../../lib/message.js';

/**
 * @typedef {{reason: string, count: number, sources: string[], lastMs: number}} Group
 * @typedef {{groups: Group[], size: number, complete: boolean, missingPartitions: number[], takenAt: number, ready: number}} Sample
 */

/** The most requests for one sample. The server may return short pages. */
const PAGES_MAX = 4;
/** An unchanged count can hide changed messages, so no sample is used for longer than this. */
const SAMPLE_AGE_MAX_MS = 30_000;
/** A sample is used for at least this long per message in it, which bounds the cost of a topic that keeps changing. */
const REST_PER_MESSAGE_MS = 5;

/**
 * Reads up to max ready messages without their payloads.
 * @param {string} topic
 * @param {number} ready the topic's count of ready messages
 * @param {number} max at most 1000
 * @param {AbortSignal} signal
 * @returns {Promise<Sample>}
 */
export async function takeSample(topic, ready, max, signal) {
  /** @type {Map<string, Group>} */
  const groups = new Map();
  /** @type {Set<number>} */
  const missing = new Set();
  let size = 0;
  let after = '';
  for (let pages = 0; pages < PAGES_MAX && size < max; pages++) {
    const page = await get(url`/v1/topics/${topic}/messages`, { signal, query: { limit: max - size, preview_bytes: 0, ...(after ? { after } : {}) } });
    for (const message of page.messages) {
      const reason = failureReason(message);
      /** @type {Group} */
      const group = groups.get(reason) ?? { reason, count: 0, sources: [], lastMs: 0 };
      groups.set(reason, group);
      group.count++;
      group.lastMs = Math.max(group.lastMs, message.timestamp * 1000);
      const source = message.headers?.['narad-source-topic'];
      if (source && !group.sources.includes(source)) group.sources.push(source);
    }
    for (const partition of page.missing_partitions ?? []) missing.add(partition);
    size += page.messages.length;
    after = page.next;
    if (!after) break;
  }
  return {
    groups: [...groups.values()].sort((a, b) => b.count - a.count || a.reason.localeCompare(b.reason)),
    size,
    complete: !after || size >= ready,
    missingPartitions: [...missing],
    takenAt: performance.now(),
    ready,
  };
}

/**
 * Reports whether a sample should be taken again.
 * @param {Sample} sample
 * @param {number} ready the topic's current count of ready messages
 */
export function isStale(sample, ready) {
  const age = performance.now() - sample.takenAt;
  const changed = ready !== sample.ready || sample.missingPartitions.length > 0 || (sample.complete && sample.size !== ready);
  return age > SAMPLE_AGE_MAX_MS || (changed && (ready === 0 || age > sample.size * REST_PER_MESSAGE_MS));
}

/** @param {string} reason */
export const reasonText = (reason) => reason || 'No reason given';
