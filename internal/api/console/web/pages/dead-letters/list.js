// The dead-letter topics, fullest first, each with its most common failure reason.

import { describeError, get, isAbort } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { formatCount, formatDuration, plural } from '../../lib/format.js';
import { watch } from '../../lib/poll.js';
import { href } from '../../lib/router.js';
import { can } from '../../lib/session.js';
import { figure, missingNotice, rateCell } from '../../lib/topic-stats.js';
import { card, command, emptyState, pageHeader, pager, table } from '../../lib/ui.js';
import { isStale, reasonText, takeSample } from './sample.js';

/** @typedef {import('../../lib/topic-stats.js').TopicRow} TopicRow */
/** @typedef {import('../../lib/topic-stats.js').Stats} Stats */

const PAGE_SIZE = 20;
/** The most messages that are read to find a topic's most common reason. */
const SAMPLE_MAX = 100;
/** The most topics that one refresh samples. */
const SAMPLES_PER_REFRESH = 5;

/** @param {import('../../lib/router.js').Page} page */
export function mountList(page) {
  let offset = 0;
  /** The samples of the rows that are shown. @type {Map<string, import('./sample.js').Sample>} */
  const samples = new Map();
  /** Why a row has no sample, and since when. @type {Map<string, {text: string, at: number}>} */
  const failures = new Map();

  /** @param {TopicRow[]} rows @param {AbortSignal} signal */
  async function sampleRows(rows, signal) {
    for (const cache of [samples, failures]) for (const name of cache.keys()) if (!rows.some((r) => r.name === name && r.ready > 0)) cache.delete(name);
    const triedAt = (/** @type {TopicRow} */ r) => failures.get(r.name)?.at ?? samples.get(r.name)?.takenAt ?? 0;
    const due = rows.filter((r) => {
      const sample = samples.get(r.name);
      return r.ready > 0 && can('read', r.name) && (!sample || isStale(sample, r.ready));
    });
    await Promise.all(due.sort((a, b) => triedAt(a) - triedAt(b)).slice(0, SAMPLES_PER_REFRESH).map(async ({ name, ready }) => {
      try {
        samples.set(name, await takeSample(name, ready, SAMPLE_MAX, signal));
        failures.delete(name);
      } catch (err) {
        if (isAbort(err)) throw err;
        failures.set(name, { text: describeError(err), at: performance.now() });
      }
    }));
  }

  /** @param {AbortSignal} signal @returns {Promise<Stats>} */
  async function load(signal) {
    /** @type {Stats} */
    const stats = await get('/v1/stats', { signal, query: { filter: 'dead_letter_topics', sort: 'ready', limit: PAGE_SIZE, offset } });
    if (offset > 0 && offset >= stats.matched) {
      offset = 0;
      return load(signal);
    }
    await sampleRows(stats.topics, signal);
    return stats;
  }

  /** @param {TopicRow} row */
  function reasonCell(row) {
    const muted = (/** @type {string} */ text) => h('span', { class: 'muted' }, text);
    if (row.ready === 0) return muted('–');
    if (!can('read', row.name)) return muted('You may not read its messages');
    const failure = failures.get(row.name);
    if (failure) return muted(failure.text);
    const sample = samples.get(row.name);
    if (!sample?.groups.length) return muted('Reading…');
    const [top] = sample.groups;
    return h('span', {}, h('span', { class: 'reason' }, reasonText(top.reason)), ' ',
      h('span', { class: 'muted small nowrap reason-count' }, `${top.count} of ${sample.complete ? '' : 'the first '}${sample.size}`));
  }

  /** @param {Stats} stats */
  function view(stats) {
    if (stats.matched === 0) {
      return [missingNotice(stats), card({}, emptyState('No dead-letter topics',
        h('p', {}, 'Limit the deliveries of a topic, and the messages that keep failing appear here with their errors:'),
        command('narad topic alter <topic> --max-deliveries 5')))];
    }
    /** @type {{label: string, numeric?: boolean, class?: string, cell: (row: TopicRow) => Node}[]} */
    const columns = [
      { label: 'Topic', cell: (r) => h('a', { class: 'topic-link', href: href(`/dead-letters/${encodeURIComponent(r.name)}`) }, r.name) },
      { label: 'Most common reason', class: 'wide-cell', cell: reasonCell },
      { label: 'Dead letters', numeric: true, cell: (r) => figure(r, r.ready + r.leased + r.delayed, formatCount) },
      { label: 'Oldest', numeric: true, cell: (r) => (r.ready > 0 ? figure(r, r.oldest_ready_age_ms, formatDuration) : h('span', { class: 'muted' }, '–')) },
      { label: 'Arriving', numeric: true, cell: (r) => rateCell(r, 'produced', 'red') },
    ];
    const hint = `They hold ${stats.partial ? 'at least ' : ''}${plural(stats.totals.dead, 'message')}. Open one to see the errors, and to redrive.`;
    return [missingNotice(stats), h('div', { key: 'list' }, card({ flush: true, title: 'Dead-letter topics', hint },
      table({ label: 'Dead-letter topics', columns, rows: stats.topics, key: (r) => r.name }),
      pager({ offset, limit: PAGE_SIZE, total: stats.matched, onChange: (to) => { offset = to; void live.refresh(); } })))];
  }

  const live = watch(page, load, view, { header: () => pageHeader({ title: 'Dead letters' }) });
}
