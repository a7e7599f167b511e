import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

const startTimeoutMs = 60_000;
const pollIntervalMs = 20;

export interface Server {
  url: string;
  stop(): Promise<void>;
}

/** Starts the binary named by NARAD_BINARY on free loopback ports and waits until it is ready. */
export async function startServer(): Promise<Server> {
  const binary = process.env.NARAD_BINARY;
  if (!binary) {
    throw new Error("NARAD_BINARY is not set; run this test with .ci/openapi");
  }
  const dataDir = await mkdtemp(join(tmpdir(), "narad-openapi-"));
  const child = spawn(binary, ["serve", "--addr", "127.0.0.1:0", "--node-id", "n1", "--data-dir", dataDir], {
    env: { NARAD_SECURITY_ENABLED: "false", NARAD_CLUSTER_ADDR: "127.0.0.1:0" },
  });
  const log: string[] = [];
  for (const input of [child.stdout, child.stderr]) {
    createInterface({ input }).on("line", (line) => log.push(line));
  }
  const closed = once(child, "close").catch((error: unknown) => log.push(String(error)));
  const stop = async () => {
    child.kill("SIGKILL");
    await closed;
    await rm(dataDir, { recursive: true });
  };

  const deadline = Date.now() + startTimeoutMs;
  while (child.exitCode === null && Date.now() < deadline) {
    const url = listeningUrl(log);
    if (url && (await isReady(url))) {
      return { url, stop };
    }
    await setTimeout(pollIntervalMs);
  }
  await stop();
  throw new Error(`${binary} did not become ready:\n${log.join("\n")}`);
}

function listeningUrl(log: string[]): string | undefined {
  const address = /"msg":"http listening".*"addr":"([^"]+)"/.exec(log.join("\n"))?.[1];
  return address && `http://${address}`;
}

async function isReady(url: string): Promise<boolean> {
  try {
    const response = await fetch(`${url}/readyz`);
    await response.arrayBuffer();
    return response.ok;
  } catch {
    return false;
  }
}
