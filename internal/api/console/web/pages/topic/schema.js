// A topic's schema, its earlier versions, and the dialogs that change it.

import { get, patch, url } from "../../lib/api.js";
import { confirmDialog, formDialog, infoDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { indentJSON, rawJSON } from "../../lib/json.js";
import { canManage } from "../../lib/session.js";
import { toast, toastError } from "../../lib/toast.js";
import { button, card, copyButton, emptyState, field } from "../../lib/ui.js";
import { checkJSON, text, VERBATIM } from "./form.js";

/** @typedef {import("./types.js").Topic} Topic */

/**
 * A topic whose schema was removed keeps its version number.
 * @param {{schema_text?: string}} holder
 */
const schemaOf = ({ schema_text: source }) => (source && source !== "null" ? indentJSON(source) : "");

/** @param {Topic} topic */
function editDialog(topic) {
  const current = schemaOf(topic);
  return formDialog({
    title: `Schema of ${topic.name}`,
    submitLabel: "Save",
    wide: true,
    body: field("JSON Schema", h("textarea", { name: "schema", class: "mono", rows: "16", required: true, value: current, placeholder: '{"type": "object"}', ...VERBATIM }),
      current ? "A new version must accept every payload that the current one accepts." : "New payloads that do not match are rejected."),
    submit: async (form) => {
      const typed = text(form, "schema");
      checkJSON("The schema", typed);
      await patch(url`/v1/topics/${topic.name}`, { schema: rawJSON(typed), schema_base_version: topic.schema_version });
      toast(`Saved the schema of ${topic.name}.`);
      return true;
    },
  });
}

/** @param {Topic} topic */
function removeDialog({ name, schema_version: version }) {
  return confirmDialog({
    title: `Remove the schema of ${name}?`,
    body: `${name} then accepts every payload, JSON or not.`,
    confirmLabel: "Remove",
    danger: true,
    action: async () => {
      await patch(url`/v1/topics/${name}`, { schema: null, schema_base_version: version });
      toast(`Removed the schema of ${name}.`);
    },
  });
}

/** @param {Topic} topic */
async function historyDialog({ name }) {
  const { versions } = /** @type {{versions: {version: number, schema_text?: string}[]}} */ (await get(url`/v1/topics/${name}/schema`));
  const newestFirst = versions.toReversed();
  const shown = h("pre", { class: "code topic-schema", tabindex: "0" });
  /** @param {number} index */
  const show = (index) => { shown.textContent = schemaOf(newestFirst[index] ?? {}) || "No schema"; };
  show(0);
  /** @param {Event} event */
  const onchange = (event) => show(/** @type {HTMLSelectElement} */ (event.currentTarget).selectedIndex);
  await infoDialog({
    title: `Schema versions of ${name}`,
    wide: true,
    body: [field("Version", h("select", { onchange }, newestFirst.map(({ version }) => h("option", {}, String(version))))), shown],
  });
}

/**
 * @param {Topic} topic
 * @param {(dialog: Promise<unknown>) => unknown} after Refreshes the page when a dialog has made a change.
 */
export function schemaCard(topic, after) {
  const schema = schemaOf(topic);
  const manage = canManage(topic);
  const actions = [
    schema ? copyButton(schema, "Copy the schema") : null,
    topic.schema_version > 1 ? button("Versions", () => historyDialog(topic).catch(toastError), { small: true }) : null,
    manage && schema ? button("Remove", () => after(removeDialog(topic)), { small: true }) : null,
    manage ? button(schema ? "Edit" : "Add a schema", () => after(editDialog(topic)), { small: true }) : null,
  ];
  return card({ title: schema ? `Schema, version ${topic.schema_version}` : "Schema", actions },
    schema ? h("pre", { class: "code topic-schema", tabindex: "0" }, schema) : emptyState("No schema", "A payload can be any bytes."));
}
