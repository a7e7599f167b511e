// Builds DOM trees and patches live ones. Strings become text nodes; nothing here parses markup.

/** @typedef {Node | string | number | bigint | boolean | null | undefined | Children} Child */
/** @typedef {Child[]} Children */
/** @typedef {Record<string, any>} Props */

/** @type {WeakMap<EventTarget, Map<string, (event: Event) => void>>} */
const handlers = new WeakMap();
/** @type {WeakMap<Node, string>} */
const keys = new WeakMap();
/** @type {WeakSet<Node>} */
const kept = new WeakSet();
/** Stand-ins for kept nodes, which would lose focus if they moved into a tree under construction.
 * @type {WeakMap<Node, Node>} */
const standIns = new WeakMap();

/**
 * Builds an HTML element. Props are attributes, except for on* (event handlers), key (identity in
 * a list) and vars (CSS variables). value and checked are initial values: user input overrides them.
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Props | null} [props]
 * @param {...Child} children
 * @returns {HTMLElementTagNameMap[K]}
 */
export function h(tag, props, ...children) {
  const element = document.createElement(tag);
  fill(element, props ?? {}, children);
  return element;
}

/**
 * Builds an SVG element, as h does.
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} tag
 * @param {Props | null} [props]
 * @param {...Child} children
 * @returns {SVGElementTagNameMap[K]}
 */
export function svg(tag, props, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  fill(element, props ?? {}, children);
  return element;
}

/**
 * Marks a node that its creator updates. render inserts that very node and never patches it.
 * @template {Node} T
 * @param {T} node
 * @returns {T}
 */
export function keep(node) {
  kept.add(node);
  return node;
}

/**
 * Makes the content of region equal to children. Live nodes are reused where possible, which
 * preserves focus, selection, scroll positions, typed text and open details elements.
 * @param {Element} region
 * @param {...Child} children
 */
export function render(region, ...children) {
  const focused = document.activeElement;
  patchChildren(region, toNodes(children, []));
  if (focused instanceof HTMLElement && focused.isConnected && document.activeElement === document.body) {
    focused.focus({ preventScroll: true }); // a reordered row loses focus when it moves
  }
}

/**
 * @param {HTMLElement | SVGElement} element
 * @param {Props} props
 * @param {Child[]} children
 */
function fill(element, props, children) {
  for (const node of toNodes(children, [])) element.append(node);
  for (const [name, value] of Object.entries(props)) {
    if (value === null || value === undefined) continue;
    if (name.startsWith("on")) {
      if (typeof value === "function") listen(element, name.slice(2).toLowerCase(), value);
    } else if (name === "key") {
      keys.set(element, String(value));
    } else if (name === "vars") {
      for (const [variable, text] of Object.entries(value)) element.style.setProperty(variable, String(text));
    } else if (name === "value" && element instanceof HTMLTextAreaElement) {
      element.defaultValue = String(value);
    } else if (name === "value" && element instanceof HTMLSelectElement) {
      for (const option of element.options) option.defaultSelected = option.value === String(value);
    } else if (name.startsWith("aria-") || name === "spellcheck") {
      element.setAttribute(name, String(value));
    } else if (value !== false) {
      element.setAttribute(name, value === true ? "" : String(value));
    }
  }
}

/**
 * @param {Element} element
 * @param {string} type
 * @param {(event: Event) => void} handler
 */
function listen(element, type, handler) {
  handlers.set(element, (handlers.get(element) ?? new Map()).set(type, handler));
  element.addEventListener(type, dispatch);
}

/** @param {Event} event */
function dispatch(event) {
  if (event.currentTarget) handlers.get(event.currentTarget)?.get(event.type)?.(event);
}

/**
 * @param {Child[]} children
 * @param {Node[]} nodes
 */
function toNodes(children, nodes) {
  for (const child of children) {
    if (child === null || child === undefined || typeof child === "boolean" || child === "") continue;
    if (Array.isArray(child)) {
      toNodes(child, nodes);
    } else if (child instanceof DocumentFragment) {
      toNodes([...child.childNodes], nodes);
    } else if (!(child instanceof Node)) {
      nodes.push(document.createTextNode(String(child)));
    } else if (kept.has(child) && child.isConnected) {
      const standIn = document.createComment("");
      standIns.set(standIn, child);
      nodes.push(standIn);
    } else {
      nodes.push(child);
    }
  }
  return nodes;
}

/**
 * Returns what a live node and a new node must share for one to be patched into the other.
 * @param {Node} node
 */
function identity(node) {
  if (!(node instanceof Element)) return node.nodeName;
  const key = keys.get(node);
  if (key !== undefined) return `${node.nodeName}#${key}`;
  return [node.nodeName, node.classList[0], node.getAttribute("name"), node.getAttribute("type")].join(" ");
}

/**
 * @param {Element} parent
 * @param {Node[]} wanted
 */
function patchChildren(parent, wanted) {
  /** @type {Map<string, Node[]>} */
  const reusable = new Map();
  for (let node = parent.lastChild; node; node = node.previousSibling) {
    if (kept.has(node)) continue;
    const id = identity(node);
    const stack = reusable.get(id);
    if (stack) stack.push(node);
    else reusable.set(id, [node]);
  }
  const result = wanted.map((node) => {
    const original = standIns.get(node) ?? node;
    if (kept.has(original)) return original;
    const live = reusable.get(identity(node))?.pop();
    if (!live) return resolveStandIns(node);
    if (live !== node) patch(live, node);
    return live;
  });
  const staying = new Set(result);
  for (const node of [...parent.childNodes]) {
    if (!staying.has(node)) node.remove();
  }
  let next = parent.firstChild;
  for (const node of result) {
    if (next && node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/** @param {Node} tree */
function resolveStandIns(tree) {
  const comments = document.createNodeIterator(tree, NodeFilter.SHOW_COMMENT);
  for (let node = comments.nextNode(); node; node = comments.nextNode()) {
    const original = standIns.get(node);
    if (original) node.parentNode?.replaceChild(original, node);
  }
  return tree;
}

/**
 * @param {Node} live
 * @param {Node} fresh
 */
function patch(live, fresh) {
  if (!(live instanceof Element && fresh instanceof Element)) {
    if (live.nodeValue !== fresh.nodeValue) live.nodeValue = fresh.nodeValue;
    return;
  }
  for (const name of new Set([...live.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === live.getAttribute(name)) continue;
    // The Content-Security-Policy forbids setting the style attribute, but allows the CSSOM.
    if (name === "style") /** @type {HTMLElement} */ (live).style.cssText = value ?? "";
    else if (value === null) live.removeAttribute(name);
    else live.setAttribute(name, value);
  }
  handlers.delete(live);
  for (const [type, handler] of handlers.get(fresh) ?? []) listen(live, type, handler);
  patchChildren(live, [...fresh.childNodes]);
}
