// Shows a user's grants, and edits them as one list of patterns for each action.

import { h } from "../../lib/dom.js";
import { checkbox, field } from "../../lib/ui.js";

/** @typedef {{action: string, patterns?: string[]}} Grant */
/** @typedef {{grants?: Grant[], root?: boolean}} Grantee */

const ACTIONS = [
  { action: "produce", label: "Produce", allows: "Send and cancel messages." },
  { action: "consume", label: "Consume", allows: "Lease, ack and nack messages. Includes Read." },
  { action: "read", label: "Read", allows: "Peek at and replay messages." },
  { action: "create", label: "Create", allows: "Create topics, and manage those topics." },
];

const MAX_SHOWN_PATTERNS = 8;

/** @param {Grantee} user */
export function hasAdminGrant(user) {
  return user.grants?.some((grant) => grant.action === "admin") ?? false;
}

/**
 * A user may have several grants of one action. They allow the same as one grant with all their patterns.
 * @param {Grantee} user
 * @param {string} action
 */
function patternsOf(user, action) {
  return [...new Set(user.grants?.flatMap((grant) => (grant.action === action && grant.patterns) || []))];
}

/** @param {Grantee} user */
export function grantSummary(user) {
  if (user.root || hasAdminGrant(user)) return "Everything";
  const rows = ACTIONS.flatMap(({ action, label }) => {
    const patterns = patternsOf(user, action);
    if (patterns.length === 0) return [];
    const shown = patterns.slice(0, MAX_SHOWN_PATTERNS).map((pattern) => h("code", null, pattern));
    const hidden = patterns.length - shown.length;
    return [h("dt", null, label), h("dd", null, shown, hidden > 0 && h("span", { class: "muted" }, `and ${hidden} more`))];
  });
  return rows.length === 0 ? h("span", { class: "muted" }, "None") : h("dl", { class: "grant-list" }, rows);
}

/**
 * The form fields that readGrants reads.
 * @param {Grantee} user
 * @param {boolean} offerAdmin
 */
export function grantFields(user, offerAdmin) {
  const inputs = ACTIONS.map(({ action, label, allows }) => {
    const value = patternsOf(user, action).join(", ");
    return field(label, h("input", { name: action, value, class: "mono", autocomplete: "off", autocapitalize: "none", spellcheck: false }), allows);
  });
  return h(
    "fieldset",
    { class: "grant-fields stack" },
    h("legend", null, "Topics that the user may use"),
    h(
      "p",
      { class: "muted small" },
      ["Separate names with commas. ", h("code", null, "orders-*"), " matches a prefix, and ", h("code", null, "*"), " matches every topic."],
    ),
    h("div", { class: "form-grid" }, inputs),
    offerAdmin && checkbox("Admin: may do everything, and manage users and the cluster", { name: "admin", checked: hasAdminGrant(user) }),
  );
}

/**
 * @param {FormData} data
 * @returns {Grant[]}
 */
export function readGrants(data) {
  const grants = ACTIONS.flatMap(({ action }) => {
    const patterns = [...new Set(String(data.get(action)).split(/[\s,]+/).filter(Boolean))];
    return patterns.length === 0 ? [] : [{ action, patterns }];
  });
  return data.has("admin") ? [{ action: "admin" }, ...grants] : grants;
}
