// Chooses strict mode, and prints the broker's notice that recommends it.
"use strict";

const { writeSync } = require("node:fs");
const { inspect } = require("node:util");

const NOTICE_LINE = /^\[[^\]\n]*\] INFO (.*) \(ottla\.strict\)$/m;
let isNoticeShown = false;

/**
 * $OTTLA_STRICT decides if the option is undefined.
 * @param {boolean | undefined} option
 */
function isStrict(option) {
  const value = option ?? process.env.OTTLA_STRICT ?? "";
  const word = `${value}`.trim().toLowerCase();
  if (["1", "true", "yes", "on"].includes(word)) return true;
  if (["", "0", "false", "no", "off"].includes(word)) return false;
  const name = value === option ? "strict" : "OTTLA_STRICT";
  throw new TypeError(`${name} is ${inspect(value)}: expected true, false, 1 or 0`);
}

/**
 * Prints the first notice that a client received a response which is more lenient than Kafka's.
 * @param {string} log
 */
function showNotice(log) {
  const found = !isNoticeShown && NOTICE_LINE.exec(log);
  if (!found) return;
  isNoticeShown = true;
  try {
    // Some projects fail a test that writes to the console or emits a warning.
    writeSync(2, `ottla: ${found[1]}\n`);
  } catch {
    // A closed or full pipe must not fail the test.
  }
}

module.exports = { isStrict, showNotice };
