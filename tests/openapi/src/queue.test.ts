// Every path, parameter and body here is checked against the types generated from openapi.yaml,
// so a request that the description cannot express does not compile.
import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import createClient, { type Client } from "openapi-fetch";
import type { paths } from "../generated/narad.js";
import { startServer } from "./server.js";

const header = { "X-Narad-Client": "openapi-test" };
const wait = "10s";

type Action = "ack" | "nack" | "extend";

/** One topic, used through the generated client. */
class Queue {
  private constructor(
    readonly api: Client<paths>,
    readonly path: { topic: string },
  ) {}

  static async create(api: Client<paths>, topic: string): Promise<Queue> {
    const { response, error } = await api.POST("/v1/topics", { body: { name: topic } });
    assert.equal(response.status, 201, inspect(error));
    return new Queue(api, { topic });
  }

  async produce(body: unknown) {
    const { response, error } = await this.api.POST("/v1/topics/{topic}/produce", {
      params: { path: this.path, query: { key: "customer 7" } },
      body,
    });
    assert.equal(response.status, 202, inspect(error));
  }

  async consume() {
    const { data, error } = await this.api.GET("/v1/topics/{topic}/consume", { params: { path: this.path, query: { wait } } });
    assert.ok(data && "receipt_handle" in data && data.receipt_handle, `want a leased message, got ${inspect(data ?? error)}`);
    return { ...data, receipt_handle: data.receipt_handle };
  }

  async consumeBatch() {
    const { data, error } = await this.api.GET("/v1/topics/{topic}/consume", {
      params: { path: this.path, query: { wait, max: 10 }, header },
    });
    assert.ok(data && "messages" in data, `want a batch, got ${inspect(data ?? error)}`);
    return data.messages;
  }

  // Each route is spelled out: a union of paths would accept a parameter that only one declares.
  settle(action: Action, handles: string | string[]) {
    const query = typeof handles === "string" ? { receipt_handle: handles } : undefined;
    const body = typeof handles === "string" ? undefined : { receipt_handles: handles };
    const { api, path } = this;
    switch (action) {
      case "ack":
        return api.POST("/v1/topics/{topic}/ack", { params: { path, query, header }, body });
      case "nack":
        return api.POST("/v1/topics/{topic}/nack", { params: { path, query, header }, body });
      case "extend":
        return api.POST("/v1/topics/{topic}/extend", { params: { path, query, header }, body });
    }
  }

  async settleBatch(action: Action, messages: { receipt_handle?: string }[]) {
    const { data, error } = await this.settle(action, messages.flatMap((m) => m.receipt_handle ?? []));
    assert.ok(data, inspect(error));
    return data.results.map((r) => r.status);
  }

  async assertEmpty() {
    const { response } = await this.api.GET("/v1/topics/{topic}/consume", { params: { path: this.path } });
    assert.equal(response.status, 204);
  }
}

await test("a client generated from openapi.yaml", async (t) => {
  const server = await startServer();
  t.after(() => server.stop());
  const api = createClient<paths>({ baseUrl: server.url });

  await t.test("produces, consumes and acks a message", async () => {
    const queue = await Queue.create(api, "single");
    await queue.produce({ order: 1 });
    const message = await queue.consume();
    assert.deepEqual([message.key, message.payload, message.offset], ["customer 7", { order: 1 }, 0]);

    assert.equal((await queue.settle("ack", message.receipt_handle)).response.status, 204);
    const { error } = await queue.settle("ack", message.receipt_handle);
    assert.ok(typeof error === "object", inspect(error)); // errors about another node are plain text
    assert.equal(error.code, "lease_gone");
    await queue.assertEmpty();
  });

  await t.test("keeps a message with extend and gives it back with nack", async () => {
    const queue = await Queue.create(api, "retry");
    await queue.produce({ order: 2 });
    const first = await queue.consume();

    assert.equal((await queue.settle("extend", first.receipt_handle)).response.status, 204);
    await queue.assertEmpty();
    assert.equal((await queue.settle("nack", first.receipt_handle)).response.status, 204);
    const second = await queue.consume();
    assert.deepEqual([second.payload, second.delivery_count], [{ order: 2 }, 2]);
  });

  await t.test("does all of that in batches", async () => {
    const queue = await Queue.create(api, "batches");
    const payloads = [{ order: 3 }, { order: 4 }];
    const { response, error } = await api.POST("/v1/topics/{topic}/produce/batch", {
      params: { path: queue.path, query: { committed: true } },
      body: { messages: payloads.map((payload) => ({ payload, partition: 0 })) },
    });
    assert.equal(response.status, 200, inspect(error));

    const first = await queue.consumeBatch();
    assert.deepEqual(first.map((m) => m.payload), payloads);
    assert.deepEqual(await queue.settleBatch("extend", first), [204, 204]);
    assert.deepEqual(await queue.settleBatch("nack", first), [204, 204]);

    const second = await queue.consumeBatch();
    assert.deepEqual(await queue.settleBatch("ack", [...second, ...first]), [204, 204, 410, 410]);
    await queue.assertEmpty();
  });
});
