// Dead letters: the list of dead-letter topics, or one of them.

import { mountList } from './dead-letters/list.js';
import { mountTopic } from './dead-letters/topic.js';

export const styles = ['css/lists.css'];

/** @param {import('../lib/router.js').Page} page */
export function mount(page) {
  if (page.params.name) mountTopic(page, page.params.name);
  else mountList(page);
}
