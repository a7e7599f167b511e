// What the overview shows while the user sees no topic.

import { apiRoot } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { can, canAny, currentUser } from "../../lib/session.js";
import { button, card, command, emptyState } from "../../lib/ui.js";
import { createTopic } from "../topics/create.js";

/**
 * Quotes a word for a POSIX shell.
 * @param {string} word
 */
function quote(word) {
  return /^[\w.:/-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** Returns a topic name that the user may create, if possible one that the user may also produce to. */
function exampleTopic() {
  const patterns = currentUser().grants.flatMap((grant) => grant.patterns ?? []);
  const names = ["orders", ...patterns.map((pattern) => pattern.replace(/\*$/, "orders"))].filter((name) => can("create", name));
  return names.find((name) => can("produce", name)) ?? names[0];
}

export function firstSteps() {
  if (!canAny("create")) {
    return card({}, emptyState("No topics to show", "You see only the topics that you own or have a grant on. An admin can give you one."));
  }
  const { username, securityEnabled } = currentUser();
  const topic = exampleTopic();
  const curl = securityEnabled ? `curl -u ${quote(username)}` : "curl";
  /** @type {(path: string) => string} */
  const call = (path) => `${curl} ${quote(new URL(`v1/topics${path}`, apiRoot).href)}`;
  /** @type {(path: string, body: object) => string} */
  const post = (path, body) => `${call(path)} \\\n  -H 'Content-Type: application/json' -d ${quote(JSON.stringify(body))}`;
  /** @type {(title: string, text: string, line: string) => HTMLElement} */
  const step = (title, text, line) => h("li", null, h("div", null, h("h3", null, title), h("p", { class: "muted" }, text)), command(line));

  return card(
    {
      title: "Send your first message",
      hint: `There are no topics yet. Run these commands in a terminal${securityEnabled ? ", where curl asks for your password" : ""}, or create a topic here.`,
      actions: button("Create topic", createTopic, { kind: "primary", icon: "plus" }),
    },
    h(
      "ol",
      { class: "steps" },
      step("Create a topic", "A topic is a queue, cut into partitions.", post("", { name: topic })),
      can("produce", topic) && step("Produce a message", "It is on disk when the call returns.", post(`/${topic}/produce`, { id: 1 })),
      can("consume", topic) && step("Consume it", "Without an ack, it is delivered again.", call(`/${topic}/consume?wait=5s`)),
    ),
  );
}
