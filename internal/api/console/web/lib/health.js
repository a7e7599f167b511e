// Turns the cluster's API responses into sentences: what is wrong, what follows from it, and the command that helps.
// The advice is that of docs/runbooks.md.

import { h } from './dom.js';
import { formatBytes, formatCount, formatDuration, formatPercent, plural } from './format.js';
import { command, notice } from './ui.js';

/**
 * @typedef {{free_bytes: number, total_bytes: number, low?: boolean}} Disk
 * @typedef {{dispatch_backlog: number, quarantine?: {copies: number, bytes: number}, disk?: Disk}} NodeStatus
 * @typedef {{id: string, addr: string, zone?: string, release?: string, status: string, unreachable?: boolean,
 *   draining: boolean, owned_partitions: number, copies: number, voter: boolean, leader: boolean,
 *   node_status?: NodeStatus, status_error?: string, decommission_blocked?: {message: string}[]}} Member
 * @typedef {{topic: string, partition: number, from: string, to: string, reason: string, started_at?: string,
 *   blocked?: string, copied_bytes?: number, remaining_bytes?: number}} Move
 * @typedef {{topic: string, partition: number, leader: string, in_sync: string[], wanted: number}} Partition
 * @typedef {{name: string, url: string, links: string[], nodes?: {node: string, state: string}[]}} Remote
 * @typedef {{parent: string, name: string, remote?: {name: string, topic: string}, state?: string, paused?: boolean,
 *   needs_attention?: boolean, advice?: string, lag_messages: number, lag_complete: boolean, lag_seconds?: number,
 *   retention_headroom_seconds?: number}} Link A remote child, with the name of its parent.
 * @typedef {{level: 'error' | 'warn', title: string, detail: string, command?: string}} Problem
 */

/** A disk is filling up below this share of free space. */
export const DISK_LOW = 0.1;
/** A disk is almost full below this share of free space. */
export const DISK_CRITICAL = 0.03;
/** More accepted messages than this in a node's WAL are not a passing burst. */
export const DISPATCH_BACKLOG_MAX = 100_000;
/** A link is behind when the target lacks messages that are older than this. */
export const LINK_LAG_MAX_S = 300;
/** A link that is behind is urgent when retention deletes unsent messages sooner than this. */
export const LINK_HEADROOM_MIN_S = 4 * 3600;
/** The most names in one sentence. */
export const NAMES_MAX = 3;
/** The most problems in a list. The others are counted. */
export const PROBLEMS_MAX = 12;

/** @param {string[]} all */
function names(all) {
  const shown = all.length > NAMES_MAX ? [...all.slice(0, NAMES_MAX), `${formatCount(all.length - NAMES_MAX)} more`] : all;
  return new Intl.ListFormat('en-GB').format(shown);
}

/** @param {{topic: string, partition: number}[]} partitions */
const partitionNames = (partitions) => names(partitions.map((p) => `${p.topic}/${p.partition}`));

/**
 * Quotes a word for a POSIX shell, so that a copied command does only what it says.
 * @param {string} word
 */
const quote = (word) => (/^[\w.:/-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** @param {string} text */
const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith('.') ? '' : '.');

/** @param {Problem['level']} level @param {string} title @param {string} detail @param {string} command @returns {Problem} */
const problem = (level, title, detail, command) => ({ level, title, detail, command });

/** @param {Member} m */
export const isDown = (m) => m.status === 'dead' || m.unreachable === true;

/** @param {Disk} disk @returns {Problem['level'] | null} */
export function diskLevel(disk) {
  const free = disk.total_bytes > 0 ? disk.free_bytes / disk.total_bytes : 1;
  if (disk.low || free < DISK_CRITICAL) return 'error';
  return free < DISK_LOW ? 'warn' : null;
}

/** @param {Member[]} members @returns {Generator<Problem>} */
function* clusterProblems(members) {
  const voters = members.filter((m) => m.voter);
  const up = voters.filter((m) => !isDown(m)).length;
  if (members.length > 0 && !members.some((m) => m.leader)) {
    yield problem('error', 'This node sees no Raft leader',
      'Topics and users cannot be changed, and no partition can fail over. Start the voters that are down, and check that they can reach each other on the Raft port.',
      'narad cluster members --detail');
  } else if (up < voters.length && up === Math.floor(voters.length / 2) + 1) {
    yield problem('warn', 'One more failure would cost the quorum',
      `Only ${up} of ${voters.length} voters respond. Do not restart any node until the others are back.`, 'narad cluster wait');
  }
  const releases = [...new Set(members.flatMap((m) => m.release || []))];
  if (releases.length > 1) {
    yield problem('warn', 'The members run different releases',
      `They run ${names(releases)}. That is expected during an upgrade; finish it one node at a time.`, 'narad cluster members');
  }
}

/** @param {Member} m @returns {Generator<Problem>} */
function* memberProblems(m) {
  if (isDown(m)) {
    const waiting = m.owned_partitions > 0 ? `It leads ${plural(m.owned_partitions, 'partition')}; those without an in-sync replica elsewhere wait for it. ` : '';
    yield problem('error', m.status === 'dead' ? `${m.id} is down` : `${m.id} is not responding`,
      `${waiting}If it has exited, the last line of its log says why. Start it again with its volume.`, 'narad cluster members --detail');
  } else if (m.status_error) {
    yield problem('warn', `${m.id} did not report its status`,
      'It may have just stopped, run an older release, or be unreachable over UDP on its API port. This command shows the error.', 'narad cluster members --detail');
  }
  if (m.decommission_blocked?.length) {
    yield problem('warn', `The decommission of ${m.id} is blocked`,
      m.decommission_blocked.map((b) => sentence(b.message)).join(' '), `narad cluster decommission ${quote(m.id)} --status`);
  }
  if (!m.node_status) return;
  const { disk, dispatch_backlog: backlog, quarantine } = m.node_status;
  const level = disk && diskLevel(disk);
  if (disk && level) {
    const title = `The disk of ${m.id} is ${level === 'error' ? 'almost full' : 'filling up'}`;
    const effect = disk.low ? 'which is less than its storage.reserve_bytes. Consumers keep working' : 'and a full node rejects produces';
    yield problem(level, disk.low ? `${m.id} rejects messages for lack of disk space` : title,
      `${formatBytes(disk.free_bytes)} (${formatPercent(disk.free_bytes / disk.total_bytes)}) is free, ${effect}. Grow the volume, shorten a topic's retention, or delete its acked messages, which then cannot be replayed.`,
      'narad topic purge <topic> --acked-only');
  }
  if (backlog > DISPATCH_BACKLOG_MAX) {
    yield problem('warn', `${m.id} holds ${plural(backlog, 'message')} that consumers cannot see yet`,
      'They are stored only in its WAL, so keep its volume. Their partition leaders are slow, down, out of space or unreachable over UDP.',
      'narad cluster members --detail');
  }
  if (quarantine && quarantine.copies > 0) {
    yield problem('warn', `${m.id} has ${formatBytes(quarantine.bytes)} of quarantined data`,
      'It found directories that it cannot match to a current topic. Check that it has the right volume before you remove anything.',
      'narad cluster members --detail --json');
  }
}

/** @param {Partition[]} partitions @param {Member[]} members @returns {Generator<Problem>} */
function* partitionProblems(partitions, members) {
  const down = new Set(members.filter(isDown).map((m) => m.id));
  /** @param {Partition} p */
  const inSync = (p) => p.in_sync.filter((id) => !down.has(id)).length;
  // A partition whose leader is down fails over to another in-sync replica, and may have done so since it was read.
  /** @param {Partition} p */
  const led = (p) => p.leader !== '' && (!down.has(p.leader) || inSync(p) > 0);
  const leaderless = partitions.filter((p) => !led(p));
  if (leaderless.length > 0) {
    yield problem('error', `${plural(leaderless.length, 'partition')} cannot be consumed`,
      `No running node leads ${partitionNames(leaderless)}. Bring back a node that has an in-sync replica.`, 'narad cluster partitions');
  }
  const short = partitions.filter((p) => led(p) && inSync(p) < p.wanted);
  if (short.length > 0) {
    yield problem('warn', `${plural(short.length, 'partition')} ${short.length === 1 ? 'has' : 'have'} too few in-sync replicas`,
      `One more failure may stop ${partitionNames(short)}. Wait if replicas are being built; otherwise repair the member that is behind, or add a node.`,
      'narad cluster moves');
  }
}

/**
 * Says why a move is blocked, or returns '' if it is not.
 * @param {Move} move
 */
export function moveBlocker(move) {
  /** @type {Record<string, string | undefined>} */
  const causes = {
    source_dead: `${move.from || 'the source'} is down`,
    target_dead: `${move.to} is down`,
    target_not_member: `${move.to} is no longer a member`,
    target_stuck: `${move.to} is not accepting the replica`,
  };
  return move.blocked ? causes[move.blocked] ?? move.blocked : '';
}

/** @param {Move[]} moves @returns {Generator<Problem>} */
function* moveProblems(moves) {
  for (const cause of new Set(moves.map(moveBlocker))) {
    if (cause === '') continue;
    const blocked = moves.filter((m) => moveBlocker(m) === cause);
    const [first] = blocked;
    const repair = first.blocked === 'target_stuck' ? `Check the disk of ${first.to}` : 'Bring the node back';
    yield problem('warn', `${plural(blocked.length, 'move')} cannot finish because ${cause}`,
      `This holds up ${partitionNames(blocked)}. ${repair}, or cancel the move.`, `narad cluster moves abort ${quote(first.topic)} ${first.partition}`);
  }
}

/** @param {Remote} remote @returns {Generator<Problem>} */
function* remoteProblems(remote) {
  /** @type {[string, string][]} */
  const causes = [
    ['credential_unreadable', 'Its password was encrypted with a different cluster secret. Restore that secret, or set the password again.'],
    ['node_insecure', 'Their security settings do not allow remotes. Compare them with those of the other nodes.'],
  ];
  for (const [state, detail] of causes) {
    const nodes = (remote.nodes ?? []).filter((n) => n.state === state).map((n) => n.node);
    if (nodes.length > 0) yield problem('error', `${names(nodes)} cannot use the remote ${remote.name}`, detail, `narad remote describe ${quote(remote.name)}`);
  }
}

/** @param {Link} link @returns {Generator<Problem>} */
function* linkProblems(link) {
  const subject = `Replication of ${link.parent} to ${link.remote?.name ?? link.name}`;
  const behind = (link.lag_seconds ?? 0) > LINK_LAG_MAX_S;
  const headroom = link.retention_headroom_seconds;
  const urgent = behind && headroom !== undefined && headroom < LINK_HEADROOM_MIN_S;
  const lag = `The target lacks ${link.lag_complete ? '' : 'at least '}${plural(link.lag_messages, 'message')}.`;
  const deadline = urgent ? ` Retention starts to delete them in ${formatDuration(Math.max(0, headroom) * 1000)}, so raise the retention of ${link.parent} first.` : '';
  const detail = `${link.advice ? `${sentence(link.advice)} ` : ''}${lag}${deadline}`;
  const inspect = `narad topic children ${quote(link.parent)}`;
  if (link.paused) yield problem(urgent ? 'error' : 'warn', `${subject} is paused`, lag + deadline, `narad topic resume ${quote(link.parent)} ${quote(link.name)}`);
  else if (link.needs_attention) yield problem('error', `${subject} has stopped`, detail, inspect);
  else if (behind) yield problem(urgent ? 'error' : 'warn', `${subject} is ${formatDuration((link.lag_seconds ?? 0) * 1000)} behind`, detail, inspect);
  else if (link.state === 'unavailable' || link.state === 'throttled') yield problem('warn', `${subject} is waiting for the remote`, detail, inspect);
}

/**
 * Lists what is wrong, errors first. Each argument is optional, and all but links are response bodies of the API.
 * @param {{members?: {members: Member[]} | null, moves?: {moves: Move[]} | null, remotes?: {remotes: Remote[]} | null,
 *   partitions?: {partitions: Partition[]} | null, links?: Link[]}} cluster
 * @returns {Problem[]}
 */
export function findProblems({ members, moves, remotes, partitions, links = [] }) {
  const all = members?.members ?? [];
  return [
    ...all.flatMap((m) => [...memberProblems(m)]),
    ...clusterProblems(all),
    ...partitionProblems(partitions?.partitions ?? [], all),
    ...moveProblems(moves?.moves ?? []),
    ...(remotes?.remotes ?? []).flatMap((r) => [...remoteProblems(r)]),
    ...links.flatMap((l) => [...linkProblems(l)]),
  ].sort((a, b) => Number(b.level === 'error') - Number(a.level === 'error'));
}

/** @param {Problem[]} problems */
export function problemList(problems) {
  const more = problems.length - PROBLEMS_MAX;
  return h('div', { class: 'stack problems', role: 'list', 'aria-label': 'Problems' },
    problems.slice(0, PROBLEMS_MAX).map((p) => h('div', { role: 'listitem', key: p.title },
      notice(p.level === 'error' ? 'danger' : 'warn', p.title, h('p', {}, p.detail), p.command ? command(p.command) : null))),
    more > 0 && h('div', { role: 'listitem', class: 'muted' }, `And ${formatCount(more)} more.`));
}
