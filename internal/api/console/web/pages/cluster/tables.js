// The tables of the Cluster page.

import { h } from '../../lib/dom.js';
import { formatAgo, formatBytes, formatCount, formatDuration } from '../../lib/format.js';
import { diskLevel, isDown, moveBlocker } from '../../lib/health.js';
import { badge, progress, table, topicLink } from '../../lib/ui.js';

/** @typedef {import('../../lib/health.js').Member} Member */
/** @typedef {import('../../lib/health.js').Move} Move */
/** @typedef {import('../../lib/health.js').Remote} Remote */
/** @typedef {import('../../lib/health.js').Link} Link */

/** @param {string} text */
const muted = (text) => h('span', { class: 'muted' }, text);

/** Turns a code such as auth_failed into words. @param {string} code */
const words = (code) => code.charAt(0).toUpperCase() + code.slice(1).replaceAll('_', ' ');

/** @param {Node} bar @param {string} caption */
const gauge = (bar, caption) => h('div', { class: 'gauge' }, bar, h('span', { class: 'muted small' }, caption));

/** @param {Member} m */
function memberStatus(m) {
  if (isDown(m)) return badge(m.status === 'dead' ? 'Down' : 'Not responding', 'danger');
  if (m.status !== 'alive') return badge('Unknown', 'warn');
  if (m.draining) return badge('Leaving', 'info');
  return m.status_error ? badge('No report', 'warn') : badge('Up', 'ok');
}

/** @param {Member} m */
function memberRole(m) {
  if (m.leader) return 'Raft leader';
  return m.voter ? 'Voter' : 'Non-voter';
}

/** @param {Member} m */
function diskCell(m) {
  const disk = m.node_status?.disk;
  if (!disk) return muted('Not reported');
  const tone = /** @type {const} */ ({ error: 'danger', warn: 'warn', none: 'info' })[diskLevel(disk) ?? 'none'];
  return gauge(progress(disk.total_bytes - disk.free_bytes, disk.total_bytes, `Disk used on ${m.id}`, tone),
    `${formatBytes(disk.free_bytes)} free of ${formatBytes(disk.total_bytes)}`);
}

/** @param {Member[]} rows */
export function membersTable(rows) {
  return table({
    label: 'Members',
    rows,
    key: (m) => m.id,
    columns: [
      { label: 'Member', cell: (m) => h('div', { class: 'break' }, h('strong', {}, m.id), h('div', { class: 'muted small member-address' }, m.zone ? `${m.addr} · ${m.zone}` : m.addr)) },
      { label: 'Status', cell: memberStatus },
      { label: 'Role', cell: memberRole },
      { label: 'Release', cell: (m) => (m.release ? h('span', { class: 'break' }, m.release) : muted('–')) },
      { label: 'Leads', numeric: true, cell: (m) => formatCount(m.owned_partitions) },
      { label: 'Follows', numeric: true, cell: (m) => formatCount(m.copies) },
      { label: 'Disk', class: 'gauge-cell', cell: diskCell },
    ],
  });
}

/** @param {Move} m */
function route(m) {
  if (!m.from) return `New replica on ${m.to}`;
  return m.to ? `${m.from} → ${m.to}` : `Removal from ${m.from}`;
}

/** @param {Move} m */
function moveProgress(m) {
  if (m.blocked) return h('span', { class: 'text-danger' }, `Blocked: ${moveBlocker(m)}`);
  const copied = m.copied_bytes ?? 0;
  const total = copied + (m.remaining_bytes ?? 0);
  if (total === 0) return muted('Not reported');
  return gauge(progress(copied, total, `Move of ${m.topic}/${m.partition}`), `${formatBytes(copied)} of ${formatBytes(total)}`);
}

/** @param {Move[]} rows */
export function movesTable(rows) {
  /** @type {Record<string, string | undefined>} */
  const reasons = { drain: 'Decommission', replicas: 'Replica count changed' };
  return table({
    label: 'Moves',
    rows,
    key: (m) => `${m.topic}/${m.partition}/${m.from}/${m.to}`,
    columns: [
      { label: 'Partition', cell: (m) => h('span', {}, topicLink(m.topic), `/${m.partition}`) },
      { label: 'Move', cell: route },
      { label: 'Reason', cell: (m) => reasons[m.reason] ?? words(m.reason) },
      { label: 'Started', cell: (m) => (m.started_at ? formatAgo(Date.parse(m.started_at)) : muted('–')) },
      { label: 'Progress', class: 'gauge-cell', cell: moveProgress },
    ],
  });
}

/** @param {Remote} remote */
function remoteStatus({ nodes = [] }) {
  const others = nodes.filter((n) => n.state !== 'ready');
  if (others.length === 0) return nodes.length > 0 ? badge('Ready', 'ok') : muted('Not reported');
  return h('span', { class: 'topic-name' }, others.map((n) => badge(`${words(n.state)} on ${n.node}`, 'warn')));
}

/** @param {Remote[]} rows */
export function remotesTable(rows) {
  return table({
    label: 'Remotes',
    rows,
    key: (r) => r.name,
    columns: [
      { label: 'Remote', cell: (r) => h('strong', { class: 'break' }, r.name) },
      { label: 'URL', class: 'wide-cell', cell: (r) => h('span', { class: 'break' }, r.url) },
      { label: 'Credential', cell: remoteStatus },
      { label: 'Links', numeric: true, cell: (r) => formatCount(r.links.length) },
    ],
  });
}

/** @param {Link} link */
function linkStatus({ state = 'unknown', paused, needs_attention: stopped }) {
  if (state === 'running') return badge('Running', 'ok');
  return badge(words(state), stopped && !paused ? 'danger' : 'warn');
}

/** @param {number | undefined} seconds */
const period = (seconds) => (seconds === undefined ? muted('–') : formatDuration(Math.max(0, seconds) * 1000));

/** @param {Link[]} rows */
export function linksTable(rows) {
  return table({
    label: 'Replication to remotes',
    rows,
    key: (l) => `${l.parent}/${l.name}`,
    columns: [
      { label: 'Topic', cell: (l) => topicLink(l.parent) },
      { label: 'Target', cell: (l) => h('span', { class: 'break' }, `${l.remote?.topic} on ${l.remote?.name}`) },
      { label: 'State', cell: linkStatus },
      { label: 'Unsent', numeric: true, cell: (l) => `${l.lag_complete ? '' : '≥ '}${formatCount(l.lag_messages)}` },
      { label: 'Time behind', numeric: true, cell: (l) => period(l.lag_seconds) },
      { label: 'Retention left', numeric: true, cell: (l) => period(l.retention_headroom_seconds) },
    ],
  });
}
