// Sign-in, navigation and the notices that every page shares.
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, eventually, openPage, screenshots, signIn, startNode, waitForAllWell, waitForPage } from "./harness/index.js";

const FIRST_PAGE_MAX_BYTES = 200 * 1024;
const NODE_DOWN = /net::ERR_/;

const node = await startNode(null, { secured: true });
await node.createTopic("orders");

const navigation = (page) => page.getByRole("navigation", { name: "Main" }).getByRole("link").allTextContents();
const heading = (page, name) => page.getByRole("heading", { level: 1, name, exact: true }).waitFor();
const focused = (page) => page.evaluate(() => document.activeElement.labels?.[0]?.textContent ?? (document.activeElement.id || document.activeElement.textContent));
const stored = (page) => page.evaluate(() => [...Object.values(localStorage), ...Object.values(sessionStorage)]);

test("sign-in stores a token and no password, and sign-out ends it in every tab", async (t) => {
  const user = { username: "zoe", password: "pässwörd: 密码 ✓" };
  await node.api("POST", "/v1/users", { ...user, grants: [{ action: "read", patterns: ["*"] }] });
  const page = await openPage(t, node, "#/topics", { user: null, expectFailures: [/401/] });
  await heading(page, "Sign in to Narad");
  await page.getByLabel("Username").fill(user.username);
  await page.getByLabel("Password").fill("wrong");
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("alert").getByText("The username or password is wrong.").waitFor();
  assert.deepEqual(await stored(page), []);
  await screenshots(page, "sign-in");

  await signIn(page, user);
  await heading(page, "Topics");
  const [token, ...others] = await stored(page);
  assert.deepEqual(others, []);
  assert.deepEqual(await page.context().cookies(), []);
  assert.deepEqual(await page.evaluate(() => indexedDB.databases()), []);
  const decoded = token.split(".").map((part) => Buffer.from(part, "base64").toString());
  for (const text of [token, ...decoded, decodeURIComponent(page.url())]) assert.ok(!text.includes(user.password), text);
  const listTopics = () => node.api("GET", "/v1/topics", null, { as: null, headers: { Authorization: `Bearer ${token}` } });
  await listTopics();

  const other = await page.context().newPage();
  await other.goto(page.url());
  await heading(other, "Topics");
  await other.getByRole("button", { name: "Sign out" }).click();
  await heading(other, "Sign in to Narad");
  await heading(page, "Sign in to Narad");
  assert.deepEqual(await stored(page), []);
  await eventually(() => assert.rejects(listTopics, { status: 401 }));
});

test("an expired sign-in is stated, and signing in returns to the same page", async (t) => {
  const user = await node.createUser("bob", [{ action: "read", patterns: ["*"] }]);
  const page = await openPage(t, node, "#/topics/orders", { user, expectFailures: [/401/] });
  await heading(page, "orders");
  await node.api("PUT", "/v1/users/bob/password", { new_password: "another password" });
  await page.getByRole("alert").getByText("Your sign-in has expired").waitFor();
  assert.deepEqual(await stored(page), []);
  await checkAccessibility(page);
  await signIn(page, { username: "bob", password: "another password" });
  await heading(page, "orders");
});

test("navigation follows the user's grants", async (t) => {
  const user = await node.createUser("ann", [{ action: "consume", patterns: ["orders"] }]);
  const page = await openPage(t, node, "#/users", { user });
  await page.getByText("Only admins can see this page").waitFor();
  assert.deepEqual(await navigation(page), ["Overview", "Topics", "Dead letters"]);
  for (const hash of ["#/nowhere", "#/topics/%E0%A4%A"]) {
    await page.getByRole("link", { name: "Overview", exact: true }).click();
    await page.getByText("All is well with your topics").waitFor();
    await page.goto(`${node.url}/console/${hash}`);
    await heading(page, "Page not found");
  }
  await node.api("PUT", "/v1/users/ann/grants", { grants: [{ action: "admin" }] });
  await eventually(async () => assert.deepEqual(await navigation(page), ["Overview", "Topics", "Dead letters", "Cluster", "Users"]));
});

test("the console works by keyboard alone", async (t) => {
  const page = await openPage(t, node, "#/", { user: null });
  const press = async (key, expected) => {
    await page.keyboard.press(key);
    await eventually(async () => assert.equal(await focused(page), expected));
  };
  await eventually(async () => assert.equal(await focused(page), "Username"));
  await page.keyboard.type(node.admin.username);
  await press("Tab", "Password");
  await page.keyboard.type(node.admin.password);
  await press("Enter", "main");
  for (const name of ["Sign out", "Users", "Cluster", "Dead letters", "Topics"]) await press("Shift+Tab", name);
  await press("Enter", "main");
  await heading(page, "Topics");
  assert.equal(await page.title(), "Topics · Narad");

  await press("Tab", "Create topic");
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").waitFor();
  await press("Escape", "Create topic");

  await page.reload();
  await waitForPage(page);
  await press("Tab", "skip");
  await press("Enter", "main");
  assert.ok(page.url().endsWith("#/topics"));
});

test("the first page is under 200 KiB before compression", async (t) => {
  const page = await openPage(t, node, "#/", { user: null });
  await signIn(page, node.admin);
  await waitForAllWell(page);
  const sizes = await page.evaluate(() => {
    const entries = [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")];
    return Object.fromEntries(entries.map((entry) => [entry.name, entry.decodedBodySize])); // a poll counts once
  });
  assert.ok(sizes[`${node.url}/console/pages/overview.js`] > 0, "sizes are not measured");
  const total = Object.values(sizes).reduce((sum, size) => sum + size);
  t.diagnostic(`the first page is ${Math.ceil(total / 1024)} KiB`);
  assert.ok(total < FIRST_PAGE_MAX_BYTES, `the first page is ${total} bytes`);
});

test("a lost connection is stated, and the page recovers by itself", async (t) => {
  const node = await startNode(t);
  await node.createTopic("orders");
  await node.produce("orders", 7);
  const page = await openPage(t, node, "#/", { expectFailures: [NODE_DOWN, /503/] });
  await page.getByRole("cell", { name: "7", exact: true }).waitFor();
  await node.kill();
  const lost = page.getByRole("alert").getByText("Lost the connection");
  await lost.waitFor();
  await page.getByText("Not up to date.").waitFor();
  assert.equal(await page.getByRole("cell", { name: "7", exact: true }).count(), 1);
  assert.equal(await page.getByText("All is well").count(), 0);
  await screenshots(page, "connection-lost");
  await checkAccessibility(page);

  await page.getByRole("link", { name: "Topics", exact: true }).click();
  await page.getByText("This page could not be loaded from the server").waitFor();
  await node.start();
  await page.getByRole("link", { name: "orders" }).waitFor();
  await lost.waitFor({ state: "detached" });
});
