// The page of one topic. Tests check an action's effect through the API, because a toast may be gone before a busy machine sees it.
import assert from "node:assert/strict";
import fs from "node:fs";
import { test } from "node:test";
import { checkAccessibility, eventually, MARKUP, openPage, screenshots, startCluster, startNode, waitForPage } from "./harness/index.js";

const node = await startNode(null, { secured: true });

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const dialog = (page) => page.getByRole("dialog");
const rows = (page) => page.locator("details.message");
const figure = (page, label) => page.locator(".stat", { has: page.getByText(label, { exact: true }) }).locator(".stat-value");
const showState = (page, label) => page.getByRole("group", { name: "State of the messages" }).getByRole("button", { name: label }).click();
const showTab = (page, name) => page.getByRole("navigation", { name: "Sections of the topic" }).getByRole("link", { name }).click();
const describe = (name) => node.api("GET", `/v1/topics/${name}`);
const hasText = (locator, text) => eventually(async () => assert.equal(await locator.textContent(), text));
const matches = (locator, pattern) => eventually(async () => assert.match(await locator.textContent(), pattern));
const hasCount = (locator, count) => eventually(async () => assert.equal(await locator.count(), count));
const encoded = (bytes) => ({ payload: Buffer.from(bytes).toString("base64"), payload_encoding: "base64", partition: 0 });
const numbered = (count) => Array.from({ length: count }, (_, n) => ({ payload: { n }, partition: 0 }));

async function submit(page, label) {
  await button(dialog(page), label).click();
  await dialog(page).waitFor({ state: "detached" });
}

async function rejected(page, label, pattern) {
  await button(dialog(page), label).click();
  await matches(dialog(page).getByRole("alert"), pattern);
}

async function open(row) {
  await row.locator("summary").click();
  await row.locator("pre").waitFor();
  return row;
}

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

test("pause, resume, purge, seek and delete ask first and name the topic", async (t) => {
  await node.createTopic("jobs", { max_in_flight_per_partition: 1 });
  await node.produce("jobs", numbered(4));
  await node.consume("jobs", 1);
  await node.produce("jobs", [{ payload: "other", partition: 1 }]);
  // A refresh that is under way when the topic is deleted gets a 404.
  const page = await openPage(t, node, "#/topics/jobs", { expectFailures: [/404.*\/v1\/topics\/jobs/] });
  const ask = async (label) => {
    await button(page, label).click();
    await matches(dialog(page).getByRole("heading"), new RegExp(`^${label} (in )?jobs\\?$`));
  };
  const hasDepth = (ready, leased) => eventually(async () => {
    const depth = await node.depth("jobs");
    assert.deepEqual([depth.ready, depth.leased], [ready, leased]);
  });

  await page.getByText("Ready messages wait for leases to end").waitFor();
  await ask("Pause");
  await submit(page, "Pause");
  await page.getByText("Delivery is paused").waitFor();
  assert.equal((await describe("jobs")).paused, true);
  await button(page, "Resume").click();
  await button(page, "Pause").waitFor();
  assert.ok(!(await describe("jobs")).paused);

  await ask("Purge");
  await screenshots(page, "topic-purge");
  await checkAccessibility(page);
  await submit(page, "Cancel");
  await hasDepth(4, 1);
  await ask("Purge");
  await dialog(page).getByLabel("Partition").selectOption("1");
  await submit(page, "Purge");
  await hasDepth(3, 1);
  await ask("Purge");
  await dialog(page).getByLabel("Also discard leased").check();
  await submit(page, "Purge");
  await hasDepth(0, 0);

  await ask("Seek");
  await dialog(page).getByLabel("How long ago").fill(" ");
  await rejected(page, "Seek", /How long ago must be/);
  await dialog(page).getByLabel("How long ago").fill("1d");
  await screenshots(page, "topic-seek");
  await submit(page, "Seek");
  await hasDepth(5, 0);
  for (const [to, ready] of [["newest", 0], ["time", 5], ["newest", 0], ["oldest", 5]]) {
    await ask("Seek");
    await dialog(page).getByLabel("Deliver from").selectOption(to);
    if (to === "time") await dialog(page).getByLabel("Time", { exact: true }).fill("2020-01-01T00:00");
    await submit(page, "Seek");
    await hasDepth(ready, 0);
  }

  await ask("Seek");
  await dialog(page).getByLabel("Deliver from").selectOption("newest");
  await dialog(page).getByLabel("Partition").selectOption("1");
  await submit(page, "Seek");
  await hasDepth(4, 0);
  await ask("Purge");
  await dialog(page).getByLabel("from disk").check();
  const [purge] = await Promise.all([page.waitForRequest(/\/purge\?/), submit(page, "Purge")]);
  assert.equal(new URL(purge.url()).searchParams.get("storage"), "true");
  await hasDepth(0, 0);

  await ask("Delete");
  assert.ok(await button(dialog(page), "Delete").isDisabled());
  await dialog(page).getByRole("textbox").fill("jobs");
  await submit(page, "Delete");
  await page.waitForURL(/#\/topics$/);
  await assert.rejects(describe("jobs"), { status: 404 });
  await page.goto(`${node.url}/console/#/topics/jobs`);
  await page.getByText("There is no topic jobs").waitFor();
});

test("settings and the schema are shown and changed", async (t) => {
  await node.createTopic("tuned", { retention_ms: 7 * 86_400_000 });
  const page = await openPage(t, node, "#/topics/tuned/settings", { expectFailures: [/40[09].*\/v1\/topics\/tuned$/] });
  const input = (label) => dialog(page).getByLabel(label, { exact: true });
  const setting = (label) => page.locator(".topic-settings dl > div", { hasText: label }).locator("dd");
  await hasText(setting("Retention"), "7 d");

  await button(page, "Edit settings").click();
  await node.api("PATCH", "/v1/topics/tuned", { max_in_flight_per_partition: 77 });
  await input("Max deliveries").fill("many");
  await rejected(page, "Save", /Max deliveries must be a whole number/);
  await input("Max deliveries").fill("1001");
  await rejected(page, "Save", /max_deliveries/);
  await input("Max deliveries").fill("5");
  await input("Visibility timeout").fill("1m30s");
  await input("Retry backoff").fill("1s, 5m");
  await input("Partitions").fill("51");
  await input("Retention").fill("2d");
  await screenshots(page, "topic-edit");
  await checkAccessibility(page);
  const question = page.getByRole("dialog", { name: "Discard old messages of tuned?" });
  await button(page, "Save").click();
  await button(question, "Cancel").click();
  await page.getByText("Nothing was saved.").waitFor();
  assert.equal((await describe("tuned")).retention_ms, 7 * 86_400_000);
  await button(page, "Save").click();
  await button(question, "Save and discard").click();
  await hasCount(dialog(page), 0);
  const saved = await describe("tuned");
  assert.deepEqual(
    [saved.max_deliveries, saved.visibility_timeout_ms, saved.retry_backoff_ms, saved.retention_ms, saved.max_in_flight_per_partition],
    [5, 90_000, [1000, 300_000], 172_800_000, 77]);
  await hasText(setting("Dead-letter topic"), "tuned.dead");
  await screenshots(page, "topic-settings");

  await showTab(page, "Partitions");
  await hasCount(page.locator("tbody tr"), 50);
  await button(page, "Next").click();
  await hasCount(page.locator("tbody tr"), 1);

  await showTab(page, "Schema");
  await button(page, "Add a schema").click();
  await input("JSON Schema").fill("{");
  await rejected(page, "Save", /not JSON/);
  await input("JSON Schema").fill(`{"title":"${MARKUP}","type":"integer","maximum":12345678901234567891}`);
  await submit(page, "Save");
  await matches(page.locator(".topic-schema"), /"maximum": 12345678901234567891/);
  await button(page, "Edit").click();
  await input("JSON Schema").fill('{"type":"string"}');
  await rejected(page, "Save", /compatib/);
  await input("JSON Schema").fill('{"type":["integer","string"]}');
  await submit(page, "Save");
  await page.getByRole("heading", { name: "Schema, version 2" }).waitFor();
  await button(page, "Copy the schema").click();
  await eventually(async () => assert.deepEqual(JSON.parse(await page.evaluate(() => navigator.clipboard.readText())), { type: ["integer", "string"] }));
  await screenshots(page, "topic-schema");
  await button(page, "Versions").click();
  await input("Version").selectOption("1");
  await matches(dialog(page).locator("pre"), /data-injected/);
  await submit(page, "Close");
  await button(page, "Remove").click();
  await submit(page, "Remove");
  await page.getByText("No schema").waitFor();
});

test("an owner changes a topic, and an emptied setting gets the value that its field shows", async (t) => {
  const user = await node.createUser("olga", [{ action: "create", patterns: ["own*"] }, { action: "produce", patterns: ["own"] }]);
  const limits = { retention_ms: 86_400_000, max_age_ms: 86_400_000, delay_ms: 1000, dedup_window_ms: 60_000, max_deliveries: 3, retry_backoff_ms: [1000], min_in_sync: 1 };
  const defaults = ["visibility_timeout_ms", "max_in_flight_per_partition", "max_acked_ahead_per_partition"];
  await node.api("POST", "/v1/topics", { name: "own", ...limits, ...Object.fromEntries(defaults.map((name) => [name, 7000])) }, { as: user });
  const fresh = await node.createTopic("untouched");
  const page = await openPage(t, node, "#/topics/own/settings", { user });
  await button(page, "Edit settings").click();
  assert.deepEqual(await page.locator(".page-header button").allTextContents(), ["Send a message", "Pause", "Seek", "Purge", "Delete"]);
  const unset = [...Object.keys(limits), "dead_letter_topic"];
  for (const name of [...unset, ...defaults]) await dialog(page).locator(`[name=${name}]`).clear();
  await submit(page, "Save");
  const saved = await describe("own");
  assert.deepEqual(unset.filter((name) => saved[name]), []);
  assert.deepEqual(defaults.map((name) => saved[name]), defaults.map((name) => fresh[name]));
});

test("a dead-letter topic that is in use is not deleted, and its page stays current", async (t) => {
  await node.deadLetters("sms", ["no signal"]);
  const page = await openPage(t, node, "#/topics/sms-dlq", { expectFailures: [/409.*\/v1\/topics\/sms-dlq$/] });
  await button(page, "Delete").click();
  await dialog(page).getByRole("textbox").fill("sms-dlq");
  await rejected(page, "Delete", /dead-letter topic/);
  await submit(page, "Cancel");
  await node.deadLetters("sms", ["no credit"]);
  await hasText(figure(page, "Ready"), "2");
});

test("a remote child shows where it sends, and its lag", async (t) => {
  const west = await startNode(t, { secured: true });
  const env = { NARAD_REMOTES_ALLOW_ADDRESSES: "127.0.0.1/32", NARAD_REMOTES_ALLOWED_PORTS: new URL(west.url).port };
  const east = await startNode(t, { secured: true, env });
  await Promise.all([east, west].map((each) => each.createTopic("orders")));
  const user = await west.createUser("replication-from-east", [{ action: "produce", patterns: ["orders"] }]);
  await east.api("POST", "/v1/remotes", { name: "west", url: west.url, ...user });
  await eventually(() => east.api("POST", "/v1/topics/orders/children", { child: "orders-west", remote: "west", remote_topic: "orders" }));
  await west.kill();
  await east.produce("orders", 12);
  const page = await openPage(t, east, "#/topics/orders-west");
  await page.getByText("Sends the messages of orders to orders on the remote west").waitFor();
  await matches(page.getByRole("list", { name: "Children" }), /^12 behindorders-westto orders on the remote west/);
  await screenshots(page, "topic-remote");
});

test("children are drawn with their lag", async (t) => {
  await node.createTopic("events");
  await node.createTopic("events-audit", { parent: "events" });
  await node.createTopic("events-later", { parent: "events", fanout_delay_ms: 3_600_000 });
  await node.produce("events", 7);
  const page = await openPage(t, node, "#/topics/events");
  await showTab(page, "Children");
  const edges = page.getByRole("list", { name: "Children" }).getByRole("listitem");
  await hasText(edges.first(), "up to dateevents-audit");
  await hasText(edges.last(), "7 behindevents-latercopied after 1 h");
  await screenshots(page, "topic-children");

  await page.getByRole("link", { name: "events-later" }).click();
  await page.getByText("Child of events").waitFor();
  await matches(page.locator(".graph-node.current"), /^events-later/);
  assert.equal(await button(page, "Send a message").count(), 0, "a delay child takes no produces");
});

test("a user with few grants is offered only what the grants allow", async (t) => {
  await node.deadLetters("mail", ["bounced"]);
  await node.produce("mail", 1);
  await node.createTopic("inbox", { parent: "mail" });
  await node.createTopic("secret");
  await node.deadLetters("texts", ["too long"]);
  const user = await node.createUser("ann", [{ action: "read", patterns: ["mail", "texts-dlq"] }, { action: "produce", patterns: ["inbox"] }]);
  const page = await openPage(t, node, "#/topics/mail", { user, expectFailures: [/403.*\/v1\/topics\/secret$/] });
  const offered = () => page.locator(".page-header").getByRole("button").allTextContents();

  await hasCount(rows(page), 1);
  assert.deepEqual(await offered(), []);
  await page.getByText("no grant on mail-dlq").waitFor();
  await showState(page, "Dead");
  await page.getByText("That needs a read or consume grant on mail-dlq.").waitFor();
  for (const [tab, text] of [["Settings", "Visibility timeout"], ["Schema", "No schema"]]) {
    await showTab(page, tab);
    await page.getByText(text).waitFor();
    assert.equal(await page.locator(".topic-panel button").count(), 0);
  }

  await showTab(page, "Settings");
  await page.locator(".topic-settings").getByText("mail-dlq").waitFor();
  assert.equal(await page.locator(".topic-settings a").count(), 0);

  await page.goto(`${node.url}/console/#/topics/texts-dlq`);
  await matches(await open(rows(page).filter({ hasText: "too long" })), /Died intexts, partition/);
  assert.equal(await rows(page).getByRole("link").count(), 0);

  await page.goto(`${node.url}/console/#/topics/inbox`);
  await page.getByText("That needs a read or consume grant on inbox.").waitFor();
  assert.deepEqual(await offered(), ["Send a message"]);
  await page.goto(`${node.url}/console/#/topics/secret`);
  await page.getByText("Not allowed", { exact: true }).waitFor();
});

test("partitions show their leader and replicas, and a lost node is stated", async (t) => {
  const nodes = await startCluster(t);
  const [n1] = nodes;
  // An election can fail a create that is applied all the same.
  const create = (name, settings) => eventually(() => n1.createTopic(name, settings).catch((error) => assert.equal(error.status, 409)));
  await create("replicated", { replicas: 3 });
  await create("single", { partitions: 6 });
  const page = await openPage(t, n1, "#/topics/replicated/partitions", { expectFailures: [/(421|50[23]).*\/v1\//] });
  await waitForPage(page);
  await eventually(async () => {
    const { partition_stats: partitions } = await n1.api("GET", "/v1/topics/replicated");
    const cells = await page.locator("tbody tr").evaluateAll((all) => all.map((row) => [...row.cells].slice(1, 4).map((cell) => cell.textContent)));
    assert.deepEqual(cells, partitions.map((p) => ["OK", p.owner_node, p.replicas.join("")]));
  });
  await screenshots(page, "topic-partitions");

  await page.goto(`${n1.url}/console/#/topics/single`);
  await page.getByText("No message is waiting").waitFor();
  const lost = await eventually(async () => {
    const leaders = (await n1.api("GET", "/v1/topics/single")).partition_stats.map((p) => p.owner_node);
    return nodes.slice(1).find(({ id }) => leaders.includes(id)) ?? assert.fail("n1 leads every partition");
  });
  await lost.kill();
  await page.getByText(`No response from ${lost.id}.`).waitFor();
  await page.getByText("This list is incomplete").waitFor();
  await hasText(figure(page, "Ready"), "?");
  assert.equal(await page.getByText("No message is waiting").count(), 0);
  await showTab(page, "Partitions");
  await page.getByText("Leader unavailable").first().waitFor();
  await screenshots(page, "topic-node-lost");
});
