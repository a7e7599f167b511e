// Runs the AWS SDK for JavaScript and sqs-consumer against the node at $SQS_ENDPOINT.
import assert from "node:assert/strict";
import { once } from "node:events";
import { env } from "node:process";
import { after, test } from "node:test";

import { QueueDoesNotExist, SQS } from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";

/** @import { Message } from "@aws-sdk/client-sqs" */
/** @import { ConsumerOptions } from "sqs-consumer" */

const endpoint = env.SQS_ENDPOINT;
assert.ok(endpoint, "SQS_ENDPOINT is not set, and the SDK would call Amazon");
const sqs = new SQS({ endpoint });
after(() => sqs.destroy());

const options = { timeout: 120_000 };

/**
 * Creates a queue with messages, and returns its URL.
 * @param {string} name
 * @param {string[]} bodies at most 10
 * @returns {Promise<string>}
 */
async function queueWith(name, bodies) {
  const fifo = name.endsWith(".fifo");
  const { QueueUrl } = await sqs.createQueue({
    QueueName: name,
    Attributes: { VisibilityTimeout: "600", ...(fifo && { FifoQueue: "true", ContentBasedDeduplication: "true" }) },
  });
  assert.ok(QueueUrl);
  const { Failed } = await sqs.sendMessageBatch({
    QueueUrl,
    Entries: bodies.map((MessageBody, i) => ({ Id: String(i), MessageBody, ...(fifo && { MessageGroupId: "g" }) })),
  });
  assert.equal(Failed, undefined);
  return QueueUrl;
}

/**
 * Runs a consumer until it has deleted count messages. It fails on any error of the SQS API.
 * @param {number} count
 * @param {ConsumerOptions} settings
 * @returns {Promise<Message[]>} the messages, in the order of their deletion
 */
async function consume(count, settings) {
  const consumer = Consumer.create({ sqs, messageSystemAttributeNames: ["All"], ...settings });
  /** @type {Message[]} */
  const processed = [];
  consumer.on("message_processed", (message) => {
    if (processed.push(message) === count) {
      consumer.stop({ abort: true });
    }
  });
  const stopped = once(consumer, "stopped");
  consumer.start();
  try {
    await stopped;
  } finally {
    consumer.stop({ abort: true });
  }
  return processed;
}

test("sqs-consumer gets a message again after its handler failed", options, async () => {
  const bodies = ["plain", 'line\r\n"ü" \u{1F600}', "fails once"];
  const processed = await consume(bodies.length, {
    queueUrl: await queueWith("jobs-consumer", bodies),
    terminateVisibilityTimeout: true,
    async handleMessage(message) {
      if (message.Body === "fails once" && message.Attributes?.ApproximateReceiveCount === "1") {
        throw new Error("the first attempt fails");
      }
      return message;
    },
  });
  assert.deepEqual(Object.fromEntries(processed.map((m) => [m.Body, m.Attributes?.ApproximateReceiveCount])), {
    [bodies[0]]: "1",
    [bodies[1]]: "1",
    "fails once": "2",
  });
});

test("sqs-consumer handles batches of a FIFO queue in order", options, async () => {
  const bodies = [..."abcdefghij"];
  const processed = await consume(bodies.length, {
    queueUrl: await queueWith("jobs.fifo", bodies),
    batchSize: 4,
    suppressFifoWarning: true,
    handleMessageBatch: async (messages) => messages,
  });
  assert.deepEqual(processed.map((m) => m.Body), bodies);
});

test("the SDK raises the modelled exception, with the Query code", options, async () => {
  await assert.rejects(sqs.getQueueUrl({ QueueName: "jobs-absent" }), (error) => {
    assert.ok(error instanceof QueueDoesNotExist);
    assert.equal(Reflect.get(error, "Code"), "AWS.SimpleQueueService.NonExistentQueue");
    return true;
  });
});

test("the SDK corrects its clock after a rejected date", options, async (t) => {
  const skewed = new SQS({ endpoint, systemClockOffset: -3_600_000, maxAttempts: 1 });
  t.after(() => skewed.destroy());
  await assert.rejects(skewed.listQueues({}), { name: "SignatureDoesNotMatch" });
  await skewed.listQueues({});
});
