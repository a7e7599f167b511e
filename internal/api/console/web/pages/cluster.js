// The cluster: what is wrong, then its members, moves and remotes.

import { h } from '../lib/dom.js';
import { formatCount, plural } from '../lib/format.js';
import { findProblems, problemList } from '../lib/health.js';
import { watch } from '../lib/poll.js';
import { isAdmin } from '../lib/session.js';
import { card, errorNotice, notice, pageHeader, pager } from '../lib/ui.js';
import { clusterLoader, SCAN_TOPICS } from './cluster/load.js';
import { linksTable, membersTable, movesTable, remotesTable } from './cluster/tables.js';

/** @typedef {import('./cluster/load.js').Cluster} Cluster */

export const styles = ['css/lists.css'];

const MOVES_PER_PAGE = 20;

/** @param {Cluster} cluster */
function verdict(cluster) {
  const problems = findProblems(cluster);
  if (problems.length > 0) return problemList(problems);
  if (Object.keys(cluster.errors).length > 0) return notice('warn', 'Part of the cluster’s state is unknown', h('p', {}, 'The sections below say which.'));
  const count = cluster.members.members.length;
  const up = count === 1 ? 'Its only member is up' : `All ${count} members are up`;
  return notice('ok', 'The cluster is healthy', h('p', {}, cluster.scanned ? `${up}, and every partition has a leader and all its replicas.` : `${up}.`));
}

/** @param {string} text */
const note = (text) => h('p', { class: 'muted card-note' }, text);

/** @param {unknown} err */
const failure = (err) => h('div', { class: 'card-note' }, errorNotice(err));

/** @param {Cluster} cluster */
function remotesCard({ remotes, links, linkCount, errors }) {
  if (!remotes) return card({ flush: true, title: 'Remotes' }, failure(errors.remotes));
  if (remotes.remotes.length === 0) return card({ flush: true, title: 'Remotes' }, note('No remotes. A remote is another cluster to which topics are replicated.'));
  return [
    card({ flush: true, title: 'Remotes', hint: 'This list is read once a minute.' }, remotesTable(remotes.remotes)),
    linkCount > 0 && card({
      flush: true,
      title: 'Replication to remotes',
      hint: links.length < linkCount ? `Showing ${formatCount(links.length)} of ${plural(linkCount, 'link')}.` : '',
    }, errors.links ? failure(errors.links) : null, links.length > 0 && linksTable(links)),
  ];
}

/** @param {import('../lib/router.js').Page} page */
export function mount(page) {
  const header = () => pageHeader({ title: 'Cluster' });
  if (!isAdmin()) {
    page.root.append(header(), notice('info', 'Only admins can see the cluster', h('p', {}, 'An admin can give you the admin grant.')));
    return;
  }
  let moveOffset = 0;

  /** @param {Cluster} cluster */
  function movesCard({ moves, errors }) {
    if (!moves) return card({ flush: true, title: 'Moves' }, failure(errors.moves));
    const all = moves.moves;
    if (all.length === 0) return card({ flush: true, title: 'Moves' }, note('No replica is moving.'));
    if (moveOffset >= all.length) moveOffset = 0;
    return card({ flush: true, title: 'Moves', hint: `${plural(all.length, 'replica')} on the way.` },
      movesTable(all.slice(moveOffset, moveOffset + MOVES_PER_PAGE)),
      pager({ offset: moveOffset, limit: MOVES_PER_PAGE, total: all.length, onChange: (to) => { moveOffset = to; live.redraw(); } }));
  }

  /** @param {Cluster} cluster */
  function view(cluster) {
    const pace = cluster.paged ? `Partitions are checked ${SCAN_TOPICS} topics at a time, so a problem with one can take a while to appear or clear.` : '';
    return [
      h('div', { key: 'verdict' }, verdict(cluster)),
      card({ flush: true, title: 'Members', hint: pace }, membersTable(cluster.members.members), cluster.errors.partitions ? failure(cluster.errors.partitions) : null),
      movesCard(cluster),
      remotesCard(cluster),
    ];
  }

  const live = watch(page, clusterLoader(), view, { header });
}
