// A Narad consumer on the AWS SDK for JavaScript. See README.md.
import { log, warn } from "node:console";
import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { SQS, SQSServiceException } from "@aws-sdk/client-sqs";

// Without an endpoint the SDK calls Amazon, and without keys it searches for AWS credentials.
const endpoint = process.env.SQS_ENDPOINT || "http://localhost:7942";
if (!/^https?:\/\/[^/]/.test(endpoint)) throw new Error("SQS_ENDPOINT must be a URL, such as http://localhost:7942");
const sqs = new SQS({
  endpoint,
  region: "us-east-1", // Narad accepts any
  credentials: {
    accessKeyId: process.env.AWS_ACCESS_KEY_ID || "dev",
    secretAccessKey: process.env.AWS_SECRET_ACCESS_KEY || "dev",
  },
  requestHandler: { requestTimeout: 30_000, throwOnRequestTimeout: true },
});
const QueueUrl = `${endpoint}/000000000000/checksums-node`;

let stopping = false;
for (const signal of ["SIGINT", "SIGTERM"]) {
  process.on(signal, () => {
    stopping = true;
    log("stopping after the current job");
  });
}

/**
 * Does one job. Put your own work here, and throw an error to have it retried.
 * @param {{path: string}} job
 */
async function handle(job) {
  const sum = createHash("sha256").update(await readFile(job.path)).digest("hex");
  log(`${job.path} has SHA-256 ${sum}`);
}

/**
 * Retries a request until Narad responds or the consumer stops. The SDK alone gives up after three attempts.
 * @template T
 * @param {() => Promise<T>} request
 * @returns {Promise<T | undefined>}
 */
async function call(request) {
  for (let delay = 250; ; delay = Math.min(2 * delay, 5000)) {
    try {
      return await request();
    } catch (error) {
      warn(String(error));
      if (error instanceof SQSServiceException && (error.$metadata.httpStatusCode ?? 500) < 500) {
        if (["ReceiptHandleIsInvalid", "InvalidParameterValue"].includes(error.name)) return; // the lease has ended
        if (error.name !== "RequestThrottled") process.exit(1); // such as a wrong key or no queue
      }
    }
    if (stopping) return; // a message that is not deleted is delivered again
    await sleep(delay);
  }
}

while (!stopping) {
  const response = await call(() =>
    sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 5, MessageSystemAttributeNames: ["ApproximateReceiveCount"] }),
  );
  for (const { Body, ReceiptHandle, Attributes } of response?.Messages ?? []) {
    try {
      await handle(JSON.parse(Body ?? ""));
    } catch (error) {
      const attempt = Number(Attributes?.ApproximateReceiveCount);
      warn(`attempt ${attempt} failed: ${error}`);
      // After this many seconds Narad delivers the message again, or dead-letters it.
      const VisibilityTimeout = Math.min(2 ** (attempt - 1), 900);
      await call(() => sqs.changeMessageVisibility({ QueueUrl, ReceiptHandle, VisibilityTimeout }));
      continue;
    }
    await call(() => sqs.deleteMessage({ QueueUrl, ReceiptHandle }));
  }
}
