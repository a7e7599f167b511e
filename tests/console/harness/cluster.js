// Real Narad processes on loopback.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes, randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import fs from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { Client } from "./api.js";
import { defer, eventually } from "./lifecycle.js";

export const MANY_TOPICS = 5000;
const HOST = "127.0.0.1";
const ADMIN = { username: "admin", password: "password of admin" };
const MAX_LOG_CHARS = 8192;
const CREATE_CONCURRENCY = 32;

// Below the ephemeral ports, so that no outgoing connection takes the port of a node that is down.
const PORTS = [10_000, 20_000];

// These tests are not about durability, and a sync to memory does not wait for a busy disk. Containers
// often have a tiny /dev/shm.
const MIN_SHM_BYTES = 2 ** 31;
const shm = fs.existsSync("/dev/shm") && fs.statfsSync("/dev/shm");
const scratch = shm && shm.bavail * shm.bsize > MIN_SHM_BYTES ? "/dev/shm" : tmpdir();

const nodesToRemove = new Set();
process.on("exit", () => nodesToRemove.forEach((node) => node.remove()));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/**
 * Keeps every test file from picking port again, also while its node is down. The lock is a UDP socket above
 * the range of PORTS, which is held until the process exits.
 */
async function reserve(port) {
  await once(createSocket("udp4").unref().bind(port + PORTS[1] - PORTS[0], HOST), "listening");
}

/** Returns a port that is free for TCP and for UDP, which nodes use among themselves. */
function freePort() {
  return eventually(async () => {
    const port = randomInt(...PORTS);
    await reserve(port);
    const tcp = createServer().listen(port, HOST);
    const udp = createSocket("udp4").bind(port, HOST);
    const bound = await Promise.allSettled([once(tcp, "listening"), once(udp, "listening")]);
    await Promise.all([tcp, udp].map((socket) => new Promise((resolve) => socket.close(resolve))));
    assert.ok(bound.every(({ status }) => status === "fulfilled"));
    return port;
  });
}

class Node extends Client {
  #child;
  #exited;

  /** The end of the node's log. */
  log = "";

  constructor(id, port, raftPort, { secured = false, env = {} }) {
    super(`http://${HOST}:${port}`, secured ? ADMIN : undefined);
    this.id = id;
    this.peer = `${id}@${HOST}:${raftPort}/${port}`;
    this.dataDir = fs.mkdtempSync(path.join(scratch, "narad-console-"));
    this.env = {
      NARAD_NODE_ID: id,
      NARAD_HTTP_ADDR: `${HOST}:${port}`,
      NARAD_CLUSTER_ADDR: `${HOST}:${raftPort}`,
      NARAD_DATA_DIR: this.dataDir,
      NARAD_LOG_FORMAT: "text",
      NARAD_CLUSTER_SECRET: randomBytes(32).toString("hex"),
      NARAD_SECURITY_ENABLED: String(secured),
      ...(secured && { NARAD_ADMIN_PASSWORD: ADMIN.password }),
      ...env,
    };
    nodesToRemove.add(this);
  }

  get pid() {
    return this.#child.pid;
  }

  /** Starts the process, with the same ports and data as before, and waits until it is ready. */
  async start() {
    assert.ok(process.env.NARAD_TEST_BINARY, "NARAD_TEST_BINARY is not set: run the tests with .ci/console");
    const child = spawn(process.env.NARAD_TEST_BINARY, ["serve"], { env: this.env });
    this.#child = child;
    this.#exited = once(child, "close");
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (text) => (this.log = (this.log + text).slice(-MAX_LOG_CHARS)));
    }
    const running = () => child.exitCode === null && child.signalCode === null;
    try {
      await eventually(async () => running() && (await this.api("GET", "/readyz")));
      assert.ok(running(), "the process exited");
    } catch (cause) {
      throw new Error(`${this.id} did not get ready. Its log ends with:\n${this.log}`, { cause });
    }
  }

  async kill(signal = "SIGKILL") {
    this.#child?.kill(signal);
    await this.#exited;
  }

  async restart() {
    await this.kill();
    await this.start();
  }

  remove() {
    this.#child?.kill("SIGKILL");
    fs.rmSync(this.dataDir, { recursive: true, force: true, maxRetries: 5 });
    nodesToRemove.delete(this);
  }
}

async function newNode(t, id, options) {
  const node = new Node(id, await freePort(), await freePort(), options);
  defer(t, async () => {
    await node.kill();
    node.remove();
  });
  return node;
}

/** Starts a single node that lives until test t ends, or until the file ends if t is null. Options: secured, env. */
export async function startNode(t, options = {}) {
  const node = await newNode(t, "n1", options);
  await node.start();
  return node;
}

/** Starts the nodes n1, n2 and n3, and returns them once each sees all three alive. Options: secured, env. */
export async function startCluster(t, options = {}) {
  const nodes = [];
  for (const id of ["n1", "n2", "n3"]) nodes.push(await newNode(t, id, options));
  const shared = {
    NARAD_CLUSTER_PEERS: nodes.map((node) => node.peer).join(","),
    NARAD_CLUSTER_SECRET: nodes[0].env.NARAD_CLUSTER_SECRET,
    [options.secured ? "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT" : "NARAD_SECURITY_ALLOW_INSECURE_CLUSTER"]: "true",
  };
  for (const node of nodes) Object.assign(node.env, shared);
  await Promise.all(nodes.map((node) => node.start()));
  for (const node of nodes) {
    await eventually(async () => {
      const { members } = await node.api("GET", "/v1/cluster/members");
      assert.deepEqual(members.map((member) => member.status), ["alive", "alive", "alive"]);
    });
  }
  return nodes;
}

/** Starts a node with the empty topics topic-0000 to topic-4999. It is secured unless the options say otherwise. */
export async function manyTopics(t, options = {}) {
  const template = path.join(process.env.NARAD_TEST_TEMPLATES, "many-topics");
  if (!fs.existsSync(template)) await writeTemplate(t, template);
  const node = await newNode(t, "n1", { secured: true, ...options });
  fs.cpSync(template, node.dataDir, { recursive: true });
  await node.start();
  return node;
}

/** Creating the topics takes seconds, so it is done once for each binary, and tests copy the data directory. */
async function writeTemplate(t, template) {
  const node = await startNode(t);
  let next = 0;
  const createTopics = async () => {
    while (next < MANY_TOPICS) await node.createTopic(`topic-${String(next++).padStart(4, "0")}`);
  };
  await Promise.all(Array.from({ length: CREATE_CONCURRENCY }, createTopics));
  await node.kill("SIGTERM");
  const staging = fs.mkdtempSync(`${template}-`);
  fs.cpSync(node.dataDir, staging, { recursive: true });
  try {
    fs.renameSync(staging, template);
  } catch (error) {
    if (!fs.existsSync(template)) throw error;
    fs.rmSync(staging, { recursive: true }); // another test file was faster
  }
}
