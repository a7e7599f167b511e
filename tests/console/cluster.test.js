import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { eventually, manyTopics, openPage, screenshots, startCluster, startNode, waitForPage } from "./harness/index.js";
import { expectRows, readRows } from "./harness/tables.js";

/** The disk of the machine that runs the tests may really be filling up. */
function expectHealthy(page) {
  return eventually(async () => {
    const titles = await page.locator("main .notice-title").allInnerTexts();
    assert.ok(titles.length > 0 && titles.every((title) => /^The (cluster is healthy|disk of)/.test(title)), titles.join("; "));
  });
}

test("members and moves are shown, and a lost node is stated with its consequences", async (t) => {
  const env = { NARAD_CLUSTER_REPLICA_CATCHUP_BYTES_PER_SECOND: "1048576", NARAD_CLUSTER_AUTO_REBALANCE: "false" };
  const nodes = await startCluster(t, { env });
  const leader = await eventually(async () => (await nodes[0].api("GET", "/v1/cluster/members")).members.find((m) => m.leader).id);
  const [lost, node] = [nodes.find((n) => n.id === leader), nodes.find((n) => n.id !== leader)];
  await node.createTopic("orders");
  const page = await openPage(t, node, "#/cluster", { expectFailures: [/status of 50[234]/] }); // until the election is over
  await expectRows(page, "Members", ["Status", "Leads"], [["Up", "1"], ["Up", "1"], ["Up", "1"]]);
  await expectHealthy(page);
  await eventually(async () => {
    assert.deepEqual((await readRows(page, "Members", ["Role"])).flat().sort(), ["Raft leader", "Voter", "Voter"]);
    for (const [disk] of await readRows(page, "Members", ["Disk"])) assert.match(disk, /B free of .*B$/);
  });
  await screenshots(page, "cluster");

  // Copying this partition to a second replica takes over a minute.
  await node.createTopic("video");
  for (let i = 0; i < 96; i++) {
    await node.api("POST", "/v1/topics/video/produce?key=same", randomBytes(720_000).toString("base64"));
  }
  await eventually(async () => assert.equal((await node.depth("video")).ready, 96));
  await node.api("PATCH", "/v1/topics/video", { replicas: 2 });
  await page.getByRole("progressbar", { name: /^Move of video/ }).first().waitFor();

  await lost.kill();
  await page.getByText(new RegExp(`^${lost.id} is (not responding|down)$`)).waitFor();
  await page.getByText(/No running node leads orders\/\d/).waitFor();
  await page.getByText("One more failure would cost the quorum").waitFor();
  await page.getByText("narad cluster members --detail", { exact: true }).first().waitFor();
  await screenshots(page, "cluster-lost-node");

  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Topics" }).click();
  await page.getByText(new RegExp(`${lost.id} is .* A count with ≥ leaves out`)).waitFor();
  await eventually(async () => assert.deepEqual((await readRows(page, "Topics", ["Topic", "Ready"]))[0], ["orders", "≥ 0"]));
  await screenshots(page, "topics-lost-node");
});

test("a remote shows its lag, and a paused link the command that resumes it", async (t) => {
  const west = await startNode(t, { secured: true });
  const env = { NARAD_REMOTES_ALLOW_ADDRESSES: "127.0.0.1/32", NARAD_REMOTES_ALLOWED_PORTS: new URL(west.url).port };
  const east = await startNode(t, { secured: true, env });
  await Promise.all([east, west].map((node) => node.createTopic("orders")));
  const user = await west.createUser("replication-from-east", [{ action: "produce", patterns: ["orders"] }]);
  await east.api("POST", "/v1/remotes", { name: "west", url: west.url, ...user });
  await eventually(() => east.api("POST", "/v1/topics/orders/children", { child: "orders-west", remote: "west", remote_topic: "orders" }));
  const page = await openPage(t, east, "#/cluster");
  const columns = ["Topic", "Target", "State", "Unsent"];
  await expectRows(page, "Remotes", ["Remote", "URL", "Links"], [["west", west.url, "1"]]);
  await expectRows(page, "Replication to remotes", columns, [["orders", "orders on west", "Running", "0"]]);

  await west.kill();
  await east.produce("orders", 12);
  await east.api("POST", "/v1/topics/orders/children/orders-west/pause", {});
  await expectRows(page, "Replication to remotes", columns, [["orders", "orders on west", "Paused", "12"]]);
  await page.getByText("Replication of orders to west is paused").waitFor();
  await page.getByText("narad topic resume orders orders-west").waitFor();
  await screenshots(page, "cluster-remote");
});

test("a node without disk space says so, but only to admins", async (t) => {
  const node = await startNode(t, { secured: true, env: { NARAD_STORAGE_RESERVE_BYTES: String(2 ** 50) } });
  const page = await openPage(t, node, "#/cluster");
  await page.getByText("n1 rejects messages for lack of disk space").waitFor();
  await page.getByText("--acked-only").waitFor();

  const limited = await openPage(t, node, "#/cluster", { user: await node.createUser("ann") });
  await waitForPage(limited);
  await limited.locator("main").getByText(/admins/).first().waitFor();
  assert.equal(await limited.getByRole("table").count(), 0);
});

test("the partitions of 5,000 topics are checked a page at a time", async (t) => {
  const page = await openPage(t, await manyTopics(t), "#/cluster");
  await page.getByText("checked 200 topics at a time").waitFor();
  await expectRows(page, "Members", ["Status", "Leads"], [["Up", "15,000"]]);
  await expectHealthy(page);
  await page.waitForRequest(/\/v1\/cluster\/partitions\?.*page_token=topic-\d+99/);
});

test("each problem starts at its threshold, and has a command", async (t) => {
  const page = await openPage(t, await startNode(t), "#/cluster");
  await waitForPage(page);
  const member = (id, more) => ({ id, status: "alive", voter: true, leader: id === "n1", owned_partitions: 0, ...more });
  const status = (node_status) => ({ members: { members: [member("n1", { node_status })] } });
  const disk = (free_bytes) => status({ disk: { free_bytes, total_bytes: 100 } });
  const link = (more) => ({ links: [{ parent: "a", name: "b", remote: { name: "west" }, state: "running", lag_messages: 1, lag_complete: true, ...more }] });
  const short = (count) => ({ partitions: { partitions: Array.from({ length: count }, (_, partition) => ({ topic: "a", partition, leader: "n1", in_sync: ["n1"], wanted: 2 })) } });
  const cases = [
    [{}, /^$/],
    [disk(10), /^$/],
    [disk(9), /^warn: The disk of n1 is filling up/],
    [disk(3), /^warn/],
    [disk(2), /^error: The disk of n1 is almost full/],
    [status({ dispatch_backlog: 100_000 }), /^$/],
    [status({ dispatch_backlog: 100_001 }), /^warn: n1 holds 100,001 messages/],
    [status({ quarantine: { copies: 1, bytes: 5 } }), /quarantined data.*--detail --json$/],
    [{ members: { members: [member("n2")] } }, /^error: This node sees no Raft leader/],
    [{ members: { members: [member("n1", { release: "a" }), member("n2", { release: "b" })] } }, /different releases/],
    [{ members: { members: [member("n1"), member("n 2", { decommission_blocked: [{ message: "no receivers" }] })] } }, /No receivers\. narad cluster decommission 'n 2' --status$/],
    [{ members: { members: [member("n1"), member("n2"), member("n3", { status_error: "no pong" })] } }, /^warn: n3 did not report its status It may .*--detail$/],
    [short(3), /stop a\/0, a\/1 and a\/2\./],
    [{ ...short(1), members: { members: [member("n1", { status: "dead" })] } }, /1 partition cannot be consumed/],
    [
      { members: { members: [member("n1", { status: "dead" })] }, partitions: { partitions: [{ topic: "a", partition: 0, leader: "n1", in_sync: ["n1", "n2"], wanted: 2 }] } },
      /^error: n1 is down.*\nwarn: 1 partition has too few in-sync replicas.*$/,
    ],
    [short(4), /stop a\/0, a\/1, a\/2 and 1 more\./],
    [{ moves: { moves: [{ topic: "a", partition: 2, from: "n1", to: "n2" }] } }, /^$/],
    [{ moves: { moves: [{ topic: "a", partition: 2, from: "n1", to: "n2", blocked: "target_dead" }] } }, /because n2 is down.*narad cluster moves abort a 2$/],
    [{ remotes: { remotes: [{ name: "west", nodes: [{ node: "n2", state: "credential_unreadable" }] }] } }, /^error: n2 cannot use the remote west/],
    [link({ lag_seconds: 300 }), /^$/],
    [link({ lag_seconds: 301, retention_headroom_seconds: 14_400 }), /^warn: .* behind/],
    [link({ lag_seconds: 301, retention_headroom_seconds: 14_399 }), /^error: .*raise the retention of a/],
    [link({ needs_attention: true, advice: "the password is wrong" }), /^error: .*has stopped The password is wrong\..*narad topic children a$/],
  ];
  const { texts, listed } = await page.evaluate(async (inputs) => {
    const { findProblems, problemList } = await import(new URL("lib/health.js", location.href).href);
    const list = (count) => problemList(Array.from({ length: count }, (_, n) => ({ level: "warn", title: `#${n}`, detail: "" }))).lastChild.textContent;
    return {
      texts: inputs.map((input) => findProblems(input).map((p) => `${p.level}: ${p.title} ${p.detail} ${p.command}`).join("\n")),
      listed: [list(12), list(13)],
    };
  }, cases.map(([input]) => input));
  cases.forEach(([, expected], i) => assert.match(texts[i], expected));
  assert.deepEqual(listed, ["#11", "And 1 more."]);
});
