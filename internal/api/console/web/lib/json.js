// JSON without rounding. JSON.parse would change offsets above 2^53 and the numbers in payloads.

/** @typedef {number | bigint} Int64 */

/** The deepest nesting that parseJSON and indentJSON accept. */
export const MAX_DEPTH = 1000;

/** Members whose source text parseJSON also returns, as NAME_text. */
const VERBATIM = new Set(["payload", "schema"]);
/** Members that hold users' own names, to which parseJSON adds nothing. */
const USER_DATA = new Set([...VERBATIM, "headers", "header_encodings", "header_types"]);

/**
 * Returns a function that yields the tokens of text, which must be valid JSON.
 * @param {string} text
 */
function scanner(text) {
  const pattern = /[{}[\]:,"]|[^\s{}[\]:,"]+/g;
  return () => {
    const match = pattern.exec(text);
    if (!match) return { token: "", start: text.length };
    if (match[0] === '"') {
      let end = match.index + 1;
      while (text[end] !== '"') end += text[end] === "\\" ? 2 : 1;
      pattern.lastIndex = end + 1;
    }
    return { token: text.slice(match.index, pattern.lastIndex), start: match.index };
  };
}

/**
 * Parses JSON. Integers beyond 2^53 become bigints. An object with a payload or schema member also
 * gets payload_text or schema_text, the exact source of that member.
 * @param {string} text
 * @returns {any}
 */
export function parseJSON(text) {
  const plain = JSON.parse(text);
  if (!/\d{16}|"(payload|schema)"/.test(text)) return plain;
  const scan = scanner(text);
  let current = scan();
  const take = () => {
    const { token } = current;
    current = scan();
    return token;
  };
  /** @type {(depth: number, userData: boolean) => any} */
  const value = (depth, userData) => {
    const token = take();
    if (token !== "[" && token !== "{") {
      const scalar = JSON.parse(token);
      return /^-?\d+$/.test(token) && !Number.isSafeInteger(scalar) ? BigInt(token) : scalar;
    }
    if (depth === MAX_DEPTH) throw new SyntaxError(`JSON is nested more than ${MAX_DEPTH} levels deep`);
    const items = [];
    while (current.token !== "]" && current.token !== "}") {
      if (token === "[") {
        items.push(value(depth + 1, userData));
      } else {
        const name = JSON.parse(take());
        take();
        const { start } = current;
        items.push([name, value(depth + 1, userData || USER_DATA.has(name))]);
        if (!userData && VERBATIM.has(name)) items.push([`${name}_text`, text.slice(start, current.start).trimEnd()]);
      }
      if (current.token === ",") take();
    }
    take();
    return token === "[" ? items : Object.fromEntries(items);
  };
  return value(0, false);
}

class RawJSON {
  /** @param {string} text */
  constructor(text) {
    this.text = text;
  }
}

/**
 * Wraps JSON text so that stringifyJSON embeds it unchanged. Throws a SyntaxError if it is not JSON.
 * @param {string} text
 */
export function rawJSON(text) {
  JSON.parse(text);
  return new RawJSON(text);
}

/**
 * Encodes a value as JSON, with bigints as integers.
 * @param {unknown} value
 * @returns {string}
 */
export function stringifyJSON(value) {
  if (value instanceof RawJSON) return value.text;
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return `[${value.map(stringifyJSON).join(",")}]`;
  if (value === null || typeof value !== "object") return JSON.stringify(value) ?? "null";
  const members = Object.entries(value).filter(([, member]) => member !== undefined);
  return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${stringifyJSON(member)}`).join(",")}}`;
}

/**
 * Indents JSON text and changes only white space. Text that is not JSON, or is nested deeper than
 * MAX_DEPTH, is returned as it is.
 * @param {string} text
 */
export function indentJSON(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  const scan = scanner(text);
  let result = "";
  let depth = 0;
  let previous = "";
  for (let { token } = scan(); token; { token } = scan()) {
    const opened = previous === "{" || previous === "[";
    const closes = token === "}" || token === "]";
    if (closes) depth--;
    if (opened !== closes || previous === ",") result += `\n${"  ".repeat(depth)}`;
    result += token === ":" ? ": " : token;
    if ((token === "{" || token === "[") && ++depth > MAX_DEPTH) return text;
    previous = token;
  }
  return result;
}
