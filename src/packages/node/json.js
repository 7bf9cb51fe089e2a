// JSON whose numbers are never rounded.
"use strict";

const { types } = require("node:util");

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** @param {string} json */
function parse(json) {
  // A reviver overflows the stack on deeply nested JSON, so it runs only if a number needs it.
  const isRounded = (/** @type {string} */ token) => token[0] !== '"' && typeof exactNumber(token) !== "number";
  if (!json.match(STRING_OR_NUMBER)?.some(isRounded)) return JSON.parse(json);
  return JSON.parse(json, (_, value, { source = "" }) => (typeof value === "number" ? exactNumber(source) : value));
}

/**
 * An unsafe integer becomes a BigInt, and any other number that a double cannot hold stays a string.
 * @param {string} source
 */
function exactNumber(source) {
  const number = Number(source);
  if (/^-?\d+$/.test(source)) return Number.isSafeInteger(number) ? number : BigInt(source);
  return significantDigits(source) === significantDigits(`${number}`) ? number : source;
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
    if (typeof each === "bigint") return JSON.rawJSON(`${each}`);
    if (Object.is(each, -0)) return JSON.rawJSON("-0");
    if (types.isMap(each)) return Object.fromEntries(each);
    if (types.isSet(each)) return [...each];
    if (typeof each === "number" && !Number.isFinite(each)) throw new TypeError(`${each} cannot be written as JSON`);
    if (ArrayBuffer.isView(this[name])) throw new TypeError(`the field ${name} has bytes: expected a string`);
    return each;
  });
  if (json === undefined) throw new TypeError(`a ${typeof value} cannot be written as JSON`);
  return json;
}

module.exports = { parse, stringify };
