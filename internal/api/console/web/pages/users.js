// The Users page: who may sign in, and what each user may do.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { formatTime, plural } from "../lib/format.js";
import { watch } from "../lib/poll.js";
import { currentUser } from "../lib/session.js";
import { badge, button, card, emptyState, notice, pageHeader, pager, table } from "../lib/ui.js";
import { changePassword, createUser, deleteUser, editGrants, isSelf, mayActAs } from "./users/account.js";
import { grantSummary, hasAdminGrant } from "./users/grants.js";
import { manageAccessKeys } from "./users/keys.js";

/** @typedef {import("./users/account.js").User} User */

export const styles = ["css/users.css"];

const PAGE_SIZE = 50;

/** @param {import("../lib/router.js").Page} page */
export function mount(page) {
  let search = page.query.get("q") ?? "";
  let offset = 0;

  /** @type {(signal: AbortSignal) => Promise<User[]>} */
  const load = (signal) => get("/v1/users", { signal });
  const live = watch(page, load, view, { header });

  /** @returns {HTMLElement} */
  function header() {
    return pageHeader({
      title: "Users",
      subtitle: "Who may use this server, and on which topics.",
      actions: button("Create user", () => createUser().then(live.refresh), { kind: "primary", icon: "plus" }),
    });
  }

  /** @param {User[]} users */
  function view(users) {
    return [!currentUser().securityEnabled && securityOffNotice(), users.length === 0 ? card(null, emptyState("No users")) : list(users)];
  }

  /** @param {User[]} users */
  function list(users) {
    const needle = search.trim().toLowerCase();
    const matches = users.filter((user) => user.username.toLowerCase().includes(needle));
    if (offset >= matches.length) offset = Math.max(0, Math.ceil(matches.length / PAGE_SIZE) - 1) * PAGE_SIZE;
    return [
      h(
        "div",
        { class: "toolbar" },
        h("input", { type: "search", value: search, placeholder: "Search users", "aria-label": "Search users", oninput: onSearch }),
        h("span", { class: "muted" }, plural(matches.length, "user")),
      ),
      card(
        { flush: true },
        table({
          label: "Users",
          rows: matches.slice(offset, offset + PAGE_SIZE),
          key: (user) => user.username,
          empty: "No user has such a name",
          columns: [
            { label: "User", class: "user-name", cell: nameCell },
            { label: "Grants", class: "user-grants", cell: grantSummary },
            { label: "Changed", class: "nowrap user-changed", cell: (user) => h("span", { class: "muted" }, formatTime(user.updated_at_ms)) },
            { label: "Actions", class: "user-actions", hideLabel: true, cell: actionsCell },
          ],
        }),
        pager({ offset, limit: PAGE_SIZE, total: matches.length, onChange: showFrom }),
      ),
    ];
  }

  /** @param {Event} event */
  function onSearch(event) {
    search = /** @type {HTMLInputElement} */ (event.currentTarget).value;
    page.setQuery({ q: search });
    showFrom(0);
  }

  /** @param {number} first */
  function showFrom(first) {
    offset = first;
    live.redraw();
  }

  /** @param {User} user */
  function actionsCell(user) {
    /** @type {(text: string, label: string, run: (user: User) => Promise<void>, kind?: "danger") => HTMLElement} */
    const action = (text, label, run, kind) => button(text, () => run(user).then(live.refresh), { kind, small: true, label });
    const name = user.username;
    const changeable = !user.root && !isSelf(user);
    return h(
      "div",
      { class: "row" },
      currentUser().securityEnabled && action("Access keys", `Access keys of ${name}`, manageAccessKeys),
      mayActAs(user) && action("Password", `Password of ${name}`, changePassword),
      changeable && action("Grants", `Grants of ${name}`, editGrants),
      changeable && action("Delete", `Delete ${name}`, deleteUser, "danger"),
    );
  }
}

/** @param {User} user */
function nameCell(user) {
  return h(
    "div",
    { class: "row" },
    h("strong", { class: "break" }, user.username),
    user.root ? badge("root", "info") : hasAdminGrant(user) && badge("admin", "info"),
    isSelf(user) && badge("you"),
  );
}

function securityOffNotice() {
  return notice(
    "warn",
    "Security is off",
    "Every request is allowed, grants are not enforced, and the SQS API accepts any key. " +
      "If users exist when you turn security on, the root user is not created, so make one of them an admin.",
  );
}
