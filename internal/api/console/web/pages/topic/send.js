// The dialog that produces a test message.

import { post, url } from "../../lib/api.js";
import { formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { formatDuration } from "../../lib/format.js";
import { fromBase64, toBase64 } from "../../lib/payload.js";
import { toast } from "../../lib/toast.js";
import { field } from "../../lib/ui.js";
import { checkJSON, duration, text, VERBATIM } from "./form.js";

/**
 * Reads one header from each line.
 * @param {string} typed
 */
function parseHeaders(typed) {
  /** @type {Map<string, string>} */
  const headers = new Map();
  for (const [i, line] of typed.split(/\r?\n/).entries()) {
    if (line.trim() === "") continue;
    const colon = line.indexOf(":");
    const name = line.slice(0, Math.max(colon, 0)).trim();
    if (name === "") throw new Error(`Line ${i + 1} of the headers must have the form name: value.`);
    if (headers.has(name)) throw new Error(`The header ${name} is given twice.`);
    headers.set(name, line.slice(colon + 1).trim());
  }
  return headers;
}

/**
 * @param {string} format
 * @param {string} typed
 */
function payloadBytes(format, typed) {
  if (format === "json") checkJSON("The payload", typed);
  if (format !== "base64") return new TextEncoder().encode(typed);
  try {
    return fromBase64(typed);
  } catch (err) {
    throw new Error("The payload is not base64.", { cause: err });
  }
}

/**
 * Sends a batch of one, because a single produce takes headers as HTTP headers, which lose their case and cannot hold all text.
 * @param {import("./types.js").Topic} topic
 * @param {FormData} form
 */
async function produce(topic, form) {
  const headers = parseHeaders(text(form, "headers"));
  const key = text(form, "key");
  const delay = text(form, "delay").trim() === "" ? undefined : duration("Delay", text(form, "delay"));
  const message = {
    payload: toBase64(payloadBytes(text(form, "format"), text(form, "payload"))),
    payload_encoding: "base64",
    ...(key === "" ? {} : { key }),
    ...(headers.size === 0 ? {} : { headers: Object.fromEntries(headers) }),
    ...(delay === undefined ? {} : { delay_ms: delay }),
  };
  await post(url`/v1/topics/${topic.name}/produce/batch`, { messages: [message] });
  const wait = delay ?? topic.delay_ms;
  toast(`Sent a message to ${topic.name}.${wait ? ` It is due in ${formatDuration(wait)}.` : ""}`);
  return true;
}

/** @param {import("./types.js").Topic} topic */
export function sendDialog(topic) {
  return formDialog({
    title: `Send a message to ${topic.name}`,
    submitLabel: "Send",
    wide: true,
    body: [
      field("Payload", h("textarea", { name: "payload", class: "mono", rows: "7", required: true, autofocus: true, placeholder: '{"hello": "world"}', ...VERBATIM }),
        "Consumers get it like any other message."),
      h("div", { class: "form-grid topic-fields" },
        field("Format", h("select", { name: "format" },
          h("option", { value: "text" }, "Text, as typed"),
          h("option", { value: "json" }, "JSON, validated"),
          h("option", { value: "base64" }, "Binary, as base64"))),
        field("Key", h("input", { name: "key", ...VERBATIM }), topic.ordering ? "Messages with the same key are delivered in order." : "Optional. Picks the partition."),
        field("Delay", h("input", { name: "delay", ...VERBATIM }),
          topic.delay_ms ? `If empty, the topic's ${formatDuration(topic.delay_ms)}.` : "Optional, such as 30s or 2h.")),
      field("Headers", h("textarea", { name: "headers", class: "mono", rows: "3", placeholder: "name: value", ...VERBATIM }), "Optional, one on each line."),
    ],
    submit: (form) => produce(topic, form),
  });
}
