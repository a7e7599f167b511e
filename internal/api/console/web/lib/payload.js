// Turns the payload of a message, as the API encodes it, into text that can be shown.

import { indentJSON } from "./json.js";

/** The hex view shows this many bytes. Download gives the rest. */
export const HEX_BYTES_MAX = 64 * 1024;
const HEX_ROW_BYTES = 16;

/**
 * @typedef {"JSON" | "Text" | "Hex"} View
 * @typedef {object} Encoded
 * @property {unknown} payload
 * @property {string} [payload_text] The JSON source of payload.
 * @property {string} [payload_encoding]
 * @property {boolean} [payload_truncated]
 * @typedef {object} Payload
 * @property {"JSON" | "text" | "binary"} kind
 * @property {Uint8Array<ArrayBuffer>} bytes
 * @property {string} text Empty if the bytes are not UTF-8.
 * @property {View[]} views The views that suit it, the best first.
 */

/**
 * Reports whether text has a control character other than tab, line feed and carriage return.
 * @param {string} text
 */
const hasControls = (text) => /[^\P{Cc}\t\n\r]/u.test(text);

/** @param {string} text */
export const fromBase64 = (text) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

/** @param {Uint8Array} bytes */
export const toBase64 = (bytes) => btoa(Array.from(bytes, (b) => String.fromCharCode(b)).join(""));

/**
 * @param {Encoded} m
 * @returns {Payload}
 */
export function decodePayload(m) {
  if (m.payload_encoding === "base64") {
    return { kind: "binary", bytes: fromBase64(String(m.payload)), text: "", views: ["Hex"] };
  }
  const isText = typeof m.payload === "string" && m.payload_encoding !== "json";
  const text = isText ? String(m.payload) : (m.payload_text ?? "");
  const bytes = new TextEncoder().encode(text);
  if (!isText && !m.payload_truncated) return { kind: "JSON", bytes, text, views: ["JSON", "Text", "Hex"] };
  if (hasControls(text)) return { kind: "binary", bytes, text, views: ["Hex", "Text"] };
  return { kind: "text", bytes, text, views: ["Text", "Hex"] };
}

/** @param {Uint8Array} bytes */
export const hex = (bytes) => Array.from(bytes, (b) => b.toString(16).padStart(2, "0")).join(" ");

/** @param {Uint8Array} bytes */
function hexDump(bytes) {
  const rows = [];
  for (let at = 0; at < Math.min(bytes.length, HEX_BYTES_MAX); at += HEX_ROW_BYTES) {
    const row = bytes.subarray(at, at + HEX_ROW_BYTES);
    const ascii = Array.from(row, (b) => (b >= 0x20 && b < 0x7f ? String.fromCharCode(b) : ".")).join("");
    rows.push(`${at.toString(16).padStart(6, "0")}  ${hex(row).padEnd(HEX_ROW_BYTES * 3)} ${ascii}`);
  }
  return rows.join("\n");
}

/** JSON that indentation makes longer than this is shown as it is stored. */
export const INDENTED_CHARS_MAX = 4 * 1024 * 1024;

/**
 * @param {Payload} payload
 * @param {View} view
 */
export function showPayload(payload, view) {
  if (view === "Hex") return hexDump(payload.bytes);
  const text = view === "JSON" ? indentJSON(payload.text) : payload.text;
  return text.length > INDENTED_CHARS_MAX ? payload.text : text;
}
