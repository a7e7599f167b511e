// The page of one topic. Tests check an action's effect through the API, because a toast may be gone before a busy machine sees it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, eventually, MARKUP, openPage, screenshots, startCluster, startNode, waitForPage } from "./harness/index.js";
import { button, dialog, figure, hasCount, hasText, matches, numbered, open, rejected, rows, showState, showTab, submit } from "./harness/topic.js";

const node = await startNode(null, { secured: true });

const describe = (name) => node.api("GET", `/v1/topics/${name}`);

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
  const kept = (await n1.api("GET", "/v1/topics/single")).partition_stats.find((p) => p.owner_node !== lost.id);
  await n1.produce("single", [{ payload: "later", partition: kept.index, delay_ms: 3_600_000 }]);
  await lost.kill();
  await page.getByText(`No response from ${lost.id}.`).waitFor();
  await page.getByText("This list is incomplete").waitFor();
  await hasText(figure(page, "Ready"), "?");
  await hasText(figure(page, "Delayed"), "≥ 1");
  assert.equal(await page.getByText("No message is waiting").count(), 0);
  await showTab(page, "Partitions");
  await page.getByText("Leader unavailable").first().waitFor();
  await screenshots(page, "topic-node-lost");
  await page.setViewportSize({ width: 360, height: 740 });
  const overflowing = (badges) => badges.filter((badge) => badge.getBoundingClientRect().right > badge.closest("td").getBoundingClientRect().right + 1).length;
  await eventually(async () => assert.equal(await page.locator("td .badge").evaluateAll(overflowing), 0));
});
