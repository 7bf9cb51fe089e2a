// What a failed test shows of its brokers: a report and, with $OTTLA_UI_ON_FAILURE, the web UI.
"use strict";

const { readFileSync, writeSync } = require("node:fs");
const { join } = require("node:path");
// Not the global ones, which tests replace with fake timers.
const { setTimeout, clearTimeout } = require("node:timers");
const { system } = require("./system");

const WARNINGS_MAX = 20;
const OUTPUT_LINES_MAX = 10;
const HOLD_SECONDS = 600;
// What the hook may take besides the time for the web UI.
const REPORT_MS = 180_000;
// Stands for the current test under Jest, which passes no context to its hooks.
const JEST_TEST = {};

/**
 * @typedef {object} Server
 * @property {string} address
 * @property {() => string | undefined} runningUrl
 * @property {(test: object) => Promise<void>} markStartOf
 * @property {() => Promise<void>} moveStart
 * @property {(test: object) => Promise<string>} reportOf
 * @property {boolean} isNew Whether it was started since the last test ended.
 * @property {boolean} isStopped
 */

/**
 * The brokers and clusters that run, and those that the current test has started and stopped.
 * @type {Set<Server>}
 */
const servers = new Set();
let hasHook = false;
/**
 * The tests that have begun and not ended.
 * @type {Set<{signal?: AbortSignal}>}
 */
const runningTests = new Set();
/** @type {Promise<unknown> | undefined} */
let startsMoved;

/**
 * Shows the startup warnings of a broker or cluster, and makes it known to the hook of `reportFailures`.
 * @param {string} address
 * @param {ReturnType<typeof import("./controls").connect>} admin
 * @param {string} directory
 * @param {() => string} output
 * @param {string} [howToRepeat] The last line of the chaos report, or undefined without chaos.
 */
function watch(address, admin, directory, output, howToRepeat) {
  const { runningUrl, allRun, mark, moveStart, fetchReport, explainPending, chaosSinceStartup } = admin;
  for (const line of readLines(directory, "startup-warnings")) process.emitWarning(`ottla: ${line}`);
  let isFaultCountComplete = true;
  /** @type {{text: string, problems: string} | undefined} */
  let reportAtStop;
  /** @type {string[] | undefined} */
  let warningsAtStop;
  /**
   * Tests can be concurrent or nested, so each has its own mark.
   * @type {WeakMap<object, number | undefined>}
   */
  const marks = new WeakMap();

  /** @param {object} test */
  async function markStartOf(test) {
    // A paused node would delay every test by seconds, and a login may be missing.
    marks.set(test, allRun() ? await mark().catch(() => undefined) : undefined);
  }

  /** @param {object} test */
  async function reportOf(test) {
    return finish((reportAtStop ?? (await askWithPending(marks.get(test)))).text);
  }

  /** Tests compare this text to check that nothing went wrong, so it omits the activity, which is never empty. */
  async function report() {
    return finish((reportAtStop ?? (await ask())).problems);
  }

  /** @param {string} text */
  function finish(text) {
    return (text + (howToRepeat ?? "")).trimEnd() || "No warnings and no failed requests.";
  }

  /** @param {number} [since] */
  function ask(since) {
    return fetchReport(since).catch((error) => {
      const warnings = (warningsAtStop ?? readLines(directory, "warnings")).slice(-WARNINGS_MAX);
      const heading = `ottla: there is no report (${error.message}). The last warnings, and the end of the output:`;
      const text = section(heading, [...warnings, ...linesOf(output()).slice(-OUTPUT_LINES_MAX)]);
      return { text, problems: text };
    });
  }

  /** @param {number} [since] */
  async function askWithPending(since) {
    const pending = await explainPending();
    const { text, problems } = await ask(since);
    return { text: pending.length > 0 ? section("ottla: still waiting for records:", pending) + text : text, problems };
  }

  async function beforeStop() {
    if (server.isStopped) return;
    server.isStopped = true;
    // With `await using` or `finally`, a test stops its broker before the runner hears of the failure.
    if (!hasHook || !server.isNew) servers.delete(server);
    // A paused node would delay the response by seconds, also for a test that passes.
    else if (allRun()) reportAtStop = await askWithPending();
    warningsAtStop = readLines(directory, "warnings");
    if (howToRepeat && isFaultCountComplete) await warnIfNoFault();
  }

  async function warnIfNoFault() {
    // The broker must stop even if it rejects the request, for example because it requires a login.
    const chaos = await chaosSinceStartup().catch(() => undefined);
    if (chaos?.count === 0) process.emitWarning(`ottla: ${chaos.text.trimEnd()}`);
  }

  /** Call this when a node is killed, paused or restarted, because its count of faults is then lost or out of reach. */
  function forgetFaultCount() {
    isFaultCountComplete = false;
  }

  const server = { address, runningUrl, markStartOf, moveStart, reportOf, isNew: true, isStopped: false };
  servers.add(server);
  return { report, beforeStop, forgetFaultCount };
}

/** @type {typeof import("./index").reportFailures} */
function reportFailures(afterEach, beforeEach) {
  hasHook = true;
  // The hooks declare no parameter: Jest would wait for it to be called, and Vitest would look for fixtures in it.
  async function markStart() {
    const test = arguments[0] ?? JEST_TEST;
    await moveStarts(test);
    await Promise.all([...servers].map((server) => server.markStartOf(test)));
  }
  async function hook() {
    const context = arguments[0];
    runningTests.delete(context ?? JEST_TEST);
    const current = [...servers];
    for (const server of current) {
      server.isNew = false;
      if (server.isStopped) servers.delete(server);
    }
    const failure = failureOf(context);
    if (failure === undefined) return;
    for (const server of current) {
      const text = `ottla at ${server.address}\n${await server.reportOf(context ?? JEST_TEST)}`;
      if (typeof context?.diagnostic === "function") text.split("\n").forEach((line) => context.diagnostic(line));
      else console.error(text);
    }
    await hold(current.flatMap((server) => server.runningUrl() ?? []), failure);
  }
  // Jest and Vitest take a timeout here. node:test has none, and ignores a number.
  afterEach(hook, holdSeconds() * 1000 + REPORT_MS);
  beforeEach?.(markStart, REPORT_MS);
}

/**
 * `records` cannot know which test calls it, so tests that overlap share the start of the first.
 * @param {object} test
 */
function moveStarts(test) {
  // node:test runs no `afterEach` for a test that skips itself, but aborts its signal.
  for (const each of runningTests) if (each === test || each.signal?.aborted) runningTests.delete(each);
  if (runningTests.size === 0) startsMoved = Promise.all([...servers].map((server) => server.moveStart()));
  runningTests.add(test);
  return startsMoved;
}

/**
 * The name and the error of the test that has just ended, if it failed.
 * @param {any} context What the runner passes to its hooks.
 * @returns {string | undefined}
 */
function failureOf(context) {
  const said = (/** @type {string} */ name, /** @type {any} */ error) => `${name} failed: ${error?.message ?? error}`;
  if (typeof context?.diagnostic === "function") {
    // A subtest has had its own report.
    const hasFailed = context.error && context.error.failureType !== "subtestsFailed";
    return hasFailed ? said(context.name, context.error) : undefined;
  }
  if (context?.task) {
    const { name, result, fails } = context.task;
    return result?.state === "fail" && !fails ? said(name, result.errors?.[0]) : undefined;
  }
  // Jest tells its hooks nothing, but keeps its state in a global.
  const key = Object.getOwnPropertySymbols(globalThis).find((symbol) => symbol.description === "JEST_STATE_SYMBOL");
  const test = key && Reflect.get(globalThis, key).currentlyRunningTest;
  return test?.errors?.length ? said(test.name, test.errors.flat()[0]) : undefined;
}

/** @type {(heading: string, lines: string[]) => string} */
const section = (heading, lines) => `${[heading, ...lines].join("\n  ")}\n`;

/** @type {(text: string) => string[]} */
const linesOf = (text) => text.split("\n").filter(Boolean);

/** @type {(directory: string, name: string) => string[]} */
function readLines(directory, name) {
  try {
    return linesOf(readFileSync(join(directory, name), "utf8"));
  } catch {
    return [];
  }
}

/** For how long a failed test keeps its brokers running. */
function holdSeconds() {
  const value = process.env.OTTLA_UI_ON_FAILURE ?? "";
  const word = value.trim().toLowerCase();
  if (["", "0", "false", "no", "off"].includes(word)) return 0;
  if (["1", "true", "yes", "on"].includes(word)) return HOLD_SECONDS;
  const given = /^(\d{1,6})([smh])$/.exec(word);
  if (given) return Number(given[1]) * 60 ** "smh".indexOf(given[2]);
  throw new Error(`OTTLA_UI_ON_FAILURE is "${value}": expected 1, 0, or a time such as 30s or 5m`);
}

/**
 * With $OTTLA_UI_ON_FAILURE, shows where the web UIs are, and waits for Enter or the time. Ctrl-C ends the runner.
 * @param {string[]} urls
 * @param {string} failure
 */
async function hold(urls, failure) {
  const seconds = holdSeconds();
  if (seconds === 0 || urls.length === 0) return;
  const text = (/** @type {string} */ until) =>
    `\nottla: ${failure}\n${urls.map((url) => `ottla: the web UI stays at ${url}/ ${until}\n`).join("")}`;
  // Runners keep a test's output until it has ended.
  const keys = promptIfTerminal(text(`until Enter, for at most ${seconds} s`));
  if (!keys) writeSync(2, text(`for ${seconds} s`));
  let timer;
  await new Promise((resolve) => {
    timer = setTimeout(resolve, seconds * 1000);
    keys?.once("data", resolve).once("error", resolve);
  });
  clearTimeout(timer);
  keys?.destroy();
}

/** @param {string} text */
function promptIfTerminal(text) {
  try {
    return system.prompt(text);
  } catch {
    return undefined;
  }
}

module.exports = { holdSeconds, reportFailures, watch };
