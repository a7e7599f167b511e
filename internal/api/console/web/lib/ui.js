// The components that pages share. css/components.css styles them.

import { ApiError, describeError } from "./api.js";
import { h } from "./dom.js";
import { formatCount } from "./format.js";
import { icon } from "./icons.js";
import { topicHref } from "./router.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {"ok" | "warn" | "danger" | "info" | "neutral"} Tone */

/** @type {Record<Tone, import("./icons.js").IconName>} */
const TONE_ICONS = { ok: "check", warn: "warning", danger: "error", info: "info", neutral: "info" };
const COPIED_MS = 2000;

let fieldCount = 0;

/** @param {...(string | false | undefined)} names */
function classes(...names) {
  return names.filter(Boolean).join(" ") || null;
}

/**
 * The top of a page, with its only h1.
 * @param {{title: Child, subtitle?: Child, crumbs?: {label: string, href: string}[], badges?: Child, actions?: Child}} options
 */
export function pageHeader({ title, subtitle, crumbs, badges, actions }) {
  const trail = crumbs?.map((crumb) => h("a", { href: crumb.href }, crumb.label));
  return h(
    "div",
    { class: "page-header" },
    h(
      "div",
      { class: "page-heading" },
      trail && h("nav", { class: "crumbs", "aria-label": "Breadcrumb" }, trail),
      h("div", { class: "row" }, h("h1", null, title), badges),
      subtitle && h("p", { class: "muted" }, subtitle),
    ),
    actions && h("div", { class: "row" }, actions),
  );
}

/**
 * A panel. With flush, its content reaches the edges, as a table should.
 * @param {{title?: Child, hint?: Child, actions?: Child, flush?: boolean} | null} options
 * @param {...Child} children
 */
export function card(options, ...children) {
  const { title, hint, actions, flush } = options ?? {};
  const heading = h("div", null, title && h("h2", null, title), hint && h("p", { class: "muted small" }, hint));
  return h(
    "section",
    { class: "card", key: typeof title === "string" ? title : null },
    (title || actions) && h("div", { class: "card-header" }, heading, actions && h("div", { class: "row" }, actions)),
    h("div", { class: flush ? "card-body flush" : "card-body stack" }, children),
  );
}

/**
 * One figure, for a div of the class "stats".
 * @param {{label: string, value: Child, hint?: Child, tone?: Tone, chart?: Child}} options
 */
export function stat({ label, value, hint, tone, chart }) {
  return h(
    "div",
    { class: classes("stat", tone), key: label },
    h("div", { class: "stat-label" }, label),
    h("div", { class: "stat-value" }, value),
    hint && h("div", { class: "stat-hint" }, hint),
    chart && h("div", { class: "stat-chart" }, chart),
  );
}

/**
 * @param {Child} text
 * @param {Tone} [tone]
 */
export function badge(text, tone = "neutral") {
  return h("span", { class: `badge ${tone}` }, text);
}

/**
 * @param {Tone} tone
 * @param {Child} title
 * @param {...Child} children
 */
export function notice(tone, title, ...children) {
  return h(
    "div",
    { class: `notice ${tone}`, role: tone === "danger" ? "alert" : null },
    icon(TONE_ICONS[tone]),
    h("div", { class: "notice-text" }, h("p", { class: "notice-title" }, title), children),
  );
}

/**
 * States why something could not be loaded.
 * @param {unknown} error
 */
export function errorNotice(error) {
  const status = error instanceof ApiError ? error.status : 0;
  const title = status === 403 ? "Not allowed" : status === 404 ? "Not found" : "This could not be loaded";
  return notice(status === 403 || status === 404 ? "warn" : "danger", title, describeError(error));
}

/**
 * @param {Child} title
 * @param {...Child} children
 */
export function emptyState(title, ...children) {
  return h("div", { class: "empty" }, h("p", { class: "empty-title" }, title), h("div", { class: "empty-text" }, children));
}

export function loading() {
  return h("p", { class: "loading", role: "status" }, "Loading…");
}

/**
 * @param {number | bigint} value
 * @param {number | bigint} max
 * @param {string} label
 * @param {Tone} [tone]
 */
export function progress(value, max, label, tone) {
  return h("progress", { class: classes("progress", tone), value, max: max > 0 ? max : 1, "aria-label": label });
}

/**
 * @param {Child} text
 * @param {(event: MouseEvent) => unknown} onclick
 * @param {object} [options]
 * @param {"primary" | "danger" | "quiet"} [options.kind]
 * @param {boolean} [options.small]
 * @param {import("./icons.js").IconName} [options.icon]
 * @param {boolean} [options.disabled]
 * @param {string} [options.label] The accessible name, if the text is not enough.
 */
export function button(text, onclick, { kind, small, icon: name, disabled, label } = {}) {
  const props = { type: "button", class: classes("btn", kind, small && "small"), disabled, "aria-label": label, onclick };
  return h("button", props, name && icon(name), text);
}

/**
 * A labelled input, select or textarea.
 * @param {Child} label
 * @param {HTMLElement} control
 * @param {Child} [hint]
 */
export function field(label, control, hint) {
  control.id ||= `field-${++fieldCount}`;
  const hintID = `${control.id}-hint`;
  if (hint) control.setAttribute("aria-describedby", hintID);
  return h(
    "div",
    { class: "field", key: control.getAttribute("name") },
    h("label", { for: control.id }, label),
    control,
    hint && h("p", { class: "field-hint", id: hintID }, hint),
  );
}

/**
 * @param {Child} label
 * @param {import("./dom.js").Props} [props]
 */
export function checkbox(label, props) {
  return h("label", { class: "checkbox" }, h("input", { type: "checkbox", ...props }), h("span", null, label));
}

/**
 * A shell command with a button that copies it.
 * @param {string} text
 */
export function command(text) {
  return h("div", { class: "command" }, h("code", null, text), copyButton(text, "Copy the command"));
}

/**
 * @param {string} text
 * @param {string} [label] The accessible name.
 */
export function copyButton(text, label = "Copy") {
  /** @param {MouseEvent} event */
  const copy = async (event) => {
    const target = /** @type {HTMLElement} */ (event.currentTarget);
    const copied = await copyText(text);
    // The feedback lies outside the page, where a refresh does not remove it.
    const feedback = h("span", { class: "copied", role: "status" }, copied ? "Copied" : "Could not copy");
    const box = target.getBoundingClientRect();
    feedback.style.setProperty("--x", `${box.right}px`);
    feedback.style.setProperty("--y", `${box.top}px`);
    (target.closest("dialog") ?? document.body).append(feedback);
    setTimeout(() => feedback.remove(), COPIED_MS);
  };
  return button("Copy", copy, { kind: "quiet", small: true, icon: "copy", label });
}

/** @param {string} text */
async function copyText(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // A page that is served over plain HTTP from another machine has no Clipboard API.
    /** @param {ClipboardEvent} event */
    const supply = (event) => {
      event.clipboardData?.setData("text/plain", text);
      event.preventDefault();
    };
    document.addEventListener("copy", supply);
    const copied = document.execCommand("copy");
    document.removeEventListener("copy", supply);
    return copied;
  }
}

/**
 * Links to the parts of a page.
 * @param {string} label
 * @param {{label: string, href: string, current: boolean, count?: number | bigint}[]} items
 */
export function tabs(label, items) {
  const links = items.map((item) =>
    h(
      "a",
      { href: item.href, key: item.label, "aria-current": item.current ? "page" : null },
      item.label,
      item.count !== undefined && [" ", h("span", { class: "count" }, formatCount(item.count))],
    ),
  );
  return h("nav", { class: "tabs", "aria-label": label }, links);
}

/**
 * A list of terms and values. Entries that are null or false are left out.
 * @param {(Child[] | null | undefined | false)[]} entries
 */
export function facts(entries) {
  const rows = entries.map((entry) => entry && h("div", null, h("dt", null, entry[0]), h("dd", null, entry[1])));
  return h("dl", { class: "facts" }, rows);
}

/**
 * @param {string} name
 * @param {string} [tab]
 */
export function topicLink(name, tab) {
  return h("a", { class: "topic-link", href: topicHref(name, tab) }, name);
}

/**
 * Previous and Next buttons, or null if everything fits on one page.
 * @param {{offset: number, limit: number, total: number, onChange: (offset: number) => void}} options
 */
export function pager({ offset, limit, total, onChange }) {
  if (offset === 0 && total <= limit) return null;
  const end = Math.min(offset + limit, total);
  /** @type {(text: string, target: number, enabled: boolean) => HTMLElement} */
  const step = (text, target, enabled) =>
    // aria-disabled keeps the focus on a button that has reached the last page.
    h("button", { type: "button", class: "btn small", "aria-disabled": !enabled, onclick: () => enabled && onChange(target) }, text);
  return h(
    "div",
    { class: "pager" },
    h("span", { class: "muted" }, `${formatCount(Math.min(offset + 1, end))}–${formatCount(end)} of ${formatCount(total)}`),
    step("Previous", Math.max(0, offset - limit), offset > 0),
    step("Next", offset + limit, end < total),
  );
}

/**
 * @template R
 * @typedef {object} Column
 * @property {string} label
 * @property {(row: R) => Child} cell
 * @property {boolean} [numeric]
 * @property {string} [sort] The key that onSort receives. Without one, the column does not sort.
 * @property {boolean} [hideLabel] Only screen readers get the label, as for a column of buttons.
 * @property {string} [class]
 */

/**
 * A table. On a phone, each row is a block with its first cell as the title.
 * @template R
 * @param {object} options
 * @param {string} options.label
 * @param {(Column<R> | false | null | undefined)[]} options.columns
 * @param {R[]} options.rows
 * @param {(row: R) => string | number} options.key
 * @param {{key: string, descending: boolean}} [options.sort]
 * @param {(key: string) => void} [options.onSort]
 * @param {Child} [options.empty] Shown in place of a table without rows.
 */
export function table({ label, columns: all, rows, key, sort, onSort, empty }) {
  if (rows.length === 0 && empty) return h("div", { class: "table-empty" }, typeof empty === "string" ? emptyState(empty) : empty);
  const columns = all.flatMap((column) => (column ? [column] : []));
  const headers = columns.map((column) => {
    const sortKey = onSort && column.sort;
    const order = sortKey && sort?.key === sortKey ? (sort.descending ? "descending" : "ascending") : null;
    const text = h("span", { class: column.hideLabel ? "sr-only" : null }, column.label);
    return h(
      "th",
      { scope: "col", class: classes(column.numeric && "num", sortKey && "sortable", column.class), "aria-sort": order },
      sortKey ? h("button", { type: "button", onclick: () => onSort(sortKey) }, text) : text,
    );
  });
  /** @type {(row: R, column: Column<R>) => HTMLElement} */
  const cell = (row, column) =>
    h("td", { class: classes(column.numeric && "num", column.class), "data-label": column.hideLabel ? null : column.label }, column.cell(row));
  const body = rows.map((row) => h("tr", { key: key(row) }, columns.map((column) => cell(row, column))));
  return h(
    "div",
    { class: "table-wrap" },
    h("table", { class: "table", "aria-label": label }, h("thead", null, h("tr", null, headers)), h("tbody", null, body)),
  );
}
