// The options of a start and of a reset. JavaScript would let a mistyped one pass, and the test would run without it.
"use strict";

const { resolve } = require("node:path");
const { fileURLToPath } = require("node:url");
const { inspect } = require("node:util");
const { isStrict } = require("./strict");

const OF_START = ["asVersion", "schemaRegistry", "topics", "seed", "ui", "chaos", "chaosOnly", "strict"];

/**
 * @param {import("./index").Settings} settings
 * @param {import("./index").Options} options
 */
function flagsOf(settings, options) {
  const misplaced = OF_START.find((name) => settings?.[name] !== undefined);
  if (misplaced) throw new TypeError(`${misplaced} is an option: it belongs in the argument after the settings`);
  refuseUnknown(options, OF_START);
  const { asVersion, topics, seed, ui, strict } = options;
  const flags = declarationsOf(topics ?? []).map((topic) => `--topic=${topic}`);
  if (asVersion !== undefined) flags.push(`--as-version=${asVersion}`);
  if (seed !== undefined) flags.push(`--seed=${pathOf(seed)}`);
  if (ui) flags.push("--ui");
  if (isStrict(strict)) flags.push("--strict");
  return flags;
}

/**
 * Whether a reset or a restore keeps the topics.
 * @param {any} options
 */
function keepsTopics(options) {
  if (typeof options === "boolean") throw new TypeError(`the options are ${options}: expected { keepTopics: true }`);
  // In `beforeEach(broker.reset)`, the argument is the runner's context.
  if (!isLiteral(options)) return false;
  refuseUnknown(options, ["keepTopics"]);
  return Boolean(options.keepTopics);
}

/**
 * Without this check, `records(topic, 1)` would wait for nothing, and `produce(topic, "text")` would write a tombstone.
 * @type {(what: string, options: object, allowed: string[]) => void}
 */
function checkObject(what, options, allowed) {
  if (!isLiteral(options)) throw new TypeError(`${what} is ${inspect(options)}: expected { ${allowed.join(", ")} }`);
  refuseUnknown(options, allowed);
}

/** @type {(options: object, allowed: string[]) => void} */
function refuseUnknown(options, allowed) {
  const given = isLiteral(options) ? Object.entries(options) : [];
  const unknown = given.find(([name, value]) => value !== undefined && !allowed.includes(name));
  if (unknown) throw new TypeError(`there is no option ${unknown[0]}; allowed: ${allowed.join(", ")}`);
}

/** @param {NonNullable<import("./index").Options["topics"]>} topics */
function declarationsOf(topics) {
  if (Array.isArray(topics) && topics.every((topic) => typeof topic === "string")) return topics;
  const counts = isLiteral(topics) ? Object.entries(topics) : undefined;
  if (counts?.every(([, count]) => Number.isInteger(count))) return counts.map((entry) => entry.join(":"));
  throw new TypeError(`topics is ${inspect(topics)}: expected ["orders", "payments:3"] or { payments: 3 }`);
}

/**
 * It is absolute, because a restart may find another working directory.
 * @param {NonNullable<import("./index").Options["seed"]>} seed
 */
function pathOf(seed) {
  if (typeof seed === "string") return resolve(seed);
  if (seed?.href) return fileURLToPath(seed.href);
  throw new TypeError(`seed is ${inspect(seed)}: expected the path or URL of a file`);
}

/**
 * It does not compare with Object.prototype, of which Jest has one for each test file.
 * @param {unknown} value
 */
function isLiteral(value) {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

module.exports = { checkObject, flagsOf, keepsTopics };
