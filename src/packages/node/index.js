"use strict";

const { execFile, spawn } = require("node:child_process");
const { randomBytes } = require("node:crypto");
const { once } = require("node:events");
const { existsSync, readFileSync, unlinkSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
// Not the global ones, which tests replace with fake timers.
const { setTimeout, clearTimeout } = require("node:timers");
const { promisify } = require("node:util");
const { chooseChaos } = require("./chaos");
const { connect } = require("./controls");
const { holdSeconds, reportFailures, watch } = require("./failure");
const { flagsOf } = require("./options");
const { packed } = require("./packed");
const { system } = require("./system");

const PATIENCE_MS = 60_000;

/** @type {typeof import("./index").binary} */
function binary() {
  return process.env.OTTLA_BIN || packed();
}

/** @type {typeof import("./index").start} */
async function start(settings = {}, options = {}) {
  const { id, directory } = newDirectory();
  const chaos = chooseChaos(options);
  const flags = [...flagsOf(settings, options), ...(chaos?.flags ?? [])];
  const all = { listeners: "PLAINTEXT://127.0.0.1:0", ...settings };
  let running = await serve(flags, id, all, options.schemaRegistry ? "0" : "", "0");
  const { schemaRegistryUrl } = running;
  const adminUrl = running.adminUrls[0];
  const bootstrapServers = running.address;
  const port = `${all.listeners}`.includes(":0") ? [`--port=${bootstrapServers.split(":").at(-1)}`] : [];
  let earlierLog = "";
  let isStopped = false;
  let isRunning = true;
  /** @type {Awaited<ReturnType<typeof run>> | undefined} */
  let janitor;
  const log = () => earlierLog + running.log();
  const admin = connect(running.adminUrls, () => isRunning);
  if (options.seed !== undefined) await admin.moveStart();
  const { report, beforeStop, forgetFaultCount } = watch(bootstrapServers, admin, directory, log, chaos?.howToRepeat);

  async function kill() {
    if (isStopped) throw new Error("the broker is stopped, and its data are removed");
    // A broker that is down cannot remove its data when this process ends.
    janitor ??= await run(binary(), ["janitor", id]);
    isRunning = false;
    forgetFaultCount();
    await running.end("SIGKILL");
  }

  async function restart() {
    await kill();
    const adminPort = adminUrl.split(":").at(-1);
    const registryPort = schemaRegistryUrl.split(":").at(-1) ?? "";
    const words = [...flags, ...port];
    const next = await serve(words, id, all, registryPort, adminPort).catch(async (error) => {
      await stop();
      throw error;
    });
    earlierLog += running.log();
    running = next;
    isRunning = true;
    janitor?.child.stdin.write("keep\n");
    await janitor?.end(0);
    janitor = undefined;
    await admin.completeStart();
  }

  async function stop() {
    if (isStopped) return;
    isStopped = true;
    await beforeStop();
    isRunning = false;
    await running.end("SIGTERM");
    janitor?.child.stdin.destroy();
    await janitor?.end(0);
  }

  // One after the other: a test may end, and stop its broker, in the middle of a restart.
  let queue = Promise.resolve();
  const queued = (/** @type {() => Promise<void>} */ action) => () => {
    const done = queue.then(action);
    queue = done.catch(() => {});
    return done;
  };
  return {
    ...admin.controls,
    bootstrapServers,
    adminUrl,
    schemaRegistryUrl,
    log,
    report,
    kill: queued(kill),
    restart: queued(restart),
    stop: queued(stop),
    [Symbol.asyncDispose]: queued(stop),
  };
}

/** @type {typeof import("./index").startCluster} */
async function startCluster(nodes = 3, settings = {}, options = {}) {
  const { id, directory } = newDirectory();
  const chaos = chooseChaos(options);
  const words = ["cluster", `--nodes=${nodes}`, ...flagsOf(settings, options), ...(chaos?.flags ?? [])];
  const registryPort = options.schemaRegistry ? "0" : "";
  const { address, adminUrls, schemaRegistryUrl, log: output, end } = await serve(words, id, settings, registryPort);
  const runningNodes = new Set(adminUrls.map((_, at) => at + 1));
  /** @type {Set<number>} */
  const pausedNodes = new Set();
  const admin = connect([...adminUrls], (node) => runningNodes.has(node), () => pausedNodes.size > 0);
  if (options.seed !== undefined) await admin.moveStart();
  const log = (/** @type {number} */ node) => readFileSync(join(directory, `node-${node}`, "log"), "utf8");
  const ask = (/** @type {string} */ action) => async (/** @type {number} */ node) => {
    const args = ["cluster", action, `${node}`, `--dir=${directory}`];
    await promisify(execFile)(binary(), args, { env: environment(), windowsHide: true });
    forgetFaultCount();
    if (action === "pause") pausedNodes.add(Number(node));
    else pausedNodes.delete(Number(node));
    if (action === "kill" || action === "pause") return void runningNodes.delete(Number(node));
    runningNodes.add(Number(node));
    await admin.completeStart();
  };
  const { report, beforeStop, forgetFaultCount } = watch(address, admin, directory, output, chaos?.howToRepeat);
  async function stop() {
    await beforeStop();
    runningNodes.clear();
    await end("SIGTERM");
  }
  const actions = { kill: ask("kill"), pause: ask("pause"), resume: ask("resume"), restart: ask("restart") };
  const addresses = { bootstrapServers: address, adminUrls, schemaRegistryUrl };
  const { controls, moves } = admin;
  return { ...addresses, log, report, ...actions, ...controls, ...moves, stop, [Symbol.asyncDispose]: stop };
}

/** An --ephemeral-id and its directory. It is short, because a cluster has a socket there, whose path has a limit. */
function newDirectory() {
  const id = randomBytes(8).toString("hex");
  return { id, directory: join(tmpdir(), `ottla-${id}`) };
}

/**
 * Runs the binary, and resolves when it serves.
 * @param {string[]} words
 * @param {string} id
 * @param {import("./index").Settings} settings
 * @param {string} registryPort Empty for no schema registry.
 * @param {string} [adminListener] A cluster chooses its admin ports itself.
 */
async function serve(words, id, settings, registryPort, adminListener) {
  const directory = join(tmpdir(), `ottla-${id}`);
  const [adminFile, registryFile] = [join(directory, "admin"), join(directory, "schema-registry")];
  const variables = {
    ...system.serverVariables,
    OTTLA_TEST_CONTROLS: "1",
    OTTLA_REPORT_DIR: directory,
    OTTLA_ADMIN_FILE: adminFile,
    OTTLA_SCHEMA_REGISTRY_FILE: registryFile, // The seed can enable the registry too.
    OTTLA_ADMIN_LISTENER: adminListener,
    OTTLA_UI: holdSeconds() ? "1" : process.env.OTTLA_UI,
  };
  const readyFile = join(tmpdir(), `ottla-${id}.ready`);
  const flags = ["--ephemeral", `--ephemeral-id=${id}`, "--stop-with-parent", `--ready-file=${readyFile}`];
  if (registryPort) flags.push(`--schema-registry=${registryPort}`);
  const overrides = Object.entries(settings).map(([key, value]) => `--override=${key}=${value}`);
  const program = binary();
  const { child, log, end } = await run(program, [...words, ...flags, ...overrides], variables).catch((cause) => {
    throw new Error(`${program} cannot be run (OTTLA_BIN names the binary): ${cause.message}`, { cause });
  });
  let address;
  // Fake timers leave this clock alone. Sleeps cannot be counted instead, because each takes up to 16 ms on Windows.
  const deadline = process.uptime() + PATIENCE_MS / 1000;
  while ((address = take(readyFile)) === undefined) {
    const code = child.exitCode ?? child.signalCode;
    if (code !== null || process.uptime() > deadline) {
      await end("SIGTERM");
      const what = code === null ? `did not serve within ${PATIENCE_MS / 1000} s` : `ended with exit code ${code}`;
      throw new Error(`ottla ${what}:\n${log()}`);
    }
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  const adminUrls = readFileSync(adminFile, "utf8").trim().split(",");
  const schemaRegistryUrl = existsSync(registryFile) ? readFileSync(registryFile, "utf8").trim() : "";
  return { address, adminUrls, schemaRegistryUrl, log, end };
}

/**
 * Reads and removes the file. Returns undefined if it is missing or, on Windows, still in use by another process.
 * @param {string} readyFile
 */
function take(readyFile) {
  try {
    const address = readFileSync(readyFile, "utf8").trim();
    // A killed broker would leave it behind, and the next start would seem ready at once.
    unlinkSync(readyFile);
    return address;
  } catch {
    return undefined;
  }
}

/**
 * Starts a process that does not keep this one alive.
 * @param {string} program
 * @param {string[]} args
 * @param {NodeJS.ProcessEnv} [variables]
 */
async function run(program, args, variables) {
  // In a session of its own it can still clean up when the whole process group is killed.
  // On Windows, a child that is not detached is killed as soon as this process exits.
  const child = spawn(program, args, { env: { ...environment(), ...variables }, detached: true, windowsHide: true });
  const closed = new Promise((resolve) => child.once("close", resolve));
  await once(child, "spawn");
  // Writing to a child that has exited must not fail the test.
  child.stdin.on("error", () => {});
  let log = "";
  for (const output of /** @type {import("node:net").Socket[]} */ ([child.stdout, child.stderr])) {
    output.setEncoding("utf8").on("data", (text) => (log += text)).unref();
  }
  child.unref();

  /** @param {NodeJS.Signals | 0} signal With 0 it only waits. */
  async function end(signal) {
    child.ref();
    if (signal === "SIGTERM") system.requestStop(child);
    else if (signal) child.kill(signal);
    const timer = setTimeout(() => child.kill("SIGKILL"), PATIENCE_MS);
    await closed;
    clearTimeout(timer);
  }
  return { child, log: () => log, end };
}

/** KAFKA_* of the application under test would configure the broker. */
function environment() {
  const { OTTLA_LOG, PATH, TZ } = process.env;
  return { OTTLA_LOG, PATH, TZ, ...system.variables() };
}

module.exports = { binary, reportFailures, start, startCluster };
