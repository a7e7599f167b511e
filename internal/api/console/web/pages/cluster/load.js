// Reads the state of the cluster at a cost per refresh that does not grow with the number of topics.

import { ApiError, get, isAbort, url } from '../../lib/api.js';
import { currentUser } from '../../lib/session.js';

/** @typedef {import('../../lib/health.js').Link} Link */
/** @typedef {import('../../lib/health.js').Partition} Partition */
/** @typedef {import('../../lib/health.js').Remote} Remote */
/**
 * @typedef {object} Cluster
 * @property {{members: import('../../lib/health.js').Member[]}} members
 * @property {{moves: import('../../lib/health.js').Move[]} | null} moves
 * @property {{remotes: Remote[]} | null} remotes
 * @property {{partitions: Partition[]}} partitions as last read
 * @property {boolean} scanned every partition has been read at least once
 * @property {boolean} paged the partitions take more than one refresh to read
 * @property {Link[]} links
 * @property {number} linkCount
 * @property {Partial<Record<'moves' | 'remotes' | 'partitions' | 'links', unknown>>} errors why a part could not be read
 */

/** The most topics whose partitions one refresh reads. */
export const SCAN_TOPICS = 200;
/** The most parent topics whose links one refresh reads. */
const SCAN_PARENTS = 8;
/** The server audits each listing of the remotes, so the list is read only this often. The links' lag is read on each refresh. */
const REMOTES_INTERVAL_MS = 60_000;

/** Returns a function that reads the cluster. Each call continues the scans of partitions and links where the last one stopped. */
export function clusterLoader() {
  /** @type {Partition[]} */
  let partitions = [];
  let after = '';
  let scanned = false;
  let paged = false;
  /** The links of each parent, least recently read first. @type {Map<string, Link[]>} */
  const links = new Map();
  /** @type {{list: {remotes: Remote[]}, at: number} | undefined} */
  let listing;

  /** @param {AbortSignal} signal */
  async function scanPartitions(signal) {
    const from = after;
    /** @type {{partitions: Partition[], next_page_token: string}} */
    const page = await get('/v1/cluster/partitions', { signal, query: { limit: SCAN_TOPICS, ...(from ? { page_token: from } : {}) } });
    // A page token is the last topic name of its page.
    const to = page.next_page_token;
    partitions = [...partitions.filter((p) => p.topic <= from), ...page.partitions, ...partitions.filter((p) => to !== '' && p.topic > to)];
    after = to;
    scanned ||= to === '';
    paged = from !== '' || to !== '';
  }

  /** @param {AbortSignal} signal */
  async function listRemotes(signal) {
    if (!currentUser().securityEnabled) return { remotes: [] }; // remotes need security
    if (!listing || performance.now() - listing.at > REMOTES_INTERVAL_MS) {
      listing = { list: await get('/v1/remotes', { signal }), at: performance.now() };
    }
    return listing.list;
  }

  /** @param {Remote[]} remotes @param {AbortSignal} signal */
  async function scanLinks(remotes, signal) {
    const parents = new Set(remotes.flatMap((r) => r.links.map((link) => link.split('/')[0])));
    for (const parent of links.keys()) if (!parents.has(parent)) links.delete(parent);
    const due = [...[...parents].filter((p) => !links.has(p)), ...links.keys()].slice(0, SCAN_PARENTS);
    await Promise.all(due.map(async (parent) => {
      links.delete(parent);
      /** @type {{children: Omit<Link, 'parent'>[]}} */
      const { children } = await get(url`/v1/topics/${parent}/children`, { signal });
      links.set(parent, children.filter((c) => c.remote).map((c) => ({ ...c, parent })));
    }));
  }

  /** @param {AbortSignal} signal @returns {Promise<Cluster>} */
  return async (signal) => {
    /** @type {Cluster['errors']} */
    const errors = {};
    /** @param {keyof Cluster['errors']} part */
    const failed = (part) => (/** @type {unknown} */ err) => {
      if (isAbort(err)) throw err;
      errors[part] = err;
      return null;
    };
    /** @param {{remotes: Remote[]}} list */
    const withLinks = (list) => scanLinks(list.remotes, signal).catch(failed('links')).then(() => list);
    const [members, moves, remotes] = await Promise.all([
      get('/v1/cluster/members', { signal, query: { detail: 'true' } }),
      get('/v1/cluster/moves', { signal, query: { detail: 'true' } }).catch(failed('moves')),
      listRemotes(signal).then(withLinks).catch(failed('remotes')),
      scanPartitions(signal).catch(failed('partitions')),
    ]);
    if (errors.links instanceof ApiError && errors.links.status === 404) listing = undefined; // a parent was deleted
    return {
      members, moves, remotes, scanned, paged, errors,
      partitions: { partitions },
      links: [...links.values()].flat().sort((a, b) => a.parent.localeCompare(b.parent) || a.name.localeCompare(b.name)),
      linkCount: remotes?.remotes.flatMap((/** @type {Remote} */ r) => r.links).length ?? 0,
    };
  };
}
