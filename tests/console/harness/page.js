// A page of the console, and the checks that every test gets.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import axe from "axe-core";
import { browser } from "./browser.js";
import { DEADLINE_MS, defer, eventually } from "./lifecycle.js";

/** Text for keys, headers, payloads and reasons. A test fails if the page ever parses it as HTML. */
export const MARKUP = "<b data-injected>bold</b><img data-injected src=x onerror=alert(1)>";

const WIDE = { width: 1280, height: 800 };
const NARROW = { width: 360, height: 740 };

// A refresh while axe runs can make it judge an element that is gone. A real finding is there every time.
const AXE_ATTEMPTS = 3;

/**
 * Opens the console of node at a hash such as "#/topics", and returns the Playwright page.
 *
 * Test t fails at its end on an uncaught exception, a console error, a violation of the Content-Security-Policy,
 * a request to another host, MARKUP parsed as HTML, or a serious finding of axe.
 *
 * Options:
 * - user: who signs in. The default is the node's admin, and null leaves the page signed out.
 * - expectFailures: Chromium logs each failed request as a console error. These regular expressions name the
 *   ones that the test provokes, and are matched against the error's text followed by the URL.
 * - any option of a Playwright context, such as viewport or colorScheme.
 */
export async function openPage(t, node, hash = "#/", { user = node.admin, expectFailures = [], ...options } = {}) {
  const context = await (await browser()).newContext({
    viewport: WIDE,
    locale: "en-US",
    timezoneId: "UTC",
    reducedMotion: "reduce",
    permissions: ["clipboard-read", "clipboard-write"],
    ...options,
  });
  context.setDefaultTimeout(DEADLINE_MS);
  const problems = await watchForProblems(context, new URL(node.url).origin, expectFailures);
  if (process.env.NARAD_TEST_WEB) await serveFrom(context, process.env.NARAD_TEST_WEB);
  const page = await context.newPage();
  defer(t, async () => {
    try {
      if (!page.isClosed()) await checkAccessibility(page);
      assert.deepEqual([...problems], [], `the page had problems:\n${[...problems].join("\n")}`);
    } finally {
      // They explain a test that has already failed, whose error hides the one above.
      for (const problem of problems) t?.diagnostic(problem);
      await context.close();
    }
  });
  await page.goto(`${node.url}/console/${hash}`);
  if (user) await signIn(page, user);
  return page;
}

export async function signIn(page, { username, password }) {
  await page.getByLabel("Username").fill(username);
  await page.getByLabel("Password", { exact: true }).fill(password);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("navigation", { name: "Main" }).waitFor();
}

/** Waits until the page has its heading and nothing on it is still loading. */
export async function waitForPage(page) {
  await page.locator("main:has(h1):not(:has(.loading))").waitFor();
}

/** Waits for the overview's good news, or for the warning that replaces it if this machine's disk is really filling up. */
export async function waitForAllWell(page, text = /^All is well$/) {
  await page.getByText(text).or(page.getByText(/^The disk of n\d is/)).first().waitFor();
}

async function watchForProblems(context, origin, expectFailures) {
  const problems = new Set();
  context.on("weberror", (event) => problems.add(`uncaught: ${event.error().stack || event.error()}`));
  context.on("console", (message) => {
    const line = `${message.text()} ${message.location().url}`;
    const expected = line.startsWith("Failed to load resource") && expectFailures.some((pattern) => pattern.test(line));
    if (message.type() === "error" && !expected) problems.add(`console error: ${line}`);
  });
  context.on("request", (request) => {
    const url = new URL(request.url());
    if (url.protocol !== "data:" && url.origin !== origin) problems.add(`request to another host: ${url}`);
  });
  await context.addInitScript(() => {
    document.addEventListener("securitypolicyviolation", (event) => {
      console.error(`violation of ${event.violatedDirective} by ${event.blockedURI} at ${event.sourceFile}:${event.lineNumber}`);
    });
    new MutationObserver(() => {
      if (document.querySelector("[data-injected]")) console.error("markup from a message became an element");
    }).observe(document, { childList: true, subtree: true });
  });
  return problems;
}

/** Serves the console from a directory, with the node's security policy. A node that is down serves nothing. */
function serveFrom(context, directory) {
  const prefix = "/console/";
  return context.route((url) => url.pathname.startsWith(prefix), async (route) => {
    const url = new URL(route.request().url());
    const index = await fetch(url.origin + prefix, { method: "HEAD" }).catch(() => null);
    if (!index) return route.abort("connectionrefused");
    const file = path.join(directory, url.pathname.slice(prefix.length) || "index.html");
    if (!fs.existsSync(file)) return route.fulfill({ status: 404 });
    return route.fulfill({ path: file, headers: { "Content-Security-Policy": index.headers.get("Content-Security-Policy") ?? "" } });
  });
}

function currentScheme(page) {
  return page.evaluate(() => (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light"));
}

/** Fails on a serious or critical finding of axe. Contrast is checked in light and in dark. */
export async function checkAccessibility(page) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  const scheme = await currentScheme(page);
  const findings = await runAxe(page, {});
  await page.emulateMedia({ colorScheme: scheme === "dark" ? "light" : "dark" });
  findings.push(...(await runAxe(page, { runOnly: ["color-contrast"] })));
  await page.emulateMedia({ colorScheme: scheme });
  assert.ok(findings.length === 0, `axe found at ${page.url()}:\n${findings.join("\n")}`);
}

async function runAxe(page, options) {
  for (let attempt = 1; ; attempt++) {
    const findings = await page.evaluate(async (options) => {
      const transitions = document.getAnimations().filter((animation) => animation.effect.getComputedTiming().endTime !== Infinity);
      transitions.forEach((animation) => animation.finish());
      const { violations } = await window.axe.run({ preload: false, resultTypes: ["violations"], ...options });
      return violations
        .filter(({ impact }) => impact === "serious" || impact === "critical")
        .flatMap(({ id, nodes }) => nodes.slice(0, 3).map((node) => `${id}: ${node.html}\n${node.failureSummary}`));
    }, options);
    if (findings.length === 0 || attempt === AXE_ATTEMPTS) return findings;
  }
}

/**
 * Fails if the page scrolls sideways on a phone. If NARAD_SCREENSHOTS names a directory, it first writes
 * NAME-wide-light.png, NAME-wide-dark.png, NAME-narrow-light.png and NAME-narrow-dark.png there.
 */
export async function screenshots(page, name) {
  const directory = process.env.NARAD_SCREENSHOTS;
  const [viewport, scheme] = [page.viewportSize(), await currentScheme(page)];
  for (const [width, size] of directory ? [["wide", WIDE], ["narrow", NARROW]] : []) {
    await page.setViewportSize(size);
    await page.evaluate(() => scrollTo(0, 0)); // or the sticky top bar is drawn in the middle of the image
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: path.join(directory, `${name}-${width}-${colorScheme}.png`), fullPage: true });
    }
  }
  await page.setViewportSize(NARROW);
  await eventually(async () => {
    const width = await page.evaluate(() => document.documentElement.scrollWidth);
    assert.ok(width <= NARROW.width, `${name} is ${width} px wide on a screen of ${NARROW.width} px`);
  });
  await page.setViewportSize(viewport);
  await page.emulateMedia({ colorScheme: scheme });
}
