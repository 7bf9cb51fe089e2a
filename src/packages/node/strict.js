// Chooses strict mode.
"use strict";

const { inspect } = require("node:util");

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

module.exports = { isStrict };
