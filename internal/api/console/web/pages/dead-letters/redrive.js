// Starts, shows and cancels the redrive tasks of a dead-letter topic.

import { del, get, post, url } from '../../lib/api.js';
import { confirmDialog, formDialog } from '../../lib/dialog.js';
import { h } from '../../lib/dom.js';
import { formatAgo, formatCount, formatTime, plural } from '../../lib/format.js';
import { can, canAny } from '../../lib/session.js';
import { badge, button, card, field, notice, progress, table } from '../../lib/ui.js';

/**
 * @typedef {{id: string, state: string, started_at_ms: number, to?: string, max_per_second?: number, total: number,
 *   moved: number, left: number, failed: number, last_failure?: string, error?: string}} Task
 */

/** @param {Task} task */
export const isActive = (task) => task.state === 'running' || task.state === 'cancelling';

/** @param {string} topic */
export const mayRedrive = (topic) => can('consume', topic) && canAny('produce');

/**
 * Returns the tasks of a topic that has been redriven, newest first.
 * @param {string} topic
 * @param {AbortSignal} signal
 * @returns {Promise<Task[]>}
 */
export async function loadRedrives(topic, signal) {
  const latest = await get(url`/v1/topics/${topic}/redrive`, { signal });
  return [latest, ...(latest.earlier ?? [])];
}

/**
 * Asks for the options of a redrive, and starts it.
 * @param {string} topic
 * @param {number} count its messages
 */
export async function startRedrive(topic, count) {
  await formDialog({
    title: `Redrive ${topic}?`,
    submitLabel: 'Start redrive',
    body: [
      h('p', {}, `This moves ${plural(count, 'dead letter')} out of `, h('strong', { class: 'break' }, topic),
        ' to be delivered again, whatever the failure reason. To try a fix on a few first, set a limit.'),
      field('Destination', h('input', { name: 'to', type: 'text', placeholder: 'The topic where each one died', autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' })),
      h('div', { class: 'form-grid' },
        field('Limit', h('input', { name: 'limit', type: 'number', min: 1, max: Number.MAX_SAFE_INTEGER, placeholder: 'All messages' })),
        field('Messages per second', h('input', { name: 'rate', type: 'number', min: 1, max: 1_000_000, placeholder: 'As fast as possible' }))),
    ],
    submit: (form) => {
      const to = String(form.get('to')).trim();
      return post(url`/v1/topics/${topic}/redrive`, { ...(to ? { to } : {}), limit: Number(form.get('limit')), max_per_second: Number(form.get('rate')) });
    },
  });
}

/** @param {string} topic @param {Task} task */
function cancelRedrive(topic, task) {
  return confirmDialog({
    title: `Stop the redrive of ${topic}?`,
    body: h('p', {}, 'The messages that were moved stay moved. The others stay here.'),
    confirmLabel: 'Stop redrive',
    danger: true,
    action: () => del(url`/v1/topics/${topic}/redrive`, { query: { id: task.id } }),
  });
}

/** @param {Task} task @returns {[string, 'ok' | 'warn' | 'danger' | 'info' | 'neutral']} */
function status(task) {
  switch (task.state) {
    case 'running': return ['Running', 'info'];
    case 'cancelling': return ['Stopping', 'warn'];
    case 'cancelled': return ['Stopped', 'neutral'];
    case 'completed': return task.failed > 0 ? ['Completed with failures', 'warn'] : ['Completed', 'ok'];
    default: return ['Failed', 'danger'];
  }
}

/** @param {Task[]} tasks */
function earlierTasks(tasks) {
  /** @type {{label: string, numeric?: boolean, cell: (task: Task) => Node | string}[]} */
  const columns = [
    { label: 'Started', cell: (t) => formatTime(t.started_at_ms) },
    { label: 'Result', cell: (t) => badge(...status(t)) },
    { label: 'Destination', cell: (t) => t.to ?? 'Where they died' },
    { label: 'Moved', numeric: true, cell: (t) => formatCount(t.moved) },
    { label: 'Failed', numeric: true, cell: (t) => formatCount(t.failed) },
  ];
  return h('details', { key: 'earlier' }, h('summary', {}, plural(tasks.length, 'earlier redrive')),
    table({ label: 'Earlier redrives', columns, rows: tasks, key: (t) => t.id }));
}

/**
 * Shows the latest task with its progress, and the earlier ones on request.
 * @param {string} topic
 * @param {Task[]} tasks at least one
 * @param {() => unknown} onChange
 */
export function redriveCard(topic, [task, ...earlier], onChange) {
  const [label, tone] = status(task);
  const pace = task.max_per_second ? `, at most ${formatCount(task.max_per_second)} a second` : '';
  const stoppable = task.state === 'running' && can('consume', topic);
  return card({
    title: 'Latest redrive',
    hint: `Started ${formatAgo(task.started_at_ms)}, to ${task.to ?? 'the topics where they died'}${pace}.`,
    actions: stoppable ? button('Stop', () => cancelRedrive(topic, task).then(onChange), { small: true }) : null,
  }, h('div', { class: 'stack redrive' },
    h('div', { class: 'row' }, h('span', { role: 'status' }, badge(label, tone)),
      h('span', {}, `${formatCount(task.moved)} of ${formatCount(task.total)} moved`,
        isActive(task) && `, ${formatCount(task.left)} left`, task.failed > 0 && `, ${formatCount(task.failed)} failed`)),
    isActive(task) && progress(task.moved + task.failed, Math.max(1, task.moved + task.failed + task.left), 'Redrive progress'),
    task.error && notice('danger', 'The redrive failed', h('p', { class: 'break' }, task.error)),
    task.failed > 0 && notice('warn', `${plural(task.failed, 'message')} could not be moved and stayed here`, h('p', { class: 'break' }, task.last_failure ?? '')),
    earlier.length > 0 && earlierTasks(earlier)));
}
