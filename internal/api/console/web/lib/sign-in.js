// The sign-in form.

import { ApiError, describeError } from "./api.js";
import { h, render } from "./dom.js";
import { signIn } from "./session.js";
import { field, notice } from "./ui.js";

/** @param {{expired: boolean, onSignedIn: () => unknown}} options */
export function signInView({ expired, onSignedIn }) {
  const username = h("input", { name: "username", required: true, autocomplete: "username", autocapitalize: "none", spellcheck: false });
  const password = h("input", { name: "password", type: "password", required: true, autocomplete: "current-password" });
  const submit = h("button", { type: "submit", class: "btn primary" }, "Sign in");
  const status = h("div", { class: "sign-in-status" });
  if (expired) {
    const detail = "A sign-in also ends when the user's password changes. Sign in again to continue.";
    render(status, h("div", { role: "alert" }, notice("warn", "Your sign-in has expired", detail)));
  }

  /** @param {SubmitEvent} event */
  async function onsubmit(event) {
    event.preventDefault();
    if (submit.hasAttribute("aria-busy")) return;
    submit.setAttribute("aria-busy", "true");
    try {
      await signIn(username.value.trim(), password.value);
      onSignedIn();
    } catch (error) {
      status.replaceChildren(notice("danger", explain(error)));
      password.focus();
      password.select();
    } finally {
      submit.removeAttribute("aria-busy");
    }
  }

  return h(
    "div",
    { class: "sign-in stack" },
    h("img", { src: "favicon.svg", alt: "", width: 44, height: 44 }),
    h("div", null, h("h1", null, "Sign in to Narad"), h("p", { class: "muted break" }, location.host)),
    h("form", { class: "card stack", method: "post", onsubmit }, status, field("Username", username), field("Password", password), submit),
    !isSecureContext && notice("warn", "This connection is not encrypted", "Others on the network can read your password."),
    h(
      "p",
      { class: "muted small" },
      "On a new server, the user is ",
      h("code", null, "admin"),
      ". Its password is the value of ",
      h("code", null, "NARAD_ADMIN_PASSWORD"),
      ", or is in the file ",
      h("code", null, "admin-password"),
      " in the data directory.",
    ),
  );
}

/** @param {unknown} error */
function explain(error) {
  if (!(error instanceof ApiError)) return describeError(error);
  if (error.kind !== "http") return "The server cannot be reached.";
  if (error.status === 401) return "The username or password is wrong.";
  if (error.code === "too_many_failed_attempts") return "Too many failed attempts. Wait a moment, then try again.";
  return describeError(error);
}
