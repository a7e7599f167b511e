// The dialog with a user's access keys for the SQS API. The server audits every listing of keys,
// so the list is loaded when the dialog opens and after a change, and is not polled.

import { del, get, post, url } from "../../lib/api.js";
import { confirmDialog, formDialog, infoDialog } from "../../lib/dialog.js";
import { h, keep, render } from "../../lib/dom.js";
import { formatTime } from "../../lib/format.js";
import { badge, button, copyButton, errorNotice, field, loading, notice, table } from "../../lib/ui.js";
import { mayActAs } from "./account.js";

/**
 * @typedef {object} AccessKey
 * @property {string} access_key_id
 * @property {string} [secret_access_key] Only in the response that generated it.
 * @property {number} created_at_ms
 * @property {string} created_by
 * @property {"current" | "previous" | "unreadable"} encryption
 */

const MAX_KEYS = 5;

/** @param {import("./account.js").User} user */
export async function manageAccessKeys(user) {
  const { username } = user;
  const region = keep(h("div", { class: "stack" }, loading()));

  async function reload() {
    try {
      render(region, view((await get(url`/v1/users/${username}/access-keys`)).access_keys));
    } catch (error) {
      render(region, errorNotice(error), h("div", { class: "row" }, button("Try again", reload)));
    }
  }

  /** @param {AccessKey[]} keys */
  function view(keys) {
    /** @param {AccessKey} key */
    const revoke = ({ access_key_id: id }) =>
      button("Revoke", () => revokeKey(username, id).then(reload), { kind: "danger", small: true, label: `Revoke ${id}` });
    const add =
      keys.length < MAX_KEYS
        ? button("Add a key", () => addKey(username).then(reload), { icon: "plus" })
        : h("p", { class: "muted" }, `A user can have at most ${MAX_KEYS} keys. Revoke one to add another.`);
    return [
      h("p", { class: "muted" }, `SQS clients sign their requests with an access key. A key has the grants of ${username}.`),
      encryptionNotices(keys),
      table({
        label: "Access keys",
        rows: keys,
        key: (key) => key.access_key_id,
        empty: "No access keys",
        columns: [
          { label: "Access key ID", cell: (key) => h("div", { class: "row" }, h("code", { class: "break" }, key.access_key_id), encryptionBadge(key)) },
          { label: "Added", cell: (key) => formatTime(key.created_at_ms) },
          { label: "By", cell: (key) => key.created_by },
          { label: "Actions", hideLabel: true, numeric: true, cell: revoke },
        ],
      }),
      mayActAs(user) && h("div", { class: "row" }, add),
    ];
  }

  void reload();
  await infoDialog({ title: `Access keys of ${username}`, body: region, wide: true });
}

/** @param {AccessKey} key */
function encryptionBadge({ encryption }) {
  if (encryption === "unreadable") return badge("unreadable", "danger");
  return encryption === "previous" && badge("previous secret", "warn");
}

/** @param {AccessKey[]} keys */
function encryptionNotices(keys) {
  const states = new Set(keys.map((key) => key.encryption));
  return [
    states.has("unreadable") &&
      notice("danger", "An unreadable key does not work on this node", "Restore the cluster secret that encrypted it, or revoke the key and add a new one."),
    states.has("previous") &&
      notice("warn", "A key still needs the previous cluster secret", h("p", null, "Run ", h("code", null, "narad remote reencrypt"), " before you remove that secret.")),
  ];
}

/** @param {string} username */
async function addKey(username) {
  /** @type {(name: string, type: string) => HTMLElement} */
  const input = (name, type) => h("input", { name, type, class: "mono", autocomplete: type === "password" ? "new-password" : "off", spellcheck: false });
  /** @type {AccessKey | undefined} */
  const key = await formDialog({
    title: `Add an access key for ${username}`,
    body: [
      h("p", null, "Narad generates the key and shows its secret once. A cluster's first key moves it to data format 3, which rules out a rollback to a release without access keys."),
      h(
        "details",
        null,
        h("summary", null, "Use a key that your clients already have"),
        h(
          "div",
          { class: "stack chosen-key" },
          field("Access key ID", input("id", "text"), "3 to 128 letters and digits."),
          field("Secret access key", input("secret", "password"), "16 to 128 random letters and digits."),
        ),
      ),
    ],
    submitLabel: "Add key",
    submit: (data) => {
      const [id, secret] = ["id", "secret"].map((name) => String(data.get(name)).trim() || undefined);
      return post(url`/v1/users/${username}/access-keys`, { access_key_id: id, secret_access_key: secret });
    },
  });
  if (key?.secret_access_key) await showSecret(username, key.access_key_id, key.secret_access_key);
}

/**
 * @param {string} username
 * @param {string} id
 * @param {string} secret
 */
function showSecret(username, id, secret) {
  const variables = `AWS_ACCESS_KEY_ID=${id}\nAWS_SECRET_ACCESS_KEY=${secret}`;
  return infoDialog({
    title: `New access key for ${username}`,
    wide: true,
    body: [
      notice("warn", "Copy the secret now", "It cannot be shown again."),
      h("div", { class: "command new-key" }, h("code", null, variables), copyButton(variables, "Copy the key and its secret")),
    ],
  });
}

/**
 * @param {string} username
 * @param {string} id
 */
function revokeKey(username, id) {
  return confirmDialog({
    title: `Revoke this key of ${username}?`,
    body: ["Requests that are signed with ", h("code", { class: "break" }, id), " are rejected at once. This cannot be undone."],
    confirmLabel: "Revoke key",
    danger: true,
    action: () => del(url`/v1/users/${username}/access-keys/${id}`),
  });
}
