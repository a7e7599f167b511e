// Formats numbers, sizes and times. A value that is not known is shown as a dash, never as zero.

/** @typedef {number | bigint | null | undefined} Amount */

const UNKNOWN = "–";
const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const tenths = new Intl.NumberFormat("en-US", { maximumFractionDigits: 1 });
const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumFractionDigits: 1 });

/** @type {[string, number][]} */
const UNITS = [["d", 86_400_000], ["h", 3_600_000], ["m", 60_000], ["s", 1000], ["ms", 1]];

/**
 * @param {(value: number) => string} format
 * @returns {(value: Amount) => string}
 */
function ifKnown(format) {
  return (value) => (value === null || value === undefined || Number.isNaN(value) ? UNKNOWN : format(Number(value)));
}

/**
 * Formats an exact count: 1,234.
 * @param {Amount} value
 */
export function formatCount(value) {
  return typeof value === "bigint" ? whole.format(value) : ifKnown(whole.format)(value);
}

/** Formats a rounded count: 1.2M. */
export const formatCompact = ifKnown(compact.format);

/** Formats a rate per second: 12.5/s. */
export const formatRate = ifKnown((rate) => {
  if (rate > 0 && rate < 0.05) return "<0.1/s";
  return `${(rate < 100 ? tenths : rate < 100_000 ? whole : compact).format(rate)}/s`;
});

/** Formats a size: 1.5 MiB. */
export const formatBytes = ifKnown((bytes) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  let unit = 0;
  for (; bytes >= 1023.5 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${(bytes < 100 ? tenths : whole).format(bytes)} ${units[unit]}`;
});

/** Formats a fraction from 0 to 1. Rounds down, so that 100% means complete. */
export const formatPercent = ifKnown((fraction) => `${Math.floor(fraction * 100 + 1e-9)}%`);

/** Formats milliseconds in their two largest units: 3 min 5 s. */
export const formatDuration = ifKnown((ms) => {
  if (ms < 1) return "0 s";
  if (ms < 1000) return `${Math.floor(ms)} ms`;
  if (ms < 10_000) return `${Math.floor(ms / 100) / 10} s`;
  const first = UNITS.findIndex(([, size]) => ms >= size);
  const parts = [];
  for (const [unit, size] of UNITS.slice(first, Math.min(first + 2, UNITS.length - 1))) {
    if (ms >= size) parts.push(`${whole.format(Math.floor(ms / size))} ${unit === "m" ? "min" : unit}`);
    ms %= size;
  }
  return parts.join(" ");
});

/** Formats Unix milliseconds as local time: 2030-01-31 14:05:09. */
export const formatTime = ifKnown((ms) => {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime()) ? UNKNOWN : local.toISOString().slice(0, -5).replace("T", " ");
});

/** Formats Unix milliseconds relative to now: "3 min 5 s ago" or "in 20 s". */
export const formatAgo = ifKnown((ms) => {
  const seconds = Math.trunc((Date.now() - ms) / 1000);
  if (seconds === 0) return "just now";
  return seconds > 0 ? `${formatDuration(seconds * 1000)} ago` : `in ${formatDuration(-seconds * 1000)}`;
});

/**
 * Returns a count with its noun: "1 topic", "3 topics".
 * @param {number | bigint} count
 * @param {string} one
 * @param {string} [many]
 */
export function plural(count, one, many = `${one}s`) {
  return `${formatCount(count)} ${Number(count) === 1 ? one : many}`;
}

/**
 * Parses a duration such as "90s", "1h30m" or "3 min" to milliseconds. Returns null for other text.
 * @param {string} text
 */
export function parseDuration(text) {
  if (text.trim() === "0") return 0;
  let total = 0;
  const rest = text.toLowerCase().replace(/(\d+(?:\.\d+)?)\s*(ms|min|[dhms])/g, (_, amount, unit) => {
    total += Number(amount) * (UNITS.find(([name]) => name === (unit === "min" ? "m" : unit))?.[1] ?? NaN);
    return "";
  });
  total = Math.round(total);
  return text.trim() !== "" && rest.trim() === "" && Number.isSafeInteger(total) ? total : null;
}

/**
 * Formats milliseconds exactly, as parseDuration reads them: 1h30m.
 * @param {Amount} value
 */
export function durationInput(value) {
  if (value === null || value === undefined) return "";
  let ms = Number(value);
  let text = "";
  for (const [unit, size] of UNITS) {
    if (ms >= size) text += `${Math.floor(ms / size)}${unit}`;
    ms %= size;
  }
  return text || "0";
}
