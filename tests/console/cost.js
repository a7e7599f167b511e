// Measures what an open console costs its node, for BENCHMARKS.md. It needs Linux. Run it with `.ci/console test cost.js`.
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { manyTopics, MANY_TOPICS, openPage, startNode } from "./harness/index.js";

const WARM_UP_MS = 5000;
const MEASURE_MS = 30_000;
const TICKS_PER_SECOND = Number(execFileSync("getconf", ["CLK_TCK"], { encoding: "utf8" }));
const CREATE_CONCURRENCY = 32;

/** Returns the user and system time of a process, fields 14 and 15 of its stat file. */
function cpuSeconds(pid) {
  const [user, system] = fs.readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ").slice(11, 13);
  return (Number(user) + Number(system)) / TICKS_PER_SECOND;
}

async function measure(t, node, state) {
  await setTimeout(WARM_UP_MS);
  const before = cpuSeconds(node.pid);
  await setTimeout(MEASURE_MS);
  const share = (cpuSeconds(node.pid) - before) / (MEASURE_MS / 1000);
  t.diagnostic(`${state}: ${(100 * share).toFixed(2)} % of a core`);
}

/** Adds topics until the node has total, and gives three of them a message. */
async function addTopics(node, present, total) {
  let next = present;
  const create = async () => {
    while (next < total) await node.createTopic(`extra-${next++}`);
  };
  await Promise.all(Array.from({ length: CREATE_CONCURRENCY }, create));
  for (let i = total - 3; i < total; i++) await node.produce(`extra-${i}`, 1);
}

describe("the node's CPU time", { concurrency: true }, () => {
  for (const [total, present, start] of [[3, 0, startNode], [10_000, MANY_TOPICS, manyTopics]]) {
    test(`${total} topics`, async (t) => {
      const node = await start(t, { secured: true });
      await addTopics(node, present, total);
      await measure(t, node, "no console");
      const page = await openPage(t, node);
      await page.getByRole("link", { name: `extra-${total - 1}` }).waitFor();
      await measure(t, node, "Overview");
      await page.getByRole("link", { name: "Topics", exact: true }).click();
      await page.getByRole("table", { name: "Topics", exact: true }).waitFor();
      await measure(t, node, "Topics");
    });
  }
});
