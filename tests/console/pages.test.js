// What holds for every page: with few and many topics, with few grants, and while a node is lost.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  checkAccessibility, eventually, manyTopics, MARKUP, openPage, screenshots, startCluster, startNode, waitForPage,
} from "./harness/index.js";

const TABS = ["partitions", "children", "settings", "schema"];

// The largest list shows 50 rows, however many topics there are.
const MAX_ROWS = 60;

const main = (page) => page.getByRole("main");
const showsText = (page, text) => main(page).getByText(text).first().waitFor();

/** Goes to a hash as a link does, and waits for the page that replaces the current one. */
async function visit(page, hash) {
  await page.evaluate((hash) => new Promise((resolve) => {
    if (location.hash === hash) return resolve();
    addEventListener("hashchange", () => resolve(), { once: true });
    location.hash = hash;
  }), hash);
  await waitForPage(page);
}

/** Visits each hash, and expects the page to show its text, to report no failure and to fit on a phone. */
async function tour(page, name, expected, alsoCheck = () => {}) {
  for (const [hash, text] of Object.entries(expected)) {
    await visit(page, hash);
    await showsText(page, text);
    const content = await main(page).innerText();
    assert.doesNotMatch(content, /could not be loaded|Not allowed|\bundefined\b|\bNaN\b|\[object /, hash);
    assert.ok((await main(page).getByRole("row").count()) <= MAX_ROWS, `${hash} has too many rows`);
    await alsoCheck(hash, content);
    await checkAccessibility(page);
    await screenshots(page, `${name}${hash.replace(/\W+/g, "-").replace(/-$/, "")}`);
  }
}

/** Creates the topics orders, mail and mail-dlq. */
async function threeTopics(node) {
  await node.createTopic("orders");
  await node.produce("orders", [{ payload: MARKUP, key: MARKUP, headers: { note: MARKUP } }, { payload: { id: 2 } }]);
  await node.deadLetters("mail", ["smtp timeout", MARKUP]);
}

test("every page with no topics, and then with three", async (t) => {
  const node = await startNode(t, { secured: true });
  const page = await openPage(t, node);
  await tour(page, "none", {
    "#/": /produce/,
    "#/topics": "No topics yet",
    "#/dead-letters": /No dead/i,
    "#/cluster": "n1",
    "#/users": "1 user",
  });
  await threeTopics(node);
  await tour(page, "three", {
    "#/": "orders",
    "#/topics": "3 topics",
    "#/topics/orders": "<b data-injected>",
    "#/dead-letters": "mail",
    "#/dead-letters/mail-dlq": MARKUP,
    "#/cluster": "n1",
    "#/users": "1 user",
  });
});

test("every page with 5,000 topics", async (t) => {
  const node = await manyTopics(t);
  await node.produce("topic-4999", [{ payload: "the last topic" }]);
  await node.api("PATCH", "/v1/topics/topic-4000", { max_deliveries: 3, dead_letter_topic: "topic-4001" });
  await node.deadLetters("topic-4000", ["smtp timeout"]);
  await tour(await openPage(t, node), "many", {
    "#/": "topic-4999",
    "#/topics": "5,000 topics",
    "#/topics/topic-4999": "the last topic",
    "#/dead-letters": "topic-4001",
    "#/cluster": "n1",
    "#/users": "1 user",
  });
});

test("every page as a user with few grants, and as a user with none", async (t) => {
  const node = await startNode(t, { secured: true });
  await threeTopics(node);
  const user = await node.createUser("reader", [{ action: "read", patterns: ["orders"] }]);
  // No failure is expected: a page must not even ask for what the user may not see.
  const page = await openPage(t, node, "#/", { user });
  assert.deepEqual(await page.getByRole("navigation", { name: "Main" }).getByRole("link").allTextContents(), ["Overview", "Topics", "Dead letters"]);

  const offersNothing = async (hash, content) => {
    assert.doesNotMatch(content, /\bmail\b|smtp/, hash);
    const changes = /^(Create|Send|Pause|Resume|Seek|Purge|Delete|Edit|Add|Attach|Detach|Set|Redrive)\b/;
    assert.deepEqual(await main(page).getByRole("button", { name: changes }).allTextContents(), [], hash);
  };
  await tour(page, "reader", {
    "#/": "orders",
    "#/topics": "1 topic",
    "#/topics/orders": "<b data-injected>",
    "#/dead-letters": /No dead/i,
    "#/cluster": "Only admins can see this page",
    "#/users": "Only admins can see this page",
  }, offersNothing);
  for (const tab of TABS) {
    await visit(page, `#/topics/orders/${tab}`);
    await offersNothing(tab, await main(page).innerText());
  }

  await visit(page, "#/topics");
  await node.api("PUT", "/v1/users/reader/grants", { grants: [] });
  await tour(page, "nobody", { "#/topics": /grant/, "#/": /grant/ }, offersNothing);
});

test("every page states that another node was killed, and recovers when it is back", async (t) => {
  const [node, , victim] = await startCluster(t, { secured: true });
  await node.createTopic("orders", { partitions: 6 });
  await node.produce("orders", 12);
  await node.deadLetters("mail", Array(6).fill("smtp timeout"));
  const page = await openPage(t, node, "#/", { expectFailures: [/ 50[234] /] });
  await showsText(page, "orders");
  const warnings = main(page).locator(".notice.warn, .notice.danger, .problems");

  await victim.kill();
  for (const hash of ["#/", "#/topics", "#/topics/orders", "#/dead-letters", "#/dead-letters/mail-dlq", "#/cluster"]) {
    await visit(page, hash);
    await warnings.getByText(victim.id).first().waitFor();
    await checkAccessibility(page);
    await screenshots(page, `lost${hash.replace(/\W+/g, "-").replace(/-$/, "")}`);
  }
  await visit(page, "#/users");
  await showsText(page, "1 user");

  await visit(page, "#/topics");
  await victim.start();
  await eventually(async () => {
    const content = await main(page).innerText();
    assert.match(content, /orders\s+12\b/);
    assert.doesNotMatch(content, /n3|≥/);
  });
});

test("every page states that its own node was killed, keeps what it showed, and recovers", async (t) => {
  const node = await startNode(t, { secured: true });
  await threeTopics(node);
  const page = await openPage(t, node, "#/", { expectFailures: [/net::ERR_/, / 503 /] });
  const lost = page.getByText("Lost the connection");
  const expected = {
    "#/": "orders",
    "#/topics": "orders",
    "#/topics/orders": "<b data-injected>",
    "#/dead-letters/mail-dlq": "smtp timeout",
    "#/cluster": "n1",
    "#/users": "1 user",
  };
  for (const [hash, text] of Object.entries(expected)) {
    await visit(page, hash);
    await showsText(page, text);
    await node.kill();
    await lost.waitFor();
    await showsText(page, "Not up to date");
    await showsText(page, text);
    await checkAccessibility(page);
    await node.start();
    await lost.waitFor({ state: "detached" });
    await main(page).getByText("Not up to date").first().waitFor({ state: "detached" });
    await showsText(page, text);
  }
});
