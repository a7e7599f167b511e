// Waiting and cleaning up.
import { after } from "node:test";
import { setTimeout } from "node:timers/promises";

/** The longest that any one step may take. It is generous, because the gate runs on busy machines. */
export const DEADLINE_MS = 60_000;
const POLL_MS = 50;

/** Calls check until it does not throw, and returns its result. At the deadline it throws check's last error. */
export async function eventually(check) {
  const deadline = Date.now() + DEADLINE_MS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
    await setTimeout(POLL_MS);
  }
}

const cleanups = new Map([[null, []]]);
after(() => unwind(null));

/**
 * Runs cleanup when test t ends, or when the file ends if t is null. Unlike t.after, it runs cleanups
 * in reverse order, so that a page is checked and closed before its node goes away.
 */
export function defer(t, cleanup) {
  if (!cleanups.has(t)) {
    cleanups.set(t, []);
    t.after(() => unwind(t));
  }
  cleanups.get(t).push(cleanup);
}

async function unwind(t) {
  const errors = [];
  for (const cleanup of cleanups.get(t).splice(0).reverse()) {
    try {
      await cleanup();
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors[0];
}
