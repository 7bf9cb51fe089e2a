// Chooses the chaos settings of a broker from its options, $OTTLA_CHAOS and $OTTLA_CHAOS_ONLY.
"use strict";

const { randomInt } = require("node:crypto");
const { inspect } = require("node:util");

const SEED_MAX = 2 ** 32 - 1;
// All brokers of a process share the random seed, so that one value repeats a test that uses several.
const RANDOM_SEED = randomInt(999_999) + 1;
const ON = ["true", "yes", "on"];
const OFF = ["false", "no", "off", "0"];

/**
 * Returns undefined if chaos is off. The variables supply whatever the options leave open.
 * The package chooses the seed, so that it survives a restart and is known while the broker is down.
 * @param {import("./index").Options} options
 */
function chooseChaos({ chaos, chaosOnly = [] }) {
  if (!Array.isArray(chaosOnly)) {
    throw new TypeError(`chaosOnly is ${inspect(chaosOnly)}: expected an array such as ["evict"]`);
  }
  const option = checked("chaos", chaos);
  const variable = checked("OTTLA_CHAOS", process.env.OTTLA_CHAOS);
  const ownKinds = chaosOnly.join(",");
  const kinds = (ownKinds || process.env.OTTLA_CHAOS_ONLY || "").replaceAll(" ", "");
  if (OFF.includes(option || (ownKinds && "on") || variable || (kinds && "on") || "off")) return undefined;
  const seed = seedIn(option) || seedIn(variable) || RANDOM_SEED;
  return {
    flags: [`--chaos=${seed}`, ...(kinds ? [`--chaos-only=${kinds}`] : [])],
    howToRepeat: `To repeat this run, set OTTLA_CHAOS=${seed}${kinds && ` OTTLA_CHAOS_ONLY=${kinds}`}`,
  };
}

/** @type {(name: string, value: unknown) => string} */
function checked(name, value) {
  const word = `${value ?? ""}`.trim().toLowerCase();
  if (["", ...ON, ...OFF].includes(word) || seedIn(word)) return word;
  throw new TypeError(`${name} is ${inspect(value)}: expected true, false, or a seed from 1 to ${SEED_MAX}`);
}

/**
 * Returns 0 if the word is not a seed.
 * @param {string} word
 */
function seedIn(word) {
  return /^\d+$/.test(word) && Number(word) <= SEED_MAX ? Number(word) : 0;
}

module.exports = { chooseChaos };
