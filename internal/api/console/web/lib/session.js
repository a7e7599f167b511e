// The signed-in user and their grants. Pages use grants to decide what to offer; the server enforces them.

import { del, get, post } from "./api.js";
import { storedToken, storeToken } from "./token.js";

/** @typedef {"produce" | "consume" | "read" | "create" | "admin"} Action */
/** @typedef {{action: Action, patterns?: string[]}} Grant */
/** @typedef {{username: string, grants: Grant[], admin: boolean, root: boolean, securityEnabled: boolean}} User */

/** @type {User} */
const NOBODY = { username: "", grants: [], admin: false, root: false, securityEnabled: true };

let user = NOBODY;

export const currentUser = () => user;
export const isAdmin = () => user.admin;
export const isSignedIn = () => user.username !== "" || !user.securityEnabled;

/** @param {Action} action */
function patternsFor(action) {
  return user.grants
    .filter((grant) => grant.action === action || (action === "read" && grant.action === "consume"))
    .flatMap((grant) => grant.patterns ?? []);
}

/**
 * Reports whether the user may do action on a topic. The consume grant includes read.
 * @param {Action} action
 * @param {string} topic
 */
export function can(action, topic) {
  /** @param {string} pattern */
  const matches = (pattern) => (pattern.endsWith("*") ? topic.startsWith(pattern.slice(0, -1)) : topic === pattern);
  return user.admin || patternsFor(action).some(matches);
}

/**
 * Reports whether the user has any grant on a topic, which is enough to open its page.
 * @param {string} topic
 */
export function hasGrant(topic) {
  return can("read", topic) || can("produce", topic) || can("create", topic);
}

/**
 * Reports whether the user may do action on some topic.
 * @param {Action} action
 */
export function canAny(action) {
  return user.admin || patternsFor(action).length > 0;
}

/**
 * Reports whether the user may alter, pause, purge, seek in or delete a topic.
 * @param {{owner?: string}} topic
 */
export function canManage(topic) {
  return user.admin || (user.username !== "" && topic.owner === user.username);
}

/** @param {{username: string, grants: Grant[], admin: boolean, root?: boolean, security_enabled: boolean}} session */
function adopt({ username, grants, admin, root = false, security_enabled: securityEnabled }) {
  user = { username, grants, admin, root, securityEnabled };
}

/**
 * Asks the server who the user is.
 * @param {AbortSignal} [signal]
 */
export async function refreshUser(signal) {
  const token = storedToken();
  const session = await get("/v1/session", { signal });
  if (token === storedToken()) adopt(session);
}

/**
 * Exchanges a password for a token.
 * @param {string} username
 * @param {string} password
 */
export async function signIn(username, password) {
  const credentials = btoa(String.fromCharCode(...new TextEncoder().encode(`${username}:${password}`)));
  const headers = { Authorization: `Basic ${credentials}` };
  const session = await post("/v1/session", undefined, { headers, expectUnauthorized: true });
  storeToken(session.token);
  adopt(session);
}

/** Drops the token from this browser. */
export function forgetUser() {
  storeToken("");
  user = NOBODY;
}

/** Drops the token at once, and asks the server to revoke it. */
export function signOut() {
  const revoked = del("/v1/session", { expectUnauthorized: true });
  forgetUser();
  return revoked;
}
