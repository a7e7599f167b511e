// The dialogs that create, change and delete a user.

import { del, post, put, url } from "../../lib/api.js";
import { confirmDialog, formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { currentUser } from "../../lib/session.js";
import { toast } from "../../lib/toast.js";
import { field, notice } from "../../lib/ui.js";
import { grantFields, hasAdminGrant, readGrants } from "./grants.js";

/** @typedef {{username: string, grants?: import("./grants.js").Grant[], root?: boolean, updated_at_ms: number}} User */

/** With security off, every caller has the rights of root. */
function isRoot() {
  return currentUser().root || !currentUser().securityEnabled;
}

/** @param {User} user */
export function isSelf(user) {
  return user.username === currentUser().username;
}

/**
 * Reports whether the signed-in admin may give user a password or an access key. Only root may do that for root.
 * @param {User} user
 */
export function mayActAs(user) {
  return !user.root || isRoot();
}

/** @param {string} label */
function passwordFields(label) {
  /** @param {string} name */
  const input = (name) => h("input", { name, type: "password", required: true, autocomplete: "new-password" });
  return h("div", { class: "form-grid" }, field(label, input("password"), "At most 72 bytes."), field("Repeat the password", input("repeated")));
}

/** @param {FormData} data */
function readPassword(data) {
  if (data.get("password") !== data.get("repeated")) throw new Error("The two passwords differ.");
  return String(data.get("password"));
}

export async function createUser() {
  const name = h("input", { name: "username", required: true, autocomplete: "off", autocapitalize: "none", spellcheck: false });
  await formDialog({
    title: "Create a user",
    wide: true,
    body: [field("Username", name, "Up to 64 letters, digits, dots, hyphens and underscores."), passwordFields("Password"), grantFields({}, isRoot())],
    submitLabel: "Create user",
    submit: async (data) => {
      const username = String(data.get("username")).trim();
      await post("/v1/users", { username, password: readPassword(data), grants: readGrants(data) });
      toast(`Created ${username}.`);
    },
  });
}

/** @param {User} user */
export async function editGrants(user) {
  const { username } = user;
  const losesAdmin = hasAdminGrant(user) && !isRoot();
  await formDialog({
    title: `Grants of ${username}`,
    wide: true,
    danger: losesAdmin,
    body: [
      losesAdmin && notice("warn", `${username} will no longer be an admin`, "Only the root user can keep or give back that grant."),
      grantFields(user, isRoot()),
    ],
    submitLabel: "Save grants",
    submit: async (data) => {
      await put(url`/v1/users/${username}/grants`, { grants: readGrants(data) });
      toast(`Saved the grants of ${username}.`);
    },
  });
}

/** @param {User} user */
export async function changePassword(user) {
  const { username } = user;
  await formDialog({
    title: `Change the password of ${username}`,
    body: [
      h("p", null, "Clients that send the old password are rejected at once. Access keys keep working.", isSelf(user) && " You will have to sign in again."),
      user.root && notice("warn", "A lost root password cannot be recovered"),
      passwordFields("New password"),
    ],
    submitLabel: "Change password",
    submit: async (data) => {
      await put(url`/v1/users/${username}/password`, { new_password: readPassword(data) });
      toast(`Changed the password of ${username}.`);
    },
  });
}

/** @param {User} user */
export async function deleteUser({ username }) {
  await confirmDialog({
    title: `Delete the user ${username}?`,
    body: `The password and the access keys of ${username} stop working at once. The user's topics stay, without an owner. This cannot be undone.`,
    confirmLabel: "Delete user",
    danger: true,
    typeToConfirm: username,
    action: async () => {
      await del(url`/v1/users/${username}`);
      toast(`Deleted ${username}.`);
    },
  });
}
