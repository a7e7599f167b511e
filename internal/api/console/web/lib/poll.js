// Keeps pages current.

import { ApiError, isAbort } from "./api.js";
import { h, render } from "./dom.js";
import { formatTime } from "./format.js";
import { errorNotice, loading } from "./ui.js";

/** @typedef {import("./dom.js").Child} Child */

/** With the server's cache of half a second, this shows a change within two seconds. */
export const POLL_INTERVAL_MS = 1500;

/**
 * Runs task now and then at an interval, until signal is aborted. Runs never overlap, and pause
 * while the tab is hidden. refresh resolves after a run that began after the call.
 * @param {AbortSignal} signal
 * @param {(signal: AbortSignal) => unknown} task
 * @param {{intervalMs?: number, onError?: (error: unknown) => void}} [options]
 * @returns {{refresh: () => Promise<void>}}
 */
export function poll(signal, task, { intervalMs = POLL_INTERVAL_MS, onError = reportUnexpected } = {}) {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  let last = Promise.resolve();
  let queued = false;

  async function run() {
    queued = false;
    clearTimeout(timer);
    if (signal.aborted) return;
    const started = performance.now();
    try {
      await task(signal);
    } catch (error) {
      if (!signal.aborted && !isAbort(error)) onError(error);
    }
    // A slow server gets a pause of at least half the interval.
    timer = setTimeout(refreshIfVisible, Math.max(intervalMs / 2, intervalMs - (performance.now() - started)));
  }
  function refresh() {
    if (!queued) last = last.then(run).catch(reportError);
    queued = true;
    return last;
  }
  function refreshIfVisible() {
    if (!document.hidden) void refresh();
  }

  document.addEventListener("visibilitychange", refreshIfVisible, { signal });
  void refresh();
  return { refresh };
}

/** @param {unknown} error */
function reportUnexpected(error) {
  if (!(error instanceof ApiError)) reportError(error);
}

/**
 * Polls load and renders view of its result. While load fails, a notice states why, and the last
 * result stays visible in grey, with its time.
 * @template T
 * @param {{root: Element, signal: AbortSignal}} page
 * @param {(signal: AbortSignal) => Promise<T>} load
 * @param {(data: T) => Child} view
 * @param {{header?: () => Child, intervalMs?: number, region?: Element}} [options]
 */
export function watch(page, load, view, { header, intervalMs, region = page.root } = {}) {
  /** @type {unknown} */
  let failure;
  let loadedAt = 0;
  const live = { data: /** @type {T | undefined} */ (undefined), stale: false, redraw, refresh: () => poller.refresh() };

  function redraw() {
    if (page.signal.aborted) return;
    const { data } = live;
    // The shell has its own notice for a lost connection.
    const disconnected = failure instanceof ApiError && failure.kind !== "http";
    const stale = failure !== undefined && data !== undefined;
    live.stale = stale;
    render(
      region,
      header?.(),
      failure !== undefined && !(stale && disconnected) && errorNotice(failure),
      stale && h("p", { class: "stale-note" }, `Not up to date. This is the state at ${formatTime(loadedAt)}.`),
      data === undefined
        ? failure === undefined && loading()
        : h("div", { class: stale ? "stack stale" : "stack", key: "watched" }, view(data)),
    );
  }

  const poller = poll(
    page.signal,
    async (signal) => {
      try {
        live.data = await load(signal);
        failure = undefined;
        loadedAt = Date.now();
      } catch (error) {
        if (isAbort(error)) return;
        reportUnexpected(error);
        failure = error;
        // What was deleted, or is no longer the user's to see, is not shown as merely out of date.
        if (error instanceof ApiError && (error.status === 403 || error.status === 404)) live.data = undefined;
      }
      redraw();
    },
    { intervalMs },
  );
  // Deferred, so that header may use the value that watch returns.
  queueMicrotask(redraw);
  return live;
}
