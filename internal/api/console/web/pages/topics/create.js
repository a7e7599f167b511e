// The dialog that creates a topic. A field that is left empty takes the server's default, and the server checks the ranges.

import { post } from '../../lib/api.js';
import { formDialog } from '../../lib/dialog.js';
import { h } from '../../lib/dom.js';
import { parseDuration } from '../../lib/format.js';
import { navigate, topicHref } from '../../lib/router.js';
import { currentUser, isAdmin } from '../../lib/session.js';
import { toast } from '../../lib/toast.js';
import { checkbox, field } from '../../lib/ui.js';

/** @param {string} name @param {Record<string, string | number | boolean>} [props] */
const input = (name, props) => h('input', { name, type: 'text', autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', ...props });

/** @param {string} name @param {string} placeholder */
const count = (name, placeholder) => input(name, { type: 'number', min: 1, max: 1000, placeholder });

/** @param {string} label @param {string} text */
function duration(label, text) {
  const ms = parseDuration(text.trim());
  if (ms === null) throw new Error(`${label}: “${text.trim()}” is not a duration. Write it like 30s, 10m or 7d.`);
  return ms;
}

/**
 * Returns the body of the create request.
 * @param {FormData} form
 */
function readSettings(form) {
  const text = (/** @type {string} */ name) => String(form.get(name) ?? '').trim();
  if (!/^[\w.-]+$/.test(text('name'))) throw new Error('A name may have only letters from A to Z, digits, dots, dashes and underscores.');
  /** @type {{name: string} & Record<string, unknown>} */
  const settings = { name: text('name') };
  for (const name of ['partitions', 'replicas', 'max_deliveries']) if (text(name)) settings[name] = Number(text(name));
  if (text('retention')) settings.retention_ms = duration('Retention', text('retention'));
  if (text('lease')) settings.visibility_timeout_ms = duration('Visibility timeout', text('lease'));
  if (text('backoff')) settings.retry_backoff_ms = text('backoff').split(',').map((part) => duration('Retry backoff', part));
  if (form.has('ordered')) settings.ordering = 'key';
  return settings;
}

function nameHint() {
  const rule = 'Letters, digits, dots, dashes and underscores.';
  if (isAdmin()) return rule;
  const patterns = currentUser().grants.flatMap((g) => (g.action === 'create' ? g.patterns ?? [] : []));
  return `${rule} You may create ${patterns.join(', ')}.`;
}

/** Asks for a topic's settings, creates the topic and opens its page. */
export async function createTopic() {
  const name = await formDialog({
    title: 'Create a topic',
    submitLabel: 'Create',
    wide: true,
    body: [
      field('Name', input('name', { required: true, maxlength: 200, autofocus: true, placeholder: 'orders' }), nameHint()),
      h('div', { class: 'form-grid' },
        field('Max deliveries', count('max_deliveries', 'No limit'), 'Then a message goes to a dead-letter topic.'),
        field('Retry backoff', input('backoff', { placeholder: 'None' }), 'Delays after each nack, such as 1s, 30s, 10m.'),
        field('Visibility timeout', input('lease', { placeholder: 'Server default' }), 'How long a lease lasts, such as 30s.'),
        field('Retention', input('retention', { placeholder: 'Server default' }), 'How long messages are kept, such as 7d.'),
        field('Partitions', count('partitions', 'Server default'), 'At least 3, unless the topic is ordered.'),
        field('Replicas', count('replicas', 'Server default'), 'Each needs a node of its own.')),
      checkbox('Deliver the messages of each key in order (cannot be changed later)', { name: 'ordered' }),
    ],
    submit: async (form) => {
      const settings = readSettings(form);
      await post('/v1/topics', settings);
      return settings.name;
    },
  });
  if (name === undefined) return;
  toast(`Created ${name}.`);
  navigate(topicHref(name));
}
