// The frame around the pages: navigation, the signed-in user and the state of the connection.

import { ApiError, apiEvents } from "./lib/api.js";
import { closeDialogs } from "./lib/dialog.js";
import { h, render } from "./lib/dom.js";
import { poll } from "./lib/poll.js";
import { currentRoute } from "./lib/router.js";
import { currentUser, forgetUser, isAdmin, isSignedIn, refreshUser, signOut } from "./lib/session.js";
import { signInView } from "./lib/sign-in.js";
import { toast } from "./lib/toast.js";
import { onTokenChange } from "./lib/token.js";
import { badge, button, errorNotice, notice, pageHeader } from "./lib/ui.js";

/** @typedef {{mount: (page: import("./lib/router.js").Page) => unknown, styles?: string[]}} PageModule */

/** How often the user's grants are read again. */
const USER_POLL_MS = 5000;

/** @type {{path: string, label: string, module: string, detail?: string, adminOnly?: boolean}[]} */
const SECTIONS = [
  { path: "", label: "Overview", module: "overview" },
  { path: "topics", label: "Topics", module: "topics", detail: "topic" },
  { path: "dead-letters", label: "Dead letters", module: "dead-letters" },
  { path: "cluster", label: "Cluster", module: "cluster", adminOnly: true },
  { path: "users", label: "Users", module: "users", adminOnly: true },
];

const byID = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const main = byID("main");

/** Aborted when the page on display is left. */
let visit = new AbortController();
/** The user, with grants, for whom the page on display was built; "" before the server has said who it is. */
let shownFor = "";
let shownSubject = "";
let reloadOnReconnect = false;

/** Ends the page on display, and returns the empty root and the signal of the next one. */
function beginVisit() {
  visit.abort();
  visit = new AbortController();
  reloadOnReconnect = false;
  closeDialogs();
  shownFor = JSON.stringify(currentUser());
  byID("top").hidden = !isSignedIn();
  const root = h("div", { class: "stack" });
  main.replaceChildren(root);
  return { root, signal: visit.signal };
}

/** @param {{expired?: boolean}} [options] */
function showSignIn({ expired = false } = {}) {
  const { root } = beginVisit();
  document.title = "Sign in · Narad";
  render(byID("toasts"));
  root.append(signInView({ expired, onSignedIn: () => showPage({ moveFocus: true }) }));
  root.querySelector("input")?.focus();
}

/** Shows the page that the URL names. */
async function showPage({ moveFocus = false } = {}) {
  if (!isSignedIn()) return showSignIn();
  const { section: path, ...route } = currentRoute();
  const section = SECTIONS.find((candidate) => candidate.path === path);
  const subject = `${path}/${route.params.name}`;
  const switchedTab = subject === shownSubject && main.contains(document.activeElement);
  shownSubject = subject;
  const visibleHeight = innerHeight - (main.firstElementChild?.getBoundingClientRect().top ?? 0);
  const { root, signal } = beginVisit();
  // The page keeps its scroll position while another of its tabs loads.
  if (switchedTab) root.style.minHeight = `${visibleHeight}px`;
  renderTopBar(section);
  document.title = [route.params.name, section?.label ?? "Page not found", "Narad"].filter(Boolean).join(" · ");
  if (moveFocus) main.focus({ preventScroll: true });
  if (moveFocus && switchedTab) focusCurrentTab(root, signal);

  if (!section) {
    const home = h("a", { href: "#/" }, "Go to the overview");
    return render(root, pageHeader({ title: "Page not found" }), h("p", null, "The console has no page at this address. ", home, "."));
  }
  if (section.adminOnly && !isAdmin()) {
    const reason = `This page needs the admin grant, which ${currentUser().username} does not have.`;
    return render(root, pageHeader({ title: section.label }), notice("warn", "Only admins can see this page", reason));
  }
  /** @type {PageModule} */
  let module;
  try {
    module = await import(`./pages/${(route.params.name && section.detail) || section.module}.js`);
    await Promise.all((module.styles ?? []).map(loadStyle));
  } catch (error) {
    if (signal.aborted) return;
    // Browsers remember a failed import until the document is loaded again.
    reloadOnReconnect = byID("connection").hasChildNodes();
    const reload = h("div", null, button("Reload", () => location.reload()));
    render(root, pageHeader({ title: section.label }), notice("danger", "This page could not be loaded from the server"), reload);
    if (!(error instanceof TypeError)) reportError(error);
    return;
  }
  if (!signal.aborted) await module.mount({ root, signal, ...route });
}

/**
 * Gives the focus back to the tab that the user chose, once the new page has drawn it.
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
function focusCurrentTab(root, signal) {
  const observer = new MutationObserver(() => {
    const tab = root.querySelector(".tabs [aria-current]");
    if (!(tab instanceof HTMLElement)) return;
    if (document.activeElement === main) tab.focus();
    observer.disconnect();
  });
  observer.observe(root, { childList: true, subtree: true });
  signal.addEventListener("abort", () => observer.disconnect());
}

/** @type {Map<string, Promise<void>>} */
const styleSheets = new Map();

/** @param {string} href */
function loadStyle(href) {
  const loaded =
    styleSheets.get(href) ??
    new Promise((resolve, reject) => {
      const onerror = () => reject(new TypeError(`failed to load ${href}`));
      document.head.append(h("link", { rel: "stylesheet", href, onload: () => resolve(), onerror }));
    });
  styleSheets.set(href, loaded);
  return loaded;
}

/** @param {(typeof SECTIONS)[number] | undefined} current */
function renderTopBar(current) {
  const { username, securityEnabled } = currentUser();
  const links = SECTIONS.filter((section) => !section.adminOnly || isAdmin()).map((section) =>
    h("a", { href: `#/${section.path}`, "aria-current": section === current ? "page" : null }, section.label),
  );
  render(byID("nav"), links);
  render(
    byID("account"),
    securityEnabled
      ? [h("span", { class: "truncate muted" }, username), button("Sign out", leave, { small: true })]
      : h("span", { title: "Anyone who can reach this server may do everything." }, badge("Security is off")),
  );
}

function leave() {
  signOut().catch((error) => {
    if (error instanceof ApiError && error.status === 401) return;
    toast("You are signed out in this browser, but the server did not confirm it.", "danger");
  });
  showSignIn();
}

/** Reads who the user is, and builds the page again if the user or the grants have changed. */
async function syncUser() {
  await refreshUser();
  if (JSON.stringify(currentUser()) !== shownFor) void showPage();
}

/** @param {unknown} error */
function showStartError(error) {
  if (!shownFor) render(main, h("div", { class: "stack" }, pageHeader({ title: "Narad" }), errorNotice(error)));
}

apiEvents.addEventListener("unreachable", () => {
  const detail = "The console keeps trying. What you see may be out of date.";
  render(byID("connection"), notice("danger", `Lost the connection to ${location.host}`, detail));
});
apiEvents.addEventListener("reachable", () => {
  render(byID("connection"));
  if (reloadOnReconnect) location.reload();
});
apiEvents.addEventListener("unauthorized", () => {
  const { securityEnabled } = currentUser();
  forgetUser();
  showSignIn({ expired: securityEnabled });
});
byID("skip").addEventListener("click", (event) => {
  event.preventDefault(); // the fragment holds the route
  main.focus();
});
addEventListener("hashchange", () => {
  if (isSignedIn()) void showPage({ moveFocus: true });
});

const userPoller = poll(new AbortController().signal, syncUser, { intervalMs: USER_POLL_MS, onError: showStartError });
onTokenChange(userPoller.refresh);
