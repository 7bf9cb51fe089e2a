// The test controls of a broker or cluster: a client of /control/ on the admin listener.
"use strict";

const { once } = require("node:events");
const { Agent, request } = require("node:http");
const { json } = require("node:stream/consumers");
const { keepsTopics } = require("./options");
const { produceFields, queryFields, storedRecord } = require("./records");

const PATIENCE_MS = 120_000;
// The longest timeout that the broker accepts for `wait` and `records`.
const WAIT_MS_MAX = 600_000;
// A start that could not be taken, or the part of one. The broker rejects `records` for it with an explanation.
const UNKNOWN = "?";

/**
 * @param {string[]} urls The admin listeners of the nodes 1, 2, …
 * @param {(node: number) => boolean} runs Nodes that are down are not tried: another test's broker may have their port.
 * @param {() => boolean} hasPausedNode
 */
function connect(urls, runs, hasPausedNode = () => false) {
  /** @type {string | undefined} */
  let auth;
  /**
   * A restarted broker may give out an id again, which then belongs to the newer handle.
   * @type {Map<number, import("./index").Fault>}
   */
  const faults = new Map();
  /**
   * Where `records` begins: an opaque string from the broker, or undefined for the beginning.
   * @type {string | undefined}
   */
  let start;
  /**
   * Writes and changes of the start run in the order of their calls. The broker limits the controls in progress.
   * @type {Promise<unknown>}
   */
  let queue = Promise.resolve();
  /**
   * The requests of the `records` calls that have not ended.
   * @type {Set<object>}
   */
  const pending = new Set();
  const runningUrl = () => urls.find((_, at) => runs(at + 1));
  const allRun = () => urls.every((_, at) => runs(at + 1));

  /** @type {(method: string, path: string, fields?: object) => Promise<any>} */
  async function call(method, path, fields) {
    const url = runningUrl();
    if (!url) throw new Error("no broker runs that could take a test control");
    const body = fields && JSON.stringify(inSnakeCase(fields));
    const options = { method, auth, timeout: PATIENCE_MS + (["wait", "records"].includes(path) ? WAIT_MS_MAX : 0) };
    const { status, answer } = await exchange(`${url}/control/${path}`, options, body).catch((cause) => {
      throw new Error(`${url} did not answer a test control: ${cause.message}`, { cause });
    });
    if (status !== 200) throw new Error(answer.error);
    return answer;
  }

  // It declares no parameter: as a hook, Jest would take that for a callback, and Vitest and Playwright for fixtures.
  async function reset() {
    await resetWith({ keepTopics: keepsTopics(arguments[0]) });
  }

  /** @type {(name: string, options?: import("./index").ResetOptions) => Promise<void>} */
  async function restore(name, options = {}) {
    // A missing name must be rejected, not treated as a plain reset.
    await resetWith({ snapshot: name ?? "", keepTopics: keepsTopics(options) });
  }

  /** @param {object} fields */
  function resetWith(fields) {
    return queued(async () => ({ start } = await call("POST", "reset", fields)));
  }

  /** @type {<T>(action: () => Promise<T>) => Promise<T>} */
  function queued(action) {
    const done = queue.then(action);
    queue = done.catch(() => {});
    return done;
  }

  /** @param {string} [complete] An incomplete start. */
  async function takeStart(complete) {
    // A paused node would delay every test by seconds. The test must run even without a login.
    const response = hasPausedNode() ? undefined : await call("POST", "start", { complete }).catch(() => undefined);
    start = response?.start ?? complete ?? UNKNOWN;
  }

  /** Makes `records` leave out what has been written so far. */
  function moveStart() {
    pending.clear();
    return queued(() => takeStart());
  }

  /** Takes what is unknown of the start. Call this when a node has returned, or after a login. */
  async function completeStart() {
    if (start?.includes(UNKNOWN)) await queued(async () => start?.includes(UNKNOWN) && takeStart(start));
  }

  /** @type {import("./index").Controls["login"]} */
  function login(user, password) {
    auth = `${user}:${password}`;
    void completeStart();
  }

  /** @type {import("./index").Controls["produce"]} */
  async function produce(topic, record) {
    const fields = { ...produceFields(record), topic };
    return queued(() => call("POST", "produce", fields));
  }

  /** Returns, once, the timeout messages of the `records` calls that still wait. A runner's timeout often comes first. */
  async function explainPending() {
    const requests = [...pending];
    pending.clear();
    const lines = [];
    for (const fields of requests) {
      const error = await call("POST", "records", { ...fields, timeoutMs: 0 }).then(() => undefined, (cause) => cause);
      if (error) lines.push(...error.message.replace(" within 0 ms.", " so far.").split("\n"));
    }
    return lines;
  }

  /** @type {import("./index").Controls["records"]} */
  async function records(topic, query = {}) {
    await queue;
    const fields = { ...queryFields(query, start), topic };
    pending.add(fields);
    const response = await call("POST", "records", fields).finally(() => pending.delete(fields));
    if (response.truncated) throw new Error(response.truncated);
    return response.records.map((/** @type {object} */ each) => storedRecord(topic, each));
  }

  /** @type {import("./index").Controls["fault"]} */
  async function fault(api, options) {
    const { id } = await call("POST", "faults", { ...options, api });
    /** @type {number | undefined} */
    let finalHits;
    async function askHits() {
      if (faults.get(id) !== handle || !runningUrl()) return undefined;
      /** @type {{faults: {id: number, hits: number}[]}} */
      const answer = await call("GET", "faults");
      return answer.faults.find((each) => each.id === id)?.hits;
    }
    async function hits() {
      const count = finalHits ?? (await askHits());
      if (count !== undefined) return count;
      throw new Error("the fault and its hits are gone: the broker was cleared, reset, killed or stopped");
    }
    async function remove() {
      if (finalHits !== undefined || (await askHits()) === undefined) return;
      finalHits = (await call("DELETE", `faults/${id}`)).hits;
    }
    const handle = { hits, remove, [Symbol.asyncDispose]: remove };
    faults.set(id, handle);
    return handle;
  }

  /** @type {import("./index").Controls["wait"]} */
  async function wait(group, until = {}) {
    // Spreading a number gives no fields, so `wait(group, 2)` would silently wait for only one member.
    if (typeof until !== "object") throw new TypeError(`until is ${until}: expected an object such as { members: 2 }`);
    await call("POST", "wait", { ...until, group });
  }

  /** @type {import("./index").Controls} */
  const controls = {
    login,
    produce,
    records,
    fault,
    clearFaults: async () => void (await call("DELETE", "faults")),
    rebalance: async (group) => void (await call("POST", "rebalance", { group })),
    evict: async (group, member) => (await call("POST", "evict", { group, member })).evicted,
    wait,
    fence: async (transactionalId) => void (await call("POST", "fence", { transactionalId })),
    advance: async (advanceMs) => void (await call("POST", "clock", { advanceMs })),
    reset,
    snapshot: async (name) => void (await call("POST", "snapshots", { name })),
    restore,
  };
  /** @type {Pick<import("./index").Cluster, "moveLeader" | "moveCoordinator">} */
  const moves = {
    moveLeader: async (topic, partition, to) => (await call("POST", "leader", { topic, partition, to })).to,
    moveCoordinator: async (of, to) => (await call("POST", "coordinator", { ...of, to })).to,
  };
  /** @type {() => Promise<number>} */
  const mark = async () => (await call("POST", "mark", {})).mark;
  /** @type {(mark?: number) => Promise<{text: string, problems: string}>} */
  const fetchReport = (since) => call("GET", since ? `report/${since}` : "report");
  /** @type {() => Promise<{count: number, text: string}>} */
  const chaosSinceStartup = () => call("GET", "chaos");
  const forReports = { runningUrl, allRun, mark, moveStart, fetchReport, explainPending, chaosSinceStartup };
  return { controls, moves, completeStart, ...forReports };
}

/** @type {(url: string, options: {timeout: number}, body?: string) => Promise<{status: number, answer: any}>} */
async function exchange(url, options, body) {
  // The global agent may go through a proxy, and would keep a connection to a broker that is killed.
  const sent = request(url, { ...options, agent: new Agent() });
  sent.on("timeout", () => sent.destroy(new Error(`${options.timeout / 1000} s have passed`)));
  // An error in the middle of the response also ends the reading of it, which reports it.
  sent.on("error", () => {});
  const [response] = await once(sent.end(body), "response");
  return { status: response.statusCode, answer: await json(response) };
}

/**
 * Unknown fields are passed on, so that the broker says what is allowed. An effect that is false is not asked for.
 * @param {object} fields
 */
function inSnakeCase(fields) {
  const given = Object.entries(fields).filter(([, value]) => value !== false);
  return Object.fromEntries(given.map(([key, value]) => [key.replace(/[A-Z]/g, "_$&").toLowerCase(), value]));
}

module.exports = { connect };
