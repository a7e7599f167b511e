// Pause, resume, purge, seek and delete. Each resolves to true if it was carried out.

import { del, patch, post, url } from "../../lib/api.js";
import { confirmDialog, formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { formatBytes, plural } from "../../lib/format.js";
import { toast, toastError } from "../../lib/toast.js";
import { checkbox, field } from "../../lib/ui.js";
import { duration, text, VERBATIM } from "./form.js";

/** @typedef {import("./types.js").Topic} Topic */

/** Longer than the server waits for partitions and metadata, so that its own response arrives. */
const timeoutMs = 35_000;

/** @param {Topic} topic */
export function pause({ name }) {
  return confirmDialog({
    title: `Pause ${name}?`,
    body: "Consumers get no messages until you resume the topic. Producing, acks and copying to children continue.",
    confirmLabel: "Pause",
    action: async () => {
      await patch(url`/v1/topics/${name}`, { paused: true });
      toast(`Paused ${name}.`);
    },
  });
}

/** @param {Topic} topic */
export async function resume({ name }) {
  try {
    await patch(url`/v1/topics/${name}`, { paused: false });
  } catch (err) {
    toastError(err);
    return false;
  }
  toast(`Resumed ${name}.`);
  return true;
}

/** @param {Topic} topic */
function partitionField(topic) {
  if (topic.partitions < 2) return null;
  return field("Partition", h("select", { name: "partition" },
    h("option", { value: "" }, `All ${topic.partitions} partitions`),
    Array.from({ length: topic.partitions }, (_, i) => h("option", { value: String(i) }, `Only partition ${i}`))));
}

/** @param {FormData} form */
const partitionQuery = (form) => (text(form, "partition") ? { partition: text(form, "partition") } : {});

/** @param {Topic} topic */
export function purge(topic) {
  const { name, messages, partial } = topic;
  return formDialog({
    title: `Purge ${name}?`,
    submitLabel: "Purge",
    danger: true,
    body: [
      h("p", {}, `This discards the ready and delayed messages of ${name}, which has ${partial ? "at least " : ""}${plural(messages.ready + messages.delayed, "such message")} now. `,
        "Scheduled messages are gone for good. A seek brings the others back for as long as they are on disk."),
      partitionField(topic),
      checkbox("Also discard leased messages", { name: "leased" }),
      checkbox("Also delete purged and acked messages from disk, which cannot be undone", { name: "storage" }),
    ],
    submit: async (form) => {
      const query = { ...partitionQuery(form), leased: String(form.has("leased")), storage: String(form.has("storage")) };
      const done = /** @type {{purged: number, freed_bytes?: number, kept?: number}} */ (await post(url`/v1/topics/${name}/purge`, undefined, { query, timeoutMs }));
      const freed = done.freed_bytes ? ` Freed ${formatBytes(done.freed_bytes)}.` : "";
      const kept = done.kept ? ` Still on disk: ${plural(done.kept, "message")}.` : "";
      toast(`Purged ${plural(done.purged, "message")} from ${name}.${freed}${kept}`);
      return true;
    },
  });
}

/**
 * Returns the point of a seek as the API takes it.
 * @param {FormData} form
 */
function seekTarget(form) {
  const to = text(form, "to");
  if (to !== "ago") return to === "time" ? new Date(text(form, "time")).toISOString() : to;
  const ago = duration("How long ago", text(form, "ago"));
  if (ago === 0) throw new Error("How long ago must be more than 0, such as 15m or 2h.");
  return new Date(Math.max(0, Date.now() - ago)).toISOString();
}

/** @param {Topic} topic */
export function seek(topic) {
  const { name } = topic;
  const ago = field("How long ago", h("input", { name: "ago", required: true, ...VERBATIM }), "Such as 15m or 2h.");
  const time = field("Time", h("input", { name: "time", type: "datetime-local", step: "1", required: true }),
    `In your time zone, ${Intl.DateTimeFormat().resolvedOptions().timeZone}.`);
  const detail = h("div", {}, ago);
  /** @param {Event} event */
  const onchange = (event) => {
    const { value } = /** @type {HTMLSelectElement} */ (event.currentTarget);
    detail.replaceChildren(...(value === "ago" ? [ago] : value === "time" ? [time] : []));
    detail.hidden = !detail.hasChildNodes();
  };
  return formDialog({
    title: `Seek in ${name}?`,
    submitLabel: "Seek",
    danger: true,
    body: [
      h("p", {}, `Every message of ${name} from the chosen point on is delivered, even if it was acked. `,
        h("strong", {}, "All earlier messages are skipped, even those never delivered."), " All leases end."),
      field("Deliver from", h("select", { name: "to", onchange },
        h("option", { value: "ago" }, "Some time ago"),
        h("option", { value: "time" }, "A date and time"),
        h("option", { value: "oldest" }, "The oldest stored message"),
        h("option", { value: "newest" }, "Now, skipping everything"))),
      detail,
      partitionField(topic),
    ],
    submit: async (form) => {
      await post(url`/v1/topics/${name}/seek`, { to: seekTarget(form) }, { query: partitionQuery(form), timeoutMs });
      toast(`Moved the delivery position of ${name}.`);
      return true;
    },
  });
}

/**
 * @param {Topic} topic
 * @param {(deleting: boolean) => void} onDeleting Told while the topic may vanish, so that the page does not ask for it.
 */
export function remove({ name, dead_letter_topic: deadLetters, children }, onDeleting) {
  return confirmDialog({
    title: `Delete ${name}?`,
    body: `This deletes ${name} with all of its messages, and cannot be undone.`
      + `${deadLetters ? ` Its dead-letter topic ${deadLetters} stays.` : ""}${children?.length ? " Its children get no further messages." : ""}`,
    confirmLabel: "Delete",
    danger: true,
    typeToConfirm: name,
    action: async () => {
      onDeleting(true);
      try {
        await del(url`/v1/topics/${name}`, { timeoutMs });
      } catch (err) {
        onDeleting(false);
        throw err;
      }
      toast(`Deleted ${name}.`);
    },
  });
}
