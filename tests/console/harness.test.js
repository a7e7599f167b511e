// The harness's own checks: each must fail a test that breaks it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MARKUP, openPage, startNode } from "./harness/index.js";

const node = await startNode(null, { secured: true });

const faults = {
  "a console error": [/console error: boom/, (page) => page.evaluate(() => console.error("boom"))],
  "an uncaught exception": [/uncaught: .*boom/, (page) => page.evaluate(() => reportError(new Error("boom")))],
  "a policy violation": [
    /violation of style-src/,
    (page) =>
      page.evaluate(() => new Promise((resolve) => {
        document.addEventListener("securitypolicyviolation", () => resolve());
        document.body.setAttribute("style", "margin: 0");
      })),
  ],
  "a request to another host": [
    /request to another host/,
    async (page, t) => {
      const other = await startNode(t);
      await (await page.context().newPage()).goto(`${other.url}/healthz`);
    },
  ],
  "markup that becomes an element": [
    /became an element/,
    (page) => page.evaluate((name) => document.body.toggleAttribute(name) && document.body.append(""), /data-\w+/.exec(MARKUP)[0]),
  ],
  "a serious finding of axe": [/button-name/, (page) => page.evaluate(() => document.body.append(document.createElement("button")))],
};

for (const [name, [expected, provoke]] of Object.entries(faults)) {
  test(`${name} fails a test`, async (t) => {
    let end;
    const inner = { after: (hook) => (end = hook), diagnostic() {} };
    await provoke(await openPage(inner, node, "#/", { user: null }), t);
    await assert.rejects(end(), expected);
  });
}
