// The messages on the page of one topic: listing, reading and sending them.
import assert from "node:assert/strict";
import fs from "node:fs";
import { test } from "node:test";
import { checkAccessibility, eventually, MARKUP, openPage, screenshots, startNode } from "./harness/index.js";
import { button, dialog, figure, hasCount, hasText, matches, numbered, open, rejected, rows, showState, submit } from "./harness/topic.js";

const node = await startNode(null, { secured: true });

const encoded = (bytes) => ({ payload: Buffer.from(bytes).toString("base64"), payload_encoding: "base64", partition: 0 });

async function downloaded(page, row) {
  const [download] = await Promise.all([page.waitForEvent("download"), button(row, "Download").click()]);
  return fs.readFileSync(await download.path());
}

test("messages are listed by state, with markup shown as text", async (t) => {
  await node.deadLetters("orders", ["card declined", MARKUP]);
  await node.createTopic("refunds", { max_deliveries: 1, dead_letter_topic: "orders-dlq" });
  await node.deadLetters("refunds", ["from another topic"]);
  await node.produce("orders", [{ payload: { order: 1 } }, { payload: { order: 2 } }]);
  const [retried] = await node.consume("orders", 2);
  await node.nack("orders", [retried], { reason: `timeout ${MARKUP}`, retry_after_ms: 3_600_000 });
  await node.produce("orders", [
    { ...encoded(MARKUP), key: MARKUP, headers: { Tenant: MARKUP, constructor: "plain" } },
    { payload: { order: 4711, items: [{ sku: "A-17", count: 2 }], total: "59.90" }, key: "customer-81", headers: { region: "eu-west" }, partition: 1 },
  ]);
  const page = await openPage(t, node, "#/topics/orders");

  await hasCount(rows(page), 2);
  for (const [label, value] of [["Ready", "2"], ["Leased", "1"], ["Delayed", "1"], ["Dead", "3"]]) await hasText(figure(page, label), value);
  for (const chart of ["Depth", "Rates"]) {
    assert.equal(await page.getByRole("slider", { name: `${chart} over time` }).getAttribute("aria-valuemax"), "119", "the chart opens with its history");
  }
  await matches(page.locator("figure").first(), /Ready\s*2\s*Leased\s*1\s*Delayed\s*1/);
  const first = await open(rows(page).first());
  await hasText(first.locator("pre"), MARKUP);
  await hasText(first.locator(".message-key"), MARKUP);
  assert.deepEqual((await first.locator(".message-headers dd").allTextContents()).sort(), [MARKUP, "plain"]);
  await open(rows(page).last());
  await screenshots(page, "topic");
  await checkAccessibility(page);

  await showState(page, "Leased");
  await matches(rows(page).first(), /1 delivery.*lease ends in/);
  await showState(page, "Delayed");
  await hasText(page.locator(".message-reason"), `timeout ${MARKUP}`);
  await matches(rows(page), /1 delivery.*due in/);
  await showState(page, "Dead");
  await eventually(async () => assert.deepEqual((await page.locator(".message-reason").allTextContents()).sort(), [MARKUP, "card declined"]));
  await matches(await open(rows(page).first()), /Died inorders, partition/);
  assert.match(await page.getByRole("link", { name: "redrive" }).getAttribute("href"), /^#\/dead-letters\/orders-dlq$/);
  await screenshots(page, "topic-dead");

  await page.reload();
  await page.getByText("card declined").waitFor();
});

test("payloads are shown exactly: JSON, text, binary and large ones", async (t) => {
  const json = '{"id":12345678901234567890,"price":1.10,"2":[],"1":"a"}';
  const binary = Buffer.from(Array.from({ length: 64 * 1024 + 1 }, (_, i) => 255 - (i % 256)));
  const medium = JSON.stringify("m".repeat(64 * 1024 - 2));
  const large = `${"x".repeat(1024 * 1024 - 3)}end`;
  await node.createTopic("payloads");
  await node.produce("payloads", [json, "null", "grüße\n2", "\b\x01A", binary, medium, large].map(encoded));
  await node.produce("payloads", [{ ...encoded(`${"s".repeat(2000)}end`), delay_ms: 3_600_000 }]);
  const page = await openPage(t, node, "#/topics/payloads");
  await hasCount(rows(page), 7);

  let row = await open(rows(page).nth(0));
  await hasText(row.locator("pre"), '{\n  "id": 12345678901234567890,\n  "price": 1.10,\n  "2": [],\n  "1": "a"\n}');
  await button(row, "Copy the payload").click();
  await eventually(async () => assert.equal(await page.evaluate(() => navigator.clipboard.readText()), json));
  await button(row, "Text").click();
  await hasText(row.locator("pre"), json);
  await hasText((await open(rows(page).nth(1))).locator("pre"), "null");
  await hasText((await open(rows(page).nth(2))).locator("pre"), "grüße\n2");
  await matches((await open(rows(page).nth(3))).locator("pre"), /^000000 {2}08 01 41 +\.\.A$/);

  row = await open(rows(page).nth(4));
  await button(row, "Load all").click();
  await row.getByText("Download the payload for the rest").waitFor();
  await matches(row.locator("pre"), /^000000 {2}ff fe [^]*\n00fff0 [^\n]*$/);
  assert.deepEqual(await downloaded(page, row), binary);
  await screenshots(page, "topic-payloads");
  await row.locator("summary").click();

  row = await open(rows(page).nth(5));
  await hasText(row.locator("pre"), medium);
  await row.locator("summary").click();
  row = await open(rows(page).nth(6));
  await row.getByText("These are the first 1 KiB.").waitFor();
  await button(row, "Load all").click();
  assert.equal((await downloaded(page, row)).toString(), large);

  await showState(page, "Delayed");
  await hasCount(rows(page), 1);
  await matches((await open(rows(page))).locator("pre"), /^s{2000}end$/);
});

test("the list pages, and keeps an open message and the focus while the topic changes", async (t) => {
  await node.createTopic("paged");
  await node.produce("paged", numbered(20));
  const page = await openPage(t, node, "#/topics/paged");
  const position = rows(page).first().locator(".message-position");
  await hasCount(rows(page), 20);
  assert.equal(await button(page, "Next").count(), 0);

  await node.produce("paged", numbered(21));
  for (const [label, expected] of [["Next", "0:20"], ["Next", "0:40"], ["Previous", "0:20"], ["First", "0:0"]]) {
    await button(page, label).click();
    await hasText(position, expected);
  }

  const summary = rows(page).first().locator("summary");
  await summary.press("Enter");
  await rows(page).first().locator("pre").waitFor();
  await node.ack("paged", await node.consume("paged", 41));
  await hasCount(rows(page), 1);
  await matches(rows(page), /no longer in this list/);
  assert.ok(await summary.evaluate((element) => element === document.activeElement));

  // One more open message than the limit closes the first.
  await node.produce("paged", numbered(20));
  await hasCount(rows(page), 21);
  await rows(page).evaluateAll((all) => all.slice(0, 20).forEach((row) => (row.open = true)));
  await hasCount(page.locator(".message-body"), 20);
  await rows(page).last().locator("summary").click();
  await hasText(position, "0:41");
  await hasCount(page.locator(".message-body"), 20);
});

test("the search for a topic's dead letters among those of others is bounded, and goes on with Next", async (t) => {
  await node.createTopic("shared-dlq");
  await node.produce("shared-dlq", numbered(1100));
  await node.createTopic("rare", { max_deliveries: 1, dead_letter_topic: "shared-dlq" });
  await node.deadLetters("rare", ["the rare one"]);
  const page = await openPage(t, node, "#/topics/rare?state=dead");
  await page.getByText(/^No match among [\d,]+ messages$/).waitFor();
  await button(page, "Next").click();
  await hasText(page.locator(".message-reason"), "the rare one");
});

test("a test message is sent with its key, headers and delay", async (t) => {
  await node.createTopic("outbox");
  const page = await openPage(t, node, "#/topics/outbox");
  const input = (label) => dialog(page).getByLabel(label, { exact: true });
  await page.getByText("No message is waiting").waitFor();
  await screenshots(page, "topic-empty");

  await button(page, "Send a message").click();
  await input("Payload").fill('{"a": "é"');
  await input("Format").selectOption("json");
  await input("Key").fill("k 1");
  await input("Headers").fill("no colon");
  await rejected(page, "Send", /Line 1 of the headers/);
  await input("Headers").fill("Trace-Id: a:b\n\nplace: Zürich");
  await input("Delay").fill("soon");
  await rejected(page, "Send", /Delay must be a duration/);
  await input("Delay").fill("2h");
  await rejected(page, "Send", /not JSON/);
  await screenshots(page, "topic-send");
  await checkAccessibility(page);
  await input("Payload").fill('{"a": "é"}');
  await submit(page, "Send");
  await hasText(figure(page, "Delayed"), "1");
  const [sent] = (await node.api("GET", "/v1/topics/outbox/messages?state=delayed")).messages;
  assert.deepEqual([sent.payload, sent.key, sent.headers], [{ a: "é" }, "k 1", { "Trace-Id": "a:b", place: "Zürich" }]);

  await button(page, "Send a message").click();
  await input("Format").selectOption("base64");
  await input("Payload").fill("not base64!");
  await rejected(page, "Send", /not base64/);
  await input("Payload").fill("/wAB");
  await submit(page, "Send");
  await matches(rows(page), /binary ff 00 01/);

  await button(page, "Send a message").click();
  await input("Payload").fill(" two\nlines ");
  await submit(page, "Send");
  await hasText((await open(rows(page).filter({ hasText: "lines" }))).locator("pre"), " two\nlines ");
});
