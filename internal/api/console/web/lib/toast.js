// Brief messages that confirm an action or report its failure.

import { describeError, isAbort } from "./api.js";
import { h } from "./dom.js";
import { icon } from "./icons.js";

export const MAX_TOASTS = 3;
const TOAST_MS = 6000;

/**
 * Shows text for a few seconds. With the tone "danger", it stays until it is dismissed.
 * @param {string} text
 * @param {"ok" | "danger"} [tone]
 */
export function toast(text, tone = "ok") {
  const region = document.getElementById("toasts");
  const dismiss = () => element.remove();
  /** @type {HTMLElement} */
  const element = h(
    "div",
    { class: `toast ${tone}` },
    icon(tone === "ok" ? "check" : "error"),
    h("span", null, text),
    h("button", { type: "button", class: "btn quiet small", "aria-label": "Dismiss", onclick: dismiss }, icon("close")),
  );
  region?.append(element);
  while (region && region.childElementCount > MAX_TOASTS) region.firstElementChild?.remove();
  if (tone === "ok") setTimeout(dismiss, TOAST_MS);
}

/** @param {unknown} error */
export function toastError(error) {
  if (!isAbort(error)) toast(describeError(error), "danger");
}
