import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, eventually, MANY_TOPICS, manyTopics, openPage, screenshots, startCluster, startNode, waitForAllWell } from "./harness/index.js";

const statValue = (page, label) => page.locator(".stat", { has: page.getByText(label, { exact: true }) }).locator(".stat-value");
const expectStat = (page, label, value) => eventually(async () => assert.equal(await statValue(page, label).textContent(), value));
const firstColumn = (page, name) => page.getByRole("table", { name }).locator("td:first-child a").allTextContents();

test("an empty server shows commands that send and receive a first message", async (t) => {
  const node = await startNode(t);
  const page = await openPage(t, node);
  await page.getByRole("heading", { name: "Send your first message" }).waitFor();
  await waitForAllWell(page);
  await page.getByText("Security is off").waitFor();
  assert.equal(await page.getByRole("button", { name: "Sign out" }).count(), 0);
  await screenshots(page, "overview-empty");
  await checkAccessibility(page);

  const commands = await page.locator(".steps code").allTextContents();
  await page.locator(".steps").getByRole("button", { name: "Copy the command" }).first().click();
  await eventually(async () => assert.equal(await page.evaluate(() => navigator.clipboard.readText()), commands[0]));

  const [create, produce, consume] = commands.map((line) => {
    const [, path, body] = new RegExp(`^curl '?${node.url}([^\\s']+)'?(?: \\\\\\n  -H 'Content-Type: application/json' -d '(.*)')?$`).exec(line);
    return () => (body ? node.api("POST", path, JSON.parse(body)) : node.api("GET", path));
  });
  await create();
  await produce();
  await expectStat(page, "Ready", "1");
  await eventually(async () => assert.deepEqual((await consume())?.payload, { id: 1 }));
});

test("three topics: the verdict, the totals and the lists follow the server", async (t) => {
  const node = await startNode(t, { secured: true });
  for (const name of ["orders", "invoices"]) await node.createTopic(name);
  await node.produce("orders", 1200);
  await node.consume("orders", 4);
  const page = await openPage(t, node);
  await expectStat(page, "Ready", "1,196");
  await expectStat(page, "Leased", "4");
  await page.getByRole("slider", { name: "Messages per second over time" }).waitFor();

  await node.produce("invoices", 3);
  await node.api("PATCH", "/v1/topics/invoices", { paused: true });
  await node.deadLetters("mail", ["timeout", "bounced"]);
  await page.getByText("invoices is paused, with 3 ready messages.").waitFor();
  await page.getByText("mail has 2 dead letters.").waitFor();
  await expectStat(page, "Dead letters", "2");
  await eventually(async () => assert.deepEqual(await firstColumn(page, "Topics with the oldest waiting messages"), ["orders", "invoices"]));
  assert.deepEqual(await firstColumn(page, "Topics with dead letters"), ["mail"]);
  assert.equal(await page.getByText("All is well").count(), 0);
  await screenshots(page, "overview");

  const review = page.getByRole("link", { name: "Review the dead letters of mail" });
  assert.equal(await review.getAttribute("href"), "#/dead-letters/mail-dlq");
  await review.focus();
  await node.produce("orders", 1);
  await expectStat(page, "Ready", "1,200");
  assert.ok(await review.evaluate((link) => link === document.activeElement), "a refresh took the focus");

  await t.test("a user sees only the topics of their grants", async (t) => {
    const user = await node.createUser("ann", [{ action: "consume", patterns: ["ord*"] }]);
    const page = await openPage(t, node, "#/", { user });
    await expectStat(page, "Topics", "1");
    await expectStat(page, "Dead letters", "0");
    assert.deepEqual(await firstColumn(page, "Topics with the oldest waiting messages"), ["orders"]);

    await node.api("PUT", "/v1/users/ann/grants", { grants: [{ action: "read", patterns: ["none"] }] });
    await page.getByText("No topics to show").waitFor();
    assert.equal(await page.getByRole("button", { name: "Create topic" }).count(), 0);

    await node.api("PUT", "/v1/users/ann/grants", { grants: [{ action: "create", patterns: ["ann-*"] }] });
    await page.getByText('{"name":"ann-orders"}').waitFor();
    assert.equal(await page.locator(".steps li").count(), 1);
  });

  await t.test("a message that waits for five minutes is reported", async () => {
    let age = 0;
    await page.route("**/v1/stats?*filter=waiting*", async (route) => {
      const json = await node.api("GET", route.request().url().slice(node.url.length));
      for (const row of json.topics) Object.assign(row, { oldest_ready_age_ms: age, rates: { produced: 0, delivered: 0, acked: 0 } });
      await route.fulfill({ json });
    });
    age = 299_999;
    await page.getByRole("cell", { name: "4 min 59 s" }).first().waitFor();
    assert.equal(await page.getByText("the oldest has waited").count(), 0);
    age = 300_000;
    await page.getByText("orders has 1,197 ready messages, and the oldest has waited 5 min. No consumer is taking them.").waitFor();
    await page.unrouteAll({ behavior: "ignoreErrors" });
  });
});

test("5,000 topics: only the five oldest are listed", async (t) => {
  const node = await manyTopics(t);
  for (let i = 0; i < 6; i++) await node.produce(`topic-499${i}`, 1);
  const page = await openPage(t, node);
  await expectStat(page, "Topics", MANY_TOPICS.toLocaleString("en-US"));
  await page.getByRole("link", { name: "See all 6 topics" }).waitFor();
  assert.equal((await firstColumn(page, "Topics with the oldest waiting messages")).length, 5);
});

test("a killed node is stated, and its figures are not shown as exact", async (t) => {
  const [n1, , n3] = await startCluster(t);
  await n1.createTopic("orders", { partitions: 6 });
  const page = await openPage(t, n1, "#/", { expectFailures: [/503/] });
  await waitForAllWell(page, "All 3 nodes are up.");
  await n3.kill();
  await page.getByRole("list", { name: "Problems" }).getByText(/^n3 is (not responding|down)$/).waitFor();
  await expectStat(page, "Ready", "≥ 0");
  assert.equal(await page.getByText("All is well").count(), 0);
  await screenshots(page, "overview-node-lost");
});
