import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, eventually, manyTopics, MARKUP, openPage, screenshots, startNode } from "./harness/index.js";
import { expectRows } from "./harness/tables.js";

const node = await startNode(null, { secured: true });
const TIMEOUT = "smtp: dial tcp mail.example.com:587: i/o timeout";
const repeat = (reason, count) => Array(count).fill(reason);

async function redrive(page, fields = {}) {
  await page.getByRole("button", { name: "Redrive", exact: true }).click();
  for (const [label, text] of Object.entries(fields)) await page.getByRole("dialog").getByLabel(label).fill(text);
  await page.getByRole("button", { name: "Start redrive" }).click();
}

test("dead letters are grouped by reason, and a failed job shows its error", async (t) => {
  const page = await openPage(t, node, "#/dead-letters");
  await page.getByText("No dead-letter topics").waitFor();
  await node.deadLetters("mail", [...repeat(TIMEOUT, 4), ...repeat(MARKUP, 2), ""]);
  await node.createTopic("invoices", { max_deliveries: 3 });
  await expectRows(page, "Dead-letter topics", ["Topic", "Most common reason", "Dead letters"], [
    ["mail-dlq", `${TIMEOUT} 4 of 7`, "7"],
    ["invoices.dead", "–", "0"],
  ]);
  await screenshots(page, "dead-letters");

  await page.getByRole("link", { name: "mail-dlq" }).click();
  await expectRows(page, "Failure reasons", ["Reason", "Messages", "Died in"], [
    [TIMEOUT, "4", "mail"],
    [MARKUP, "2", "mail"],
    ["No reason given The lease expired, or the nack had no reason.", "1", "mail"],
  ]);
  const messages = page.locator("details.message");
  await eventually(async () => assert.equal(await messages.count(), 7));
  await page.getByRole("button", { name: MARKUP }).click();
  await eventually(async () => assert.equal(await messages.count(), 2));
  await messages.first().locator("summary").first().click();
  assert.ok((await messages.first().innerText()).includes(MARKUP));
  await screenshots(page, "dead-letters-topic");
  await page.getByRole("button", { name: "Show all" }).click();
  await eventually(async () => assert.equal(await messages.count(), 7));
});

test("a redrive asks first, and moves the letters back or elsewhere", async (t) => {
  await node.deadLetters("sms", repeat("no credit", 5));
  await node.createTopic("parked");
  const page = await openPage(t, node, "#/dead-letters/sms-dlq", { expectFailures: [/404.*\/redrive$/] });
  await redrive(page, { Destination: "nowhere", Limit: "2" });
  const dialog = page.getByRole("dialog", { name: "Redrive sms-dlq?" });
  await dialog.getByText(/not found.*nowhere/).waitFor();
  await checkAccessibility(page);
  await screenshots(page, "dead-letters-dialog");
  await dialog.getByLabel("Destination").fill("parked");
  await dialog.getByRole("button", { name: "Start redrive" }).click();
  await page.getByText("2 of 2 moved").waitFor();
  await expectRows(page, "Failure reasons", ["Messages"], [["3"]]);

  await redrive(page);
  await page.getByText("3 of 3 moved").waitFor();
  await page.getByText("No dead letters", { exact: true }).waitFor();
  await eventually(async () => assert.deepEqual([(await node.depth("parked")).ready, (await node.depth("sms")).ready], [2, 3]));
  await page.getByText("1 earlier redrive").click();
  await expectRows(page, "Earlier redrives", ["Result", "Destination", "Moved"], [["Completed", "parked", "2"]]);
});

test("groups say when they come from a sample, and a slow redrive can be stopped", async (t) => {
  await node.deadLetters("push", repeat("token expired", 1000));
  const page = await openPage(t, node, "#/dead-letters/push-dlq");
  await expectRows(page, "Failure reasons", ["Messages"], [["1,000"]]);
  assert.equal(await page.getByText("From a sample").count(), 0);
  await node.deadLetters("push", ["token expired"]);
  await page.getByText("From a sample: the first 1,000 of 1,001 dead letters").waitFor();

  await redrive(page, { "Messages per second": "1" });
  await page.getByText(/^[1-9]\d* of 1,001 moved/).waitFor();
  await page.getByRole("progressbar", { name: "Redrive progress" }).waitFor();
  assert.ok(await page.getByRole("button", { name: "Redrive", exact: true }).isDisabled());
  await screenshots(page, "dead-letters-redrive");
  await page.getByRole("button", { name: "Stop", exact: true }).click();
  await page.getByRole("dialog", { name: "Stop the redrive of push-dlq?" }).getByRole("button", { name: "Stop redrive" }).click();
  await page.getByText("Stopped", { exact: true }).waitFor();
  assert.equal((await node.api("GET", "/v1/topics/push-dlq/redrive")).state, "cancelled");
});

test("a letter that cannot be moved is reported", async (t) => {
  await node.deadLetters("gone", ["boom"]);
  await node.api("DELETE", "/v1/topics/gone");
  await node.createTopic("other", { dead_letter_topic: "gone-dlq" });
  const page = await openPage(t, node, "#/dead-letters/gone-dlq");
  await redrive(page);
  await page.getByText("1 message could not be moved").waitFor();
  await page.getByText((await node.api("GET", "/v1/topics/gone-dlq/redrive")).last_failure).waitFor();
});

test("grants decide who reads and who redrives", async (t) => {
  await node.deadLetters("seen", ["visible"]);
  await node.deadLetters("secret", ["classified"]);
  const user = await node.createUser("ann", [{ action: "read", patterns: ["seen-dlq"] }, { action: "produce", patterns: ["secret*", "seen"] }]);
  const page = await openPage(t, node, "#/dead-letters/seen-dlq", { user });
  await expectRows(page, "Failure reasons", ["Reason"], [["visible"]]);
  assert.equal(await page.getByRole("button", { name: "Redrive" }).count(), 0);
  await page.getByRole("navigation", { name: "Breadcrumb" }).getByRole("link").click();
  await expectRows(page, "Dead-letter topics", ["Topic", "Most common reason"], [
    ["secret-dlq", "You may not read its messages"],
    ["seen-dlq", "visible 1 of 1"],
  ]);
  await page.getByRole("link", { name: "secret-dlq" }).click();
  await page.getByText("You may not read these messages").waitFor();
});

test("the dead letters among 5,000 topics are found", async (t) => {
  const big = await manyTopics(t);
  await big.deadLetters("zebra", repeat("stripes", 101));
  const page = await openPage(t, big, "#/dead-letters");
  await expectRows(page, "Dead-letter topics", ["Most common reason", "Dead letters"], [["stripes 100 of the first 100", "101"]]);
});
