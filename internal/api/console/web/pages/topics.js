// The list of topics. The server searches, sorts and pages it, so its cost here does not grow with the number of topics.

import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { formatCount, formatDuration, plural } from '../lib/format.js';
import { watch } from '../lib/poll.js';
import { href } from '../lib/router.js';
import { canAny, isAdmin } from '../lib/session.js';
import { figure, missingNotice, rateCell } from '../lib/topic-stats.js';
import { badge, button, card, command, emptyState, pageHeader, pager, table, topicLink } from '../lib/ui.js';
import { createTopic } from './topics/create.js';

/** @typedef {import('../lib/topic-stats.js').TopicRow} TopicRow */
/** @typedef {import('../lib/topic-stats.js').Stats} Stats */

export const styles = ['css/lists.css'];

const PAGE_SIZE = 50;
/** No topic has a longer name. */
const SEARCH_MAX = 200;
const FILTERS = [['', 'All'], ['waiting', 'Waiting'], ['dead', 'With dead letters']];

/** @param {TopicRow} row */
function nameCell(row) {
  return h('span', { class: 'topic-name' }, topicLink(row.name),
    row.paused && badge('Paused', 'warn'),
    row.blocked_by && h('span', { title: `At its limit ${row.blocked_by}` }, badge('Blocked', 'danger')),
    row.is_dead_letter_topic && badge('Dead letters', 'neutral'),
    row.parent && h('span', { title: `Child of ${row.parent}` }, badge(row.remote ? 'Remote child' : 'Child', 'neutral')));
}

/** @param {TopicRow} row */
function deadCell(row) {
  if (row.dead === undefined) return h('span', { class: 'muted', title: 'You may not read its dead-letter topic' }, 'hidden');
  if (!row.dead_letter_topic) return h('span', { class: 'muted', title: 'It has no dead-letter topic' }, '–');
  if (row.dead === 0) return figure(row, 0, formatCount);
  return h('a', {
    class: 'text-danger dead-count',
    href: href(`/dead-letters/${encodeURIComponent(row.dead_letter_topic)}`),
    'aria-label': `${plural(row.dead, 'dead letter')} of ${row.name}`,
  }, figure(row, row.dead, formatCount));
}

/** @type {{label: string, sort: string, numeric?: boolean, cell: (row: TopicRow) => Node}[]} */
const COLUMNS = [
  { label: 'Topic', sort: 'name', cell: nameCell },
  { label: 'Ready', sort: 'ready', numeric: true, cell: (r) => figure(r, r.ready, formatCount) },
  { label: 'Leased', sort: 'leased', numeric: true, cell: (r) => figure(r, r.leased, formatCount) },
  { label: 'Delayed', sort: 'delayed', numeric: true, cell: (r) => figure(r, r.delayed, formatCount) },
  { label: 'Dead', sort: 'dead', numeric: true, cell: deadCell },
  { label: 'Oldest', sort: 'oldest', numeric: true, cell: (r) => (r.ready > 0 ? figure(r, r.oldest_ready_age_ms, formatDuration) : h('span', { class: 'muted' }, '–')) },
  { label: 'Produced', sort: 'produced', numeric: true, cell: (r) => rateCell(r, 'produced', 'blue') },
  { label: 'Acked', sort: 'acked', numeric: true, cell: (r) => rateCell(r, 'acked', 'green') },
];

function noTopics() {
  if (!canAny('create')) return emptyState('No topics to show', h('p', {}, 'You see only the topics that you own or have a grant on. An admin can give you one.'));
  return emptyState(isAdmin() ? 'No topics yet' : 'No topics to show',
    h('p', {}, 'Create one here, or send your first message from a terminal:'),
    command('narad topic create orders'), command(`narad produce orders '{"id":1}'`));
}

/** @param {import('../lib/router.js').Page} page */
export function mount(page) {
  const { query } = page;
  const state = {
    search: (query.get('q') ?? '').slice(0, SEARCH_MAX),
    filter: FILTERS.find(([key]) => key === query.get('filter'))?.[0] ?? '',
    sort: COLUMNS.find((c) => c.sort === query.get('sort'))?.sort ?? 'name',
    reversed: query.get('reversed') === '1',
    offset: Math.max(0, (Number(/^\d{1,6}$/.exec(query.get('page') ?? '')) - 1) * PAGE_SIZE),
  };
  // Names sort from A, and figures from the largest.
  const descending = () => (state.sort !== 'name') !== state.reversed;

  /** @param {Partial<typeof state>} changes */
  function change(changes) {
    Object.assign(state, { offset: 0 }, changes);
    page.setQuery({
      q: state.search,
      filter: state.filter,
      sort: state.sort === 'name' ? '' : state.sort,
      reversed: state.reversed ? '1' : '',
      page: state.offset > 0 ? String(state.offset / PAGE_SIZE + 1) : '',
    });
    live.redraw();
    void live.refresh();
  }

  /** @param {AbortSignal} signal @returns {Promise<Stats>} */
  async function load(signal) {
    const { search, filter, sort, offset } = state;
    /** @type {Stats} */
    const stats = await get('/v1/stats', {
      signal,
      query: { search: search.trim(), sort, order: descending() ? 'desc' : 'asc', limit: PAGE_SIZE, offset, ...(filter ? { filter } : {}) },
    });
    if (offset === 0 || offset < stats.matched || offset !== state.offset) return stats;
    // The page is past the end, because topics were deleted or left the filter.
    state.offset = Math.max(0, Math.ceil(stats.matched / PAGE_SIZE) - 1) * PAGE_SIZE;
    return load(signal);
  }

  /** @param {Stats} stats */
  function toolbar({ matched, totals }) {
    return h('div', { class: 'toolbar topics-toolbar', key: 'toolbar' },
      h('input', {
        type: 'search', value: state.search, placeholder: 'Search topics', 'aria-label': 'Search topics', maxlength: SEARCH_MAX,
        autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false',
        oninput: (/** @type {Event} */ event) => change({ search: /** @type {HTMLInputElement} */ (event.currentTarget).value }),
      }),
      h('div', { class: 'segmented', role: 'group', 'aria-label': 'Filter' }, FILTERS.map(([filter, label]) =>
        h('button', { type: 'button', 'aria-pressed': String(state.filter === filter), onclick: () => change({ filter }) }, label))),
      h('span', { class: 'muted small', role: 'status' },
        matched === totals.topics ? plural(matched, 'topic') : `${formatCount(matched)} of ${plural(totals.topics, 'topic')}`));
  }

  /** @param {Stats} stats */
  function view(stats) {
    if (stats.totals.topics === 0) return [missingNotice(stats), card({}, noTopics())];
    return [
      missingNotice(stats),
      toolbar(stats),
      h('div', { key: 'list', class: 'topics-list' }, card({ flush: true },
        table({
          label: 'Topics', columns: COLUMNS, rows: stats.topics, key: (row) => row.name, empty: 'No topic matches.',
          sort: { key: state.sort, descending: descending() },
          onSort: (sort) => change({ sort, reversed: sort === state.sort && !state.reversed }),
        }),
        pager({ offset: state.offset, limit: PAGE_SIZE, total: stats.matched, onChange: (offset) => change({ offset }) }))),
    ];
  }

  const live = watch(page, load, view, {
    header: () => pageHeader({ title: 'Topics', actions: canAny('create') ? button('Create topic', createTopic, { kind: 'primary', icon: 'plus' }) : null }),
  });
}
