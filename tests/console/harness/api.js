// A client of one node's HTTP API, with which tests arrange data and check results.
import assert from "node:assert/strict";
import { DEADLINE_MS, eventually } from "./lifecycle.js";

const MAX_PRODUCE_BATCH = 1000;
const MAX_CONSUME_BATCH = 100;

function* batches(items, size) {
  for (let start = 0; start < items.length; start += size) yield items.slice(start, start + size);
}

export class Client {
  /** admin is the {username, password} of the root user, or undefined with security off. */
  constructor(url, admin) {
    this.url = url;
    this.admin = admin;
  }

  /** Returns the parsed response, or null if it is empty. Unless the status is 2xx, it throws an error with that status. */
  async api(method, path, body, { as = this.admin, headers } = {}) {
    const response = await fetch(this.url + path, {
      method,
      body: body == null ? undefined : JSON.stringify(body),
      headers: {
        "Content-Type": "application/json",
        "X-Narad-Client": "console-test",
        ...(as && { Authorization: `Basic ${Buffer.from(`${as.username}:${as.password}`).toString("base64")}` }),
        ...headers,
      },
      signal: AbortSignal.timeout(DEADLINE_MS),
    });
    const text = await response.text();
    if (!response.ok) throw Object.assign(new Error(`${method} ${path}: ${response.status} ${text}`), { status: response.status });
    return text === "" ? null : JSON.parse(text);
  }

  createTopic(name, settings = {}) {
    return this.api("POST", "/v1/topics", { name, ...settings });
  }

  /** Returns the new user's {username, password}. */
  async createUser(username, grants = []) {
    const user = { username, password: `password of ${username}` };
    await this.api("POST", "/v1/users", { ...user, grants });
    return user;
  }

  /** Returns the topic's counts of ready, leased and delayed messages. */
  async depth(topic) {
    return (await this.api("GET", `/v1/topics/${topic}`)).messages;
  }

  /** Produces the messages, or that many numbered ones, and waits until they are in their partitions. */
  async produce(topic, messages) {
    if (typeof messages === "number") messages = Array.from({ length: messages }, (_, n) => ({ payload: { n } }));
    for (const batch of batches(messages, MAX_PRODUCE_BATCH)) {
      await this.api("POST", `/v1/topics/${topic}/produce/batch`, { messages: batch });
    }
    await eventually(async () => assert.ok(!(await this.depth(topic)).pending, `${topic} has pending messages`));
  }

  /** Leases exactly count messages. The long default lease keeps a slow test from seeing them expire. */
  async consume(topic, count, { lease = "1h" } = {}) {
    const messages = [];
    await eventually(async () => {
      while (messages.length < count) {
        const max = Math.min(count - messages.length, MAX_CONSUME_BATCH);
        const batch = await this.api("GET", `/v1/topics/${topic}/consume?max=${max}&wait=1s&lease=${lease}`);
        assert.ok(batch?.messages.length, `${topic} delivered ${messages.length} of ${count} messages`);
        messages.push(...batch.messages);
      }
    });
    return messages;
  }

  ack(topic, messages) {
    return this.#settle("ack", topic, messages, {});
  }

  /** options are the reason, dead and retry_after_ms of a nack. */
  nack(topic, messages, options = {}) {
    return this.#settle("nack", topic, messages, options);
  }

  async #settle(action, topic, messages, options) {
    for (const batch of batches(messages, MAX_CONSUME_BATCH)) {
      const body = { receipt_handles: batch.map((message) => message.receipt_handle), ...options };
      const response = await this.api("POST", `/v1/topics/${topic}/${action}`, body);
      assert.deepEqual(response?.results.filter((result) => result.status >= 300) ?? [], []);
    }
  }

  /**
   * Makes one dead letter for each reason, and returns the name of the dead-letter topic. A missing topic is
   * created with the dead-letter topic `${topic}-dlq`. An existing one must have no ready messages.
   */
  async deadLetters(topic, reasons) {
    const described = await this.api("GET", `/v1/topics/${topic}`).catch(async (error) => {
      if (error.status !== 404) throw error;
      await this.createTopic(`${topic}-dlq`);
      return this.createTopic(topic, { max_deliveries: 5, dead_letter_topic: `${topic}-dlq` });
    });
    const target = described.dead_letter_topic;
    const expected = (await this.depth(target)).ready + reasons.length;
    await this.produce(topic, reasons.length);
    const leased = await this.consume(topic, reasons.length);
    for (const reason of new Set(reasons)) {
      await this.nack(topic, leased.filter((_, i) => reasons[i] === reason), { reason, dead: true });
    }
    await eventually(async () => assert.equal((await this.depth(target)).ready, expected));
    return target;
  }
}
