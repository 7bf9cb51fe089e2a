// JSON whose numbers are never rounded. Node.js 20 gives neither a reviver nor a replacer access to a number's digits.
"use strict";

const { randomUUID } = require("node:crypto");
const { types } = require("node:util");

// An integer passes through JSON.parse and JSON.stringify as a string with this prefix, which no record can contain.
const BIGINT = randomUUID();
const QUOTED_BIGINT = new RegExp(`"${BIGINT}(-?\\d+)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/**
 * An unsafe integer becomes a BigInt, and any other number that a double cannot hold becomes a string.
 * @param {string} json
 */
function parse(json) {
  const exact = json.replace(STRING_OR_NUMBER, (token) => {
    if (token[0] === '"') return token;
    if (/^-?\d+$/.test(token)) return Number.isSafeInteger(Number(token)) ? token : `"${BIGINT}${token}"`;
    return significantDigits(token) === significantDigits(`${Number(token)}`) ? token : `"${token}"`;
  });
  if (exact === json) return JSON.parse(json);
  return JSON.parse(exact, (_, value) =>
    typeof value === "string" && value.startsWith(BIGINT) ? BigInt(value.slice(BIGINT.length)) : value,
  );
}

/** @param {string} number */
function significantDigits(number) {
  return /[1-9](?:\d*[1-9])?/.exec(number.split(/e/i)[0].replace(".", ""))?.[0];
}

/**
 * It rejects what JSON.stringify would silently write as something else.
 * @param {unknown} value
 */
function stringify(value) {
  const json = JSON.stringify(value, function (name, each) {
    if (typeof each === "bigint") return `${BIGINT}${each}`;
    if (Object.is(each, -0)) return `${BIGINT}-0`;
    if (types.isMap(each)) return Object.fromEntries(each);
    if (types.isSet(each)) return [...each];
    if (typeof each === "number" && !Number.isFinite(each)) throw new TypeError(`${each} cannot be written as JSON`);
    if (ArrayBuffer.isView(this[name])) throw new TypeError(`the field ${name} has bytes: expected a string`);
    return each;
  });
  if (json === undefined) throw new TypeError(`a ${typeof value} cannot be written as JSON`);
  return json.replace(QUOTED_BIGINT, "$1");
}

module.exports = { parse, stringify };
