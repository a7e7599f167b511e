// The rows of GET /v1/stats, and the words for figures that are incomplete.

import { h } from './dom.js';
import { formatRate } from './format.js';
import { sparkline } from './chart.js';
import { notice } from './ui.js';

/**
 * @typedef {'produced' | 'delivered' | 'acked'} RateName
 * @typedef {{name: string, ready: number, leased: number, delayed: number, oldest_ready_age_ms: number, dead?: number,
 *   dead_letter_topic?: string, is_dead_letter_topic?: boolean, paused?: boolean, parent?: string, remote?: boolean,
 *   blocked_by?: string, partial?: boolean, rates: Record<RateName, number>, spark?: Record<RateName, number[]>}} TopicRow
 * @typedef {{node: string, reason: string}} Missing
 * @typedef {{totals: {topics: number, dead: number}, matched: number, topics: TopicRow[], partial: boolean, missing: Missing[]}} Stats
 */

/**
 * Says which nodes are missing from the figures, if any are.
 * @param {{partial?: boolean, missing: Missing[]}} stats
 */
export function missingNotice({ partial, missing }) {
  /** @type {Record<string, string | undefined>} */
  const reasons = { dead: 'is down', no_rates: 'runs an older release, which reports no rates' };
  if (missing.length > 0) {
    const causes = missing.map((m) => `${m.node} ${reasons[m.reason] ?? 'is not responding'}.`).join(' ');
    return notice('warn', 'Some figures are incomplete', h('p', {}, `${causes} A count with ≥ leaves out the partitions there.`));
  }
  return partial ? notice('info', 'Some partitions are not counted yet', h('p', {}, 'A count with ≥ leaves them out.')) : null;
}

/**
 * Shows a count, which is a lower bound if the row is partial. A true zero is muted, so that the others stand out.
 * @param {TopicRow} row
 * @param {number} value
 * @param {(value: number) => string} format
 */
export function figure(row, value, format) {
  if (row.partial) return h('span', { class: 'nowrap' }, `≥ ${format(value)}`);
  return h('span', { class: value === 0 ? 'nowrap muted' : 'nowrap' }, format(value));
}

/**
 * Shows a rate with the sparkline of its last two minutes.
 * @param {TopicRow} row
 * @param {RateName} name
 * @param {import('./chart.js').Tone} tone
 */
export function rateCell(row, name, tone) {
  return h('span', { class: 'rate' }, figure(row, row.rates[name], formatRate), sparkline(row.spark?.[name] ?? [0, 0], { tone }));
}
