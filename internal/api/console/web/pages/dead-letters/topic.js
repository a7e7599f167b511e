// One dead-letter topic: its redrives, its failure reasons and its messages.

import { get, url } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { formatAgo, formatCount, formatDuration, formatPercent, plural } from '../../lib/format.js';
import { messageList } from '../../lib/message-list.js';
import { failureReason } from '../../lib/message.js';
import { watch } from '../../lib/poll.js';
import { href, topicHref } from '../../lib/router.js';
import { can } from '../../lib/session.js';
import { missingNotice } from '../../lib/topic-stats.js';
import { button, card, emptyState, notice, pageHeader, pager, table, topicLink } from '../../lib/ui.js';
import { isActive, loadRedrives, mayRedrive, redriveCard, startRedrive } from './redrive.js';
import { isStale, reasonText, takeSample } from './sample.js';

/** @typedef {import('./sample.js').Sample} Sample */
/** @typedef {import('./sample.js').Group} Group */
/** @typedef {import('../../lib/topic-stats.js').TopicRow & {redriven?: boolean, missing: import('../../lib/topic-stats.js').Missing[]}} TopicStats */
/** @typedef {{stats: TopicStats, tasks: import('./redrive.js').Task[], sample: Sample | null}} Data */

/** The most messages that are grouped by reason. */
const SAMPLE_MAX = 1000;
const GROUPS_PER_PAGE = 10;
/** The most source topics that one group names. */
const SOURCES_MAX = 3;

/** @param {Group} group */
function sourcesCell({ sources }) {
  if (sources.length === 0) return h('span', { class: 'muted' }, '–');
  return h('span', { class: 'topic-name' }, sources.slice(0, SOURCES_MAX).map((s) => topicLink(s)),
    sources.length > SOURCES_MAX && h('span', { class: 'muted' }, `and ${sources.length - SOURCES_MAX} more`));
}

/** @param {TopicStats} stats @param {Sample} sample */
function sampleHint(stats, sample) {
  const others = stats.leased + stats.delayed;
  return [
    sample.complete ? '' : `From a sample: the first ${formatCount(sample.size)} of ${plural(sample.ready, 'dead letter')}. The others may have other reasons.`,
    others > 0 ? `Without the ${formatCount(others)} that are leased or delayed.` : '',
    sample.missingPartitions.length > 0 ? `Without ${plural(sample.missingPartitions.length, 'partition')} that did not respond.` : '',
  ].join(' ').trim() || 'Select a reason to see its messages.';
}

/** @param {TopicStats | undefined} stats */
function summary(stats) {
  if (!stats) return '';
  const count = `${stats.partial ? 'At least ' : ''}${plural(stats.ready + stats.leased + stats.delayed, 'dead letter')}`;
  return stats.ready > 0 ? `${count}. The oldest arrived ${formatDuration(stats.oldest_ready_age_ms)} ago.` : count;
}

/**
 * @param {import('../../lib/router.js').Page} page
 * @param {string} name
 */
export function mountTopic(page, name) {
  /** @type {Sample | null} */
  let sample = null;
  /** The selected reason, which is '' for the messages without one. @type {string | null} */
  let selected = null;
  let groupOffset = 0;
  let list = newList();

  function newList() {
    const reason = selected;
    if (reason === null) return messageList({ topic: name, signal: page.signal, empty: 'No dead letters.' });
    return messageList({ topic: name, signal: page.signal, filter: (m) => failureReason(m) === reason, empty: 'No dead letter has this reason.' });
  }

  /** @param {string | null} reason */
  function select(reason) {
    selected = reason;
    list = newList();
    live.redraw();
    void list.refresh();
  }

  /** @param {AbortSignal} signal @returns {Promise<Data>} */
  async function load(signal) {
    /** @type {TopicStats} */
    const stats = await get(url`/v1/topics/${name}/stats`, { signal });
    if (!can('read', name)) return { stats, tasks: [], sample: null };
    const tasks = stats.redriven ? await loadRedrives(name, signal) : [];
    [sample] = await Promise.all([sample && !isStale(sample, stats.ready) ? sample : takeSample(name, stats.ready, SAMPLE_MAX, signal), list.refresh()]);
    return { stats, tasks, sample };
  }

  /** @param {TopicStats} stats @param {Sample} shown */
  function reasonsCard(stats, shown) {
    if (groupOffset >= shown.groups.length) groupOffset = 0;
    /** @type {{label: string, numeric?: boolean, class?: string, cell: (group: Group) => Node | string}[]} */
    const columns = [
      {
        label: 'Reason',
        class: 'wide-cell',
        cell: (g) => h('span', {},
          h('button', { type: 'button', class: 'reason', 'aria-pressed': String(g.reason === selected), onclick: () => select(g.reason === selected ? null : g.reason) }, reasonText(g.reason)),
          g.reason === '' && h('span', { class: 'muted small reason-hint' }, ' The lease expired, or the nack had no reason.')),
      },
      { label: 'Died in', cell: sourcesCell },
      { label: shown.complete ? 'Messages' : 'In the sample', numeric: true, cell: (g) => formatCount(g.count) },
      {
        label: 'Share',
        class: 'share-cell',
        numeric: true,
        cell: (g) => h('span', { class: 'rate' }, formatPercent(g.count / shown.size), h('span', { class: 'share', vars: { '--share': String(g.count / shown.size) } })),
      },
      { label: 'Latest', numeric: true, cell: (g) => h('span', { class: 'nowrap' }, formatAgo(g.lastMs)) },
    ];
    return card({ flush: true, title: 'Failure reasons', hint: sampleHint(stats, shown) },
      table({ label: 'Failure reasons', columns, rows: shown.groups.slice(groupOffset, groupOffset + GROUPS_PER_PAGE), key: (g) => `reason:${g.reason}` }),
      pager({ offset: groupOffset, limit: GROUPS_PER_PAGE, total: shown.groups.length, onChange: (to) => { groupOffset = to; live.redraw(); } }));
  }

  /** @param {TopicStats} stats @param {Sample} shown */
  function noLetters(stats, shown) {
    if (stats.partial || shown.missingPartitions.length > 0) return emptyState('No dead letters in the partitions that responded');
    if (stats.leased + stats.delayed === 0) return emptyState('No dead letters', h('p', {}, 'Messages that fail for good appear here, grouped by their errors.'));
    return emptyState('Every dead letter is leased or delayed', h('p', {}, h('a', { href: topicHref(name) }, 'See them on the topic’s page')));
  }

  /** @param {Data} data @returns {import('../../lib/dom.js').Child} */
  function view({ stats, tasks, sample: shown }) {
    const notices = [
      missingNotice(stats),
      !stats.is_dead_letter_topic && notice('info', `No topic sends its dead letters to ${name}`, stats.dead_letter_topic
        ? h('p', {}, 'Its own are in ', h('a', { href: href(`/dead-letters/${encodeURIComponent(stats.dead_letter_topic)}`) }, stats.dead_letter_topic), '.')
        : null),
    ];
    if (!shown) return [notices, notice('info', 'You may not read these messages', h('p', {}, `That needs a read or consume grant on ${name}.`))];
    return [
      notices,
      tasks.length > 0 && h('div', { key: 'redrive' }, redriveCard(name, tasks, live.refresh)),
      shown.size === 0 ? card({}, noLetters(stats, shown)) : [
        h('div', { key: 'reasons' }, reasonsCard(stats, shown)),
        h('div', { key: 'messages' }, card({
          flush: true,
          title: 'Messages',
          hint: selected === null ? '' : h('span', { class: 'break' }, `Only those with: ${reasonText(selected)}`),
          actions: selected === null ? null : button('Show all', () => select(null), { small: true }),
        }, list.element)),
      ],
    ];
  }

  /** @returns {HTMLElement} */
  function header() {
    const latest = live.data;
    const count = latest ? latest.stats.ready + latest.stats.leased + latest.stats.delayed : 0;
    const idle = !latest?.tasks.some(isActive);
    return pageHeader({
      title: name,
      subtitle: summary(latest?.stats),
      crumbs: [{ label: 'Dead letters', href: href('/dead-letters') }],
      actions: [
        h('a', { class: 'btn', href: topicHref(name) }, 'Open topic'),
        mayRedrive(name) && button('Redrive', () => startRedrive(name, count).then(live.refresh), { kind: 'primary', icon: 'redo', disabled: count === 0 || !idle }),
      ],
    });
  }

  const live = watch(page, load, view, { header });
}
