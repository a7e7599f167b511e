// What the forms of a topic's page share.

import { parseDuration } from "../../lib/format.js";

/**
 * Returns a field of a submitted form, as it was typed.
 * @param {FormData} form
 * @param {string} name
 */
export function text(form, name) {
  const value = form.get(name);
  return typeof value === "string" ? value : "";
}

/**
 * Returns the milliseconds of a typed duration, 0 for an empty one, or throws an error that names the field.
 * @param {string} label
 * @param {string} typed
 */
export function duration(label, typed) {
  const trimmed = typed.trim();
  const ms = trimmed === "" || trimmed === "0" ? 0 : parseDuration(trimmed);
  if (ms === null) throw new Error(`${label} must be a duration such as 30s, 15m or 7d.`);
  return ms;
}

/**
 * Throws an error that names the field unless typed is JSON.
 * @param {string} label
 * @param {string} typed
 */
export function checkJSON(label, typed) {
  try {
    JSON.parse(typed);
  } catch (err) {
    throw new Error(`${label} is not JSON: ${err instanceof Error ? err.message : String(err)}`, { cause: err });
  }
}

/** The attributes of an input for names and values, which a phone must not correct. */
export const VERBATIM = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };
