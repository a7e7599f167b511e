// Calls the public HTTP API of the node that served the console.

import { parseJSON, stringifyJSON } from "./json.js";
import { storedToken } from "./token.js";

/** @typedef {import("./json.js").Int64} Int64 */
/**
 * @typedef {object} RequestOptions
 * @property {Record<string, string | number | bigint | boolean | null | undefined>} [query] Empty values are left out.
 * @property {AbortSignal} [signal]
 * @property {number} [timeoutMs]
 * @property {Record<string, string>} [headers]
 * @property {unknown} [body] Sent as JSON.
 * @property {BodyInit} [rawBody] Sent as it is.
 * @property {boolean} [expectUnauthorized] A 401 does not mean that the sign-in has expired.
 */

const READ_TIMEOUT_MS = 10_000;
/** Longer, because giving up on a change leaves its outcome unknown. */
const WRITE_TIMEOUT_MS = 45_000;

/** The API's root, which may have a proxy's path prefix. */
export const apiRoot = new URL("../../", import.meta.url);

/** Emits "reachable", "unreachable" and "unauthorized" as requests finish. */
export const apiEvents = new EventTarget();

export class ApiError extends Error {
  /**
   * @param {"http" | "network" | "timeout"} kind
   * @param {string} message
   * @param {number} [status] 0 if there was no response.
   * @param {any} [body] The API's error object.
   */
  constructor(kind, message, status = 0, body = null) {
    super(message);
    this.name = "ApiError";
    this.kind = kind;
    this.status = status;
    /** @type {string} */
    this.code = body?.code ?? "";
    this.body = body;
  }
}

/**
 * A template tag that encodes its values as path segments.
 * @param {TemplateStringsArray} parts
 * @param {...(string | number | bigint)} values
 */
export function url(parts, ...values) {
  return parts.reduce((path, part, i) => path + encodeURIComponent(String(values[i - 1])) + part);
}

/**
 * Sends a request and returns the parsed response, or null if it is empty. Throws an ApiError, or
 * an AbortError if options.signal was aborted.
 * @param {string} method
 * @param {string} path
 * @param {RequestOptions} [options]
 * @returns {Promise<any>}
 */
export async function request(method, path, options = {}) {
  const target = new URL(path.replace(/^\/+/, ""), apiRoot);
  for (const [name, value] of Object.entries(options.query ?? {})) {
    if (value !== undefined && value !== null && value !== "") target.searchParams.set(name, String(value));
  }
  const headers = new Headers({ Accept: "application/json", "X-Narad-Client": "narad-console" });
  const token = storedToken();
  if (token) headers.set("Authorization", `Bearer ${token}`);
  const body = options.body === undefined ? options.rawBody : stringifyJSON(options.body);
  if (body !== undefined) {
    headers.set("Content-Type", options.body === undefined ? "application/octet-stream" : "application/json");
  }
  for (const [name, value] of Object.entries(options.headers ?? {})) headers.set(name, value);

  const timeoutMs = options.timeoutMs ?? (method === "GET" ? READ_TIMEOUT_MS : WRITE_TIMEOUT_MS);
  const controller = new AbortController();
  const abort = () => controller.abort();
  const timer = setTimeout(abort, timeoutMs);
  options.signal?.addEventListener("abort", abort);
  let response, text;
  try {
    options.signal?.throwIfAborted();
    response = await fetch(target, { method, headers, body, signal: controller.signal, cache: "no-store" });
    text = await response.text();
  } catch {
    options.signal?.throwIfAborted();
    const outcome = method === "GET" ? "" : " The request may or may not have taken effect.";
    throw unreachable(
      controller.signal.aborted
        ? new ApiError("timeout", `The server did not respond within ${timeoutMs / 1000} s.${outcome}`)
        : new ApiError("network", `The server cannot be reached.${outcome}`),
    );
  } finally {
    clearTimeout(timer);
    options.signal?.removeEventListener("abort", abort);
  }
  // A rejected token says nothing about one that has replaced it meanwhile.
  if (response.status === 401 && !options.expectUnauthorized && token === storedToken()) {
    apiEvents.dispatchEvent(new Event("unauthorized"));
  }
  return decode(response, text);
}

/**
 * @param {Response} response
 * @param {string} text
 */
function decode({ ok, status }, text) {
  let body;
  try {
    body = text === "" ? null : parseJSON(text);
  } catch {
    body = undefined;
  }
  const fromNarad = typeof body?.error === "string";
  if (!fromNarad && status >= 502 && status <= 504) {
    throw unreachable(new ApiError("network", `A proxy cannot reach the server (HTTP ${status}).`, status));
  }
  apiEvents.dispatchEvent(new Event("reachable"));
  if (ok && body !== undefined) return body;
  throw new ApiError("http", fromNarad ? body.error : `Unexpected response (HTTP ${status}).`, status, body);
}

/** @param {ApiError} error */
function unreachable(error) {
  apiEvents.dispatchEvent(new Event("unreachable"));
  return error;
}

/** @type {(path: string, options?: RequestOptions) => Promise<any>} */
export const get = (path, options) => request("GET", path, options);
/** @type {(path: string, options?: RequestOptions) => Promise<any>} */
export const del = (path, options) => request("DELETE", path, options);
/** @type {(path: string, body?: unknown, options?: RequestOptions) => Promise<any>} */
export const post = (path, body, options) => request("POST", path, { body, ...options });
/** @type {(path: string, body?: unknown, options?: RequestOptions) => Promise<any>} */
export const put = (path, body, options) => request("PUT", path, { body, ...options });
/** @type {(path: string, body?: unknown, options?: RequestOptions) => Promise<any>} */
export const patch = (path, body, options) => request("PATCH", path, { body, ...options });

/**
 * Reports whether error only means that the caller gave up, as it does when its page is left.
 * @param {unknown} error
 */
export function isAbort(error) {
  return error instanceof DOMException && error.name === "AbortError";
}

/**
 * Returns an error as a sentence for the user.
 * @param {unknown} error
 */
export function describeError(error) {
  const text = error instanceof Error ? error.message : String(error);
  // A first word such as max_deliveries is a name, and keeps its case.
  const sentence = text.replace(/^[a-z](?=[a-z]*[ :])/, (letter) => letter.toUpperCase()).replace(/([^.!?])$/, "$1.");
  if (error instanceof ApiError && error.code === "forbidden") return `Your grants do not allow this. ${sentence}`;
  return sentence;
}
