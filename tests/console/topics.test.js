import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, eventually, manyTopics, MARKUP, openPage, screenshots, startNode } from "./harness/index.js";
import { expectRows, readRows } from "./harness/tables.js";

const names = (page, expected) => expectRows(page, "Topics", ["Topic"], expected.map((name) => [name]));
const numbered = (from, count, step = 1) => Array.from({ length: count }, (_, i) => `topic-${String(from + i * step).padStart(4, "0")}`);

test("an empty server says how to start, and a topic can be created", async (t) => {
  const node = await startNode(t);
  const page = await openPage(t, node, "#/topics", { expectFailures: [/400.*\/v1\/topics$/] });
  await page.getByText("No topics yet").waitFor();
  await page.getByText("narad produce orders").waitFor();
  await screenshots(page, "topics-empty");

  await page.getByRole("button", { name: "Create topic" }).click();
  const dialog = page.getByRole("dialog");
  const create = dialog.getByRole("button", { name: "Create", exact: true });
  await dialog.getByLabel("Name").fill("not a name");
  await create.click();
  await dialog.getByText("A name may have only letters").waitFor();
  await dialog.getByLabel("Name").fill("..");
  await dialog.getByLabel("Retention").fill("soon");
  await create.click();
  await dialog.getByText("“soon” is not a duration").waitFor();
  await dialog.getByLabel("Retention").fill("2d");
  await create.click();
  await dialog.getByText("is not allowed").waitFor();
  await checkAccessibility(page);
  await screenshots(page, "topics-create");

  for (const [label, text] of Object.entries({ Name: "jobs", "Max deliveries": "4", "Retry backoff": "1s, 1m", "Visibility timeout": "45s", Partitions: "5" })) {
    await dialog.getByLabel(label).fill(text);
  }
  await dialog.getByLabel("in order").check();
  await create.click();
  await page.getByRole("heading", { name: "jobs", level: 1 }).waitFor();
  const { retention_ms, max_deliveries, retry_backoff_ms, visibility_timeout_ms, partitions, ordering } = await node.api("GET", "/v1/topics/jobs");
  assert.deepEqual([retention_ms, max_deliveries, retry_backoff_ms, visibility_timeout_ms, partitions, ordering], [172_800_000, 4, [1000, 60_000], 45_000, 5, "key"]);
});

test("the list follows the counts, and shows each user their own topics", async (t) => {
  const node = await startNode(t, { secured: true });
  await node.createTopic("orders");
  await node.deadLetters("mail", ["timeout", "timeout"]);
  await node.produce("orders", 10);
  const leased = await node.consume("orders", 5);
  await node.nack("orders", leased.slice(0, 2), { retry_after_ms: 3_600_000 });
  const page = await openPage(t, node, "#/topics");
  const columns = ["Topic", "Ready", "Leased", "Delayed", "Dead"];
  const mail = [["mail", "0", "0", "0", "2"], ["mail-dlq Dead letters", "2", "0", "0", "–"]];
  await expectRows(page, "Topics", columns, [...mail, ["orders", "5", "3", "2", "–"]]);

  const link = page.getByRole("link", { name: "orders", exact: true });
  await link.focus();
  await node.produce("orders", 1200);
  await node.api("PATCH", "/v1/topics/orders", { paused: true });
  await expectRows(page, "Topics", columns, [...mail, ["orders Paused", "1,205", "3", "2", "–"]]);
  assert.ok(await link.evaluate((element) => element === document.activeElement), "a refresh took the focus");
  await eventually(async () => {
    await node.produce("orders", 1);
    assert.match((await readRows(page, "Topics", ["Produced"]))[2][0], /[1-9].*\/s/);
    assert.ok((await page.getByRole("row", { name: "orders" }).locator(".sparkline:not(.idle)").count()) > 0);
  });
  await screenshots(page, "topics");

  await page.getByRole("button", { name: "Waiting" }).click();
  await names(page, ["orders Paused"]);
  await page.getByRole("button", { name: "With dead letters" }).click();
  await names(page, ["mail"]);
  await page.getByRole("link", { name: "2 dead letters of mail" }).click();
  await page.getByRole("heading", { name: "mail-dlq", level: 1 }).waitFor();

  const user = await node.createUser("ann", [{ action: "produce", patterns: ["mail"] }]);
  const limited = await openPage(t, node, "#/topics", { user });
  await expectRows(limited, "Topics", ["Topic", "Dead"], [["mail", "hidden"]]);
  assert.equal(await limited.getByRole("button", { name: "Create topic" }).count(), 0);
});

test("5,000 topics are searched, sorted and paged", async (t) => {
  const node = await manyTopics(t);
  await node.produce("topic-4321", 7);
  await node.produce("topic-2500", 3);
  const page = await openPage(t, node, "#/topics?page=9999");
  await names(page, numbered(4950, 50));
  await page.getByRole("button", { name: "Previous" }).click();
  await names(page, numbered(4900, 50));
  await page.getByRole("button", { name: /^Topic\b/ }).click();
  await names(page, numbered(4999, 50, -1));
  await page.getByRole("button", { name: "Ready" }).click();
  await names(page, ["topic-4321", "topic-2500", ...numbered(0, 48)]);

  const search = page.getByRole("searchbox", { name: "Search topics" });
  await search.pressSequentially("C-432");
  const found = ["topic-4321", "topic-4320", ...numbered(4322, 8)];
  await names(page, found);
  await page.getByText("10 of 5,000 topics").waitFor();
  await page.reload();
  await names(page, found);
  assert.equal(await search.inputValue(), "C-432");
  await search.fill(MARKUP);
  await page.getByText("No topic matches").waitFor();
});
