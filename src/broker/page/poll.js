// Keeps a part of the page current: asks again and again, and shows loading and errors in its place.

import { Failure } from "./api.js";
import { h, patch } from "./dom.js";
import { empty, notice, problem } from "./widgets.js";

const INTERVAL_MS = 2000;
/** The interval of the queries that cost every broker some work. */
export const SLOW_MS = 5000;

/**
 * Runs `step` now, and again after each interval until `signal` ends. No two steps overlap, and a hidden tab has none.
 * The function returned ends the signal of the step under way and starts another.
 * @param {AbortSignal} signal @param {(signal: AbortSignal) => Promise<void>} step
 * @param {{ pause?: () => number, rests?: () => boolean }} [options] `pause` gives the next interval in ms.
 */
export function poll(signal, step, { pause = () => INTERVAL_MS, rests = () => false } = {}) {
  let timer = 0;
  let running = new AbortController();
  const stop = () => {
    clearTimeout(timer);
    running.abort();
  };
  const tick = () => {
    if (document.hidden || rests()) timer = setTimeout(tick, 500);
    else now();
  };
  const now = async () => {
    stop();
    if (signal.aborted) return;
    const own = (running = new AbortController()).signal;
    try {
      await step(own);
    } finally {
      if (!own.aborted) timer = setTimeout(tick, pause());
    }
  };
  signal.addEventListener("abort", stop);
  queueMicrotask(now);
  return now;
}

/**
 * An element with what `load` gave last. It stands still while the user has text selected in it.
 * @param {AbortSignal} signal @param {(signal: AbortSignal) => Promise<Child>} load
 * @param {{ pause?: () => number, rests?: () => boolean }} [options]
 */
export function live(signal, load, { pause, rests } = {}) {
  const trouble = h("div", { role: "alert" });
  const content = h("div", {}, empty("Loading…"));
  let failed = false;
  let hasContent = false;
  const refresh = poll(signal, async (signal) => {
    try {
      const children = await load(signal);
      if (signal.aborted) return;
      failed = false;
      hasContent = Boolean(children);
      patch(trouble);
      patch(content, children);
    } catch (error) {
      if (signal.aborted) return;
      failed = true;
      if (!(error instanceof Failure)) throw error;
      // main.js speaks of a node that is away or wants a login. What was shown stays, unless the node has refused it.
      if (error.status === 0 || error.status === 401) return;
      hasContent &&= error.status >= 500;
      patch(trouble, problem(error.message), hasContent && notice("What follows is from an earlier response."));
      if (!hasContent) patch(content);
    }
  }, {
    pause: () => Math.max(pause?.() ?? INTERVAL_MS, failed ? INTERVAL_MS : 0),
    rests: () => Boolean(rests?.()) || hasSelection(content),
  });
  return { element: h("div", {}, trouble, content), refresh };
}

/** @param {Element} element */
function hasSelection(element) {
  const selection = getSelection();
  return selection !== null && !selection.isCollapsed && selection.containsNode(element, true);
}

/**
 * Whether the user reads further down, where new rows at the top would push the old ones away.
 * @param {Element} list
 */
export const isScrolledPast = (list) => list.getBoundingClientRect().top < -40;
