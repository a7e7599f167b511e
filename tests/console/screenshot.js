// Takes the README's screenshot: the console of a three-node cluster that has run a shop's jobs for two
// minutes, the span of a sparkline. Run it with .ci/console screenshot.
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { openPage, startCluster, waitForPage } from "./harness/index.js";

const TRAFFIC_SECONDS = 135;

/** Messages per second that are produced, and that the topic's workers can handle. */
const WORKLOADS = {
  orders: { produce: 140, handle: 300 },
  payments: { produce: 55, handle: 100 },
  emails: { produce: 32, handle: 29 },
  thumbnails: { produce: 48, handle: 36 },
  "search-index": { produce: 90, handle: 82 },
  webhooks: { produce: 21, handle: 19 },
  "monthly-invoices": { produce: 2, handle: 0 },
};

const FAILURES = {
  emails: { "550 mailbox does not exist": 9, "SMTP timeout after 30 s": 3 },
  payments: { "card declined: insufficient funds": 4 },
  webhooks: { "502 Bad Gateway": 31, "certificate has expired": 6 },
};

async function runWorkload(node, topic, { produce, handle }, phase, running) {
  let leased = [];
  for (let second = 0; running(); second++) {
    const tick = setTimeout(1000);
    const load = 1 + 0.3 * Math.sin(second / 13 + phase / 3) + 0.15 * Math.sin(second / 4 + phase);
    const messages = Array.from({ length: Math.ceil(produce * load) }, (_, n) => ({ payload: { id: second * 1000 + n } }));
    await node.api("POST", `/v1/topics/${topic}/produce/batch`, { messages });
    const finished = leased;
    leased = [];
    while (leased.length < handle) {
      const batch = await node.api("GET", `/v1/topics/${topic}/consume?max=${Math.min(100, handle - leased.length)}`);
      if (!batch?.messages.length) break;
      leased.push(...batch.messages);
    }
    await node.ack(topic, finished);
    await tick;
  }
}

test("the README's screenshot", async (t) => {
  const [node] = await startCluster(t, { secured: true });
  for (const topic of Object.keys(WORKLOADS)) await node.createTopic(topic, { replicas: 3, ...(topic in FAILURES && { max_deliveries: 5 }) });
  for (const [topic, counts] of Object.entries(FAILURES)) {
    await node.deadLetters(topic, Object.entries(counts).flatMap(([reason, count]) => Array(count).fill(reason)));
  }
  await node.produce("emails", Array.from({ length: 240 }, (_, n) => ({ payload: { reminder: n }, delay_ms: 86_400_000 })));

  let running = true;
  const workloads = Object.entries(WORKLOADS).map(([topic, rates], i) => runWorkload(node, topic, rates, i, () => running));
  try {
    await Promise.race([setTimeout(TRAFFIC_SECONDS * 1000), ...workloads]);
    const page = await openPage(t, node, "#/", { viewport: { width: 1200, height: 600 } });
    await waitForPage(page);
    await page.locator("body").screenshot({ path: process.env.NARAD_README_IMAGE });
  } finally {
    running = false;
    await Promise.all(workloads);
  }
});
