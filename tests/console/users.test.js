import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { checkAccessibility, eventually, MARKUP, openPage, screenshots, signIn, startNode, waitForPage } from "./harness/index.js";

const node = await startNode(null, { secured: true });

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const dialog = (page, name) => page.getByRole("dialog", { name, exact: true });
const row = (page, name) => page.getByRole("row").filter({ has: page.locator("strong").getByText(name, { exact: true }) });
const grantsOf = async (username) => (await node.api("GET", `/v1/users/${username}`)).grants;
const keysOf = async (username) => (await node.api("GET", `/v1/users/${username}/access-keys`)).access_keys;
const listTopicsAs = (user) => node.api("GET", "/v1/topics", null, { as: user });

async function open(page, buttonName, title = buttonName) {
  await button(page, buttonName).click();
  await dialog(page, title).waitFor();
  return dialog(page, title);
}

async function submit(form, label) {
  await button(form, label).click();
  await form.waitFor({ state: "detached" });
}

async function fillPassword(form, label, password, repeated = password) {
  await form.getByLabel(label, { exact: true }).fill(password);
  await form.getByLabel("Repeat the password").fill(repeated);
}

test("an admin creates a user, changes the grants and the password, and deletes the user", async (t) => {
  await node.createUser("reports", [{ action: "read", patterns: ["*"] }]);
  const page = await openPage(t, node, "#/users", { expectFailures: [/ 400 .*\/v1\/users$/, / 409 .*\/v1\/users$/] });
  const user = { username: "billing", password: "pässword: one" };

  let form = await open(page, "Create user", "Create a user");
  await form.getByLabel("Username").fill("reports");
  await fillPassword(form, "Password", user.password, "another");
  await button(form, "Create user").click();
  await form.getByText("The two passwords differ.").waitFor();
  await fillPassword(form, "Password", user.password);
  await button(form, "Create user").click();
  await form.getByRole("alert").getByText(/exists/).waitFor();
  await form.getByLabel("Username").fill(MARKUP.slice(0, 25));
  await button(form, "Create user").click();
  await form.getByRole("alert").getByText("<b data-injected>").waitFor();
  await form.getByLabel("Username").fill(user.username);
  await form.getByLabel("Produce").fill(" invoices, orders-*  invoices,");
  await form.getByLabel("Consume").fill("payments");
  await checkAccessibility(page);
  await screenshots(page, "users-create");
  await submit(form, "Create user");
  assert.deepEqual(await grantsOf("billing"), [
    { action: "produce", patterns: ["invoices", "orders-*"] },
    { action: "consume", patterns: ["payments"] },
  ]);
  await listTopicsAs(user);
  await row(page, "billing").getByText("orders-*").waitFor();
  await screenshots(page, "users");

  form = await open(page, "Grants of billing");
  assert.equal(await form.getByLabel("Produce").inputValue(), "invoices, orders-*");
  await form.getByLabel("Produce").fill("");
  await form.getByLabel("Admin").check();
  await submit(form, "Save grants");
  assert.deepEqual(await grantsOf("billing"), [{ action: "admin" }, { action: "consume", patterns: ["payments"] }]);
  await row(page, "billing").getByText("Everything").waitFor();

  form = await open(page, "Password of billing", "Change the password of billing");
  await fillPassword(form, "New password", "two");
  await submit(form, "Change password");
  await listTopicsAs({ ...user, password: "two" });
  await assert.rejects(listTopicsAs(user), { status: 401 });

  form = await open(page, "Delete billing", "Delete the user billing?");
  assert.ok(await button(form, "Delete user").isDisabled());
  await submit(form, "Cancel");
  await grantsOf("billing");
  form = await open(page, "Delete billing", "Delete the user billing?");
  await form.getByRole("textbox").fill("billing");
  await submit(form, "Delete user");
  await row(page, "billing").waitFor({ state: "detached" });
  await assert.rejects(grantsOf("billing"), { status: 404 });
});

test("long and repeated grants are shortened in the list, and saved whole", async (t) => {
  const patterns = Array.from({ length: 9 }, (_, i) => `topic-${i}`);
  await node.createUser("eight", [{ action: "read", patterns: patterns.slice(1) }]);
  await node.createUser("nine", [{ action: "read", patterns: patterns.slice(0, 4) }, { action: "read", patterns: patterns.slice(3) }]);
  const page = await openPage(t, node, "#/users");
  await row(page, "nine").getByText("and 1 more").waitFor();
  assert.equal(await row(page, "eight").locator("code").count(), 8);
  assert.equal(await row(page, "eight").getByText("more").count(), 0);
  await submit(await open(page, "Grants of nine"), "Save grants");
  assert.deepEqual(await grantsOf("nine"), [{ action: "read", patterns }]);
});

test("an access key's secret is shown once, and keys can be imported and revoked", async (t) => {
  await node.createUser("worker");
  const page = await openPage(t, node, "#/users", { expectFailures: [/ 400 .*\/access-keys$/] });
  const keys = await open(page, "Access keys of worker");
  await keys.getByText("No access keys").waitFor();

  await submit(await open(page, "Add a key", "Add an access key for worker"), "Add key");
  const shown = dialog(page, "New access key for worker");
  const variables = await shown.locator("code").textContent();
  const [, id, secret] = /^AWS_ACCESS_KEY_ID=(\w+)\nAWS_SECRET_ACCESS_KEY=(\S{16,})$/.exec(variables);
  assert.deepEqual((await keysOf("worker")).map((key) => key.access_key_id), [id]);
  await checkAccessibility(page);
  await screenshots(page, "users-secret");
  await button(shown, "Copy the key and its secret").click();
  await eventually(async () => assert.equal(await page.evaluate(() => navigator.clipboard.readText()), variables));
  await submit(shown, "Close");
  await keys.getByText(id).waitFor();
  const retained = await page.evaluate(() => JSON.stringify([document.body.textContent, { ...localStorage }, { ...sessionStorage }, location.href]));
  assert.ok(!retained.includes(secret));

  for (let i = 0; i < 3; i++) await node.api("POST", "/v1/users/worker/access-keys");
  const form = await open(page, "Add a key", "Add an access key for worker");
  await form.getByText("Use a key that your clients already have").click();
  await form.getByLabel("Access key ID").fill("WORKER1");
  await button(form, "Add key").click();
  await form.getByRole("alert").getByText(/both/).waitFor();
  await form.getByLabel("Secret access key").fill(randomBytes(16).toString("hex"));
  await submit(form, "Add key");
  await keys.getByText("A user can have at most 5 keys.").waitFor();
  assert.equal(await button(keys, "Add a key").count(), 0);
  await assert.rejects(node.api("POST", "/v1/users/worker/access-keys"), /at most|5/);
  await screenshots(page, "users-keys");

  await submit(await open(page, "Revoke WORKER1", "Revoke this key of worker?"), "Revoke key");
  await button(keys, "Add a key").waitFor();
  assert.equal((await keysOf("worker")).filter((key) => key.access_key_id === "WORKER1").length, 0);
});

test("keys that another cluster secret encrypted are explained, and so is a missing secret", async (t) => {
  const own = await startNode(t, { secured: true });
  await own.api("POST", "/v1/users/admin/access-keys");
  Object.assign(own.env, { NARAD_CLUSTER_SECRET_PREVIOUS: own.env.NARAD_CLUSTER_SECRET, NARAD_CLUSTER_SECRET: randomBytes(32).toString("hex") });
  await own.restart();
  await t.test("previous", async (t) => {
    const page = await openPage(t, own, "#/users");
    await (await open(page, "Access keys of admin")).getByText("narad remote reencrypt").waitFor();
  });
  Object.assign(own.env, { NARAD_CLUSTER_SECRET_PREVIOUS: "", NARAD_CLUSTER_SECRET: "" });
  await own.restart();
  const page = await openPage(t, own, "#/users", { expectFailures: [/ 412 /] });
  await (await open(page, "Access keys of admin")).getByText("An unreadable key does not work").waitFor();
  const form = await open(page, "Add a key", "Add an access key for admin");
  await button(form, "Add key").click();
  await form.getByRole("alert").getByText("NARAD_CLUSTER_SECRET").waitFor();
});

test("an admin who is not root is offered only what the server allows", async (t) => {
  const ops = await node.createUser("ops", [{ action: "admin" }]);
  await node.createUser("oncall", [{ action: "admin" }]);
  const page = await openPage(t, node, "#/users", { user: ops, expectFailures: [/ 401 /] });
  await waitForPage(page);
  const offered = (name) => row(page, name).getByRole("button").allTextContents();
  assert.deepEqual(await offered("admin"), ["Access keys"]);
  assert.deepEqual(await offered("ops"), ["Access keys", "Password"]);
  assert.deepEqual(await offered("oncall"), ["Access keys", "Password", "Grants", "Delete"]);

  const keys = await open(page, "Access keys of admin");
  await keys.getByText("No access keys").waitFor();
  assert.equal(await button(keys, "Add a key").count(), 0);
  await submit(keys, "Close");

  let form = await open(page, "Grants of oncall");
  await form.getByText("oncall will no longer be an admin").waitFor();
  assert.equal(await form.getByRole("checkbox").count(), 0);
  await submit(form, "Save grants");
  await row(page, "oncall").getByText("None").waitFor();

  form = await open(page, "Password of ops", "Change the password of ops");
  await fillPassword(form, "New password", "a new one");
  await submit(form, "Change password");
  await button(page, "Sign in").waitFor();
  await signIn(page, { ...ops, password: "a new one" });
  await row(page, "ops").waitFor();
});

test("a user who is merely named admin is not taken for root", async (t) => {
  const own = await startNode(t);
  const user = await own.createUser("admin", [{ action: "admin" }]);
  own.env.NARAD_SECURITY_ENABLED = "true";
  await own.restart();
  const form = await open(await openPage(t, own, "#/users", { user }), "Create user", "Create a user");
  assert.equal(await form.getByRole("checkbox").count(), 0);
});

test("with security off the page says so, and many users are paged and searched", async (t) => {
  const own = await startNode(t);
  const page = await openPage(t, own, "#/users");
  await page.getByRole("main").getByText("Security is off").waitFor();
  await page.getByText("No users").waitFor();
  await screenshots(page, "users-open");

  for (let i = 10; i < 60; i++) await own.createUser(`user-${i}`);
  await page.getByText("50 users").waitFor();
  assert.equal(await button(page, "Next").count(), 0);
  assert.equal(await page.getByRole("button", { name: /^Access keys/ }).count(), 0);
  await own.createUser("user-60");
  await button(page, "Next").click();
  await row(page, "user-60").waitFor();
  await own.api("DELETE", "/v1/users/user-60");
  await row(page, "user-10").waitFor();

  const search = page.getByRole("searchbox");
  await search.fill("USER-2");
  await page.getByText("10 users").waitFor();
  await own.createUser("user-2x");
  await page.getByText("11 users").waitFor();
  assert.ok(await search.evaluate((input) => input === document.activeElement && input.value === "USER-2"));
  await search.fill(MARKUP);
  await page.getByText("No user has such a name").waitFor();
});
