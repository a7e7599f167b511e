// Modal dialogs. The browser traps focus in them, closes them on Escape and gives focus back.

import { describeError } from "./api.js";
import { h, render } from "./dom.js";
import { toastError } from "./toast.js";
import { button, field, notice } from "./ui.js";

/** @typedef {import("./dom.js").Child} Child */

let dialogCount = 0;

/**
 * Shows a form. Resolves to the result of submit, or to undefined if the user cancels. If submit
 * throws, the dialog shows the error and stays open.
 * @template T
 * @param {object} options
 * @param {string} options.title
 * @param {Child} options.body
 * @param {string} options.submitLabel
 * @param {(data: FormData, form: HTMLFormElement) => T | Promise<T>} options.submit
 * @param {boolean} [options.danger]
 * @param {boolean} [options.wide]
 * @param {boolean} [options.cancellable] Whether there is a Cancel button. True by default.
 * @param {(form: HTMLFormElement) => boolean} [options.ready] Whether the form may be submitted.
 * @returns {Promise<T | undefined>}
 */
export function formDialog({ title, body, submitLabel, submit, danger, wide, cancellable = true, ready = () => true }) {
  const id = `dialog-title-${++dialogCount}`;
  const content = h("div", { class: "dialog-body stack" });
  const problem = h("div", { class: "dialog-problem" });
  const cancel = button("Cancel", () => busy || dialog.close());
  const confirm = h("button", { type: "submit", class: danger ? "btn danger solid" : "btn primary" }, submitLabel);
  const actions = h("div", { class: "dialog-actions" }, cancellable && cancel, confirm);
  const form = h("form", null, h("h2", { id }, title), content, problem, actions);
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog", { class: wide ? "wide" : null, "aria-labelledby": id }, form);
  let busy = false;
  /** @type {T | undefined} */
  let result;

  render(content, body);
  confirm.disabled = !ready(form);
  form.addEventListener("input", () => (confirm.disabled = !ready(form)));
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (busy) return;
    busy = true;
    confirm.setAttribute("aria-busy", "true");
    render(problem);
    try {
      result = await submit(new FormData(form), form);
      dialog.close();
    } catch (error) {
      if (dialog.open) render(problem, notice("danger", describeError(error)));
      else toastError(error);
    } finally {
      busy = false;
      confirm.removeAttribute("aria-busy");
    }
  });
  dialog.addEventListener("cancel", (event) => busy && event.preventDefault());
  document.body.append(dialog);
  dialog.showModal();
  // Content that scrolls must be reachable by keyboard.
  if (content.scrollHeight > content.clientHeight) content.tabIndex = 0;
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(result);
    });
  });
}

/**
 * Asks before an action, and resolves to whether the user confirmed and the action succeeded.
 * @param {object} options
 * @param {string} options.title
 * @param {Child} options.body
 * @param {string} options.confirmLabel
 * @param {boolean} [options.danger]
 * @param {string} [options.typeToConfirm] Text that the user must type first.
 * @param {() => unknown} [options.action]
 */
export async function confirmDialog({ title, body, confirmLabel, danger, typeToConfirm, action }) {
  const typed = h("input", { autocomplete: "off", autocapitalize: "none", spellcheck: false });
  const confirmed = await formDialog({
    title,
    danger,
    body: [paragraph(body), typeToConfirm && field(["Type ", h("code", null, typeToConfirm), " to confirm"], typed)],
    submitLabel: confirmLabel,
    ready: () => !typeToConfirm || typed.value.trim() === typeToConfirm,
    submit: async () => {
      await action?.();
      return true;
    },
  });
  return confirmed === true;
}

/**
 * Shows body until the user closes the dialog.
 * @param {{title: string, body: Child, wide?: boolean}} options
 */
export async function infoDialog({ title, body, wide }) {
  await formDialog({ title, body: paragraph(body), wide, submitLabel: "Close", cancellable: false, submit: () => {} });
}

/** Closes every dialog as if it were cancelled. */
export function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
}

/**
 * Wraps running text in a paragraph, so that it is one item of the dialog's column.
 * @param {Child} body
 */
function paragraph(body) {
  return [body].flat().some((child) => typeof child === "string" && child) ? h("div", null, body) : body;
}
