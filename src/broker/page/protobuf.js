// Protobuf without a schema: field numbers and wire values, in the layout of `protoc --decode_raw`.
//
// The wire format does not say what a value is, so bytes are tried as text, then as a nested message.

import { asText, hex, numbers } from "./bytes.js";

const BYTES_MAX = 1024 * 1024;
const DEPTH_MAX = 20;
const FIELD_NUMBER_MAX = 2 ** 29 - 1;
const VARINT_BYTES_MAX = 10;
const [VARINT, FIXED_64, DELIMITED, FIXED_32] = [0, 1, 2, 5];
/** A magic byte and the id of a schema. */
export const FRAMING_BYTES = 5;

/** @typedef {{ number: number, type: number, value: bigint | Uint8Array }} Field */
/** @typedef {{ bytes: Uint8Array, at: number }} Cursor */

/**
 * The fields of a complete key or value, or null if it does not look like Protobuf.
 * @param {Uint8Array} bytes @param {number} size
 */
export function fieldsOf(bytes, size) {
  if (bytes.length < size || size > BYTES_MAX) return null;
  const message = bytes[0] === 0 ? afterFraming(bytes) : bytes;
  return message && !isText(message) ? parse(message) : null;
}

/** @param {Field[]} fields @returns {string[]} */
export function lines(fields, depth = 0) {
  const indent = "  ".repeat(depth);
  return fields.flatMap(({ number, type, value }) => {
    if (typeof value === "bigint") return `${indent}${number}: ${varintText(value)}`;
    if (type !== DELIMITED) return `${indent}${number}: ${fixedText(value)}`;
    const isString = isText(value);
    const nested = depth < DEPTH_MAX && !isString && parse(value);
    if (nested) return [`${indent}${number} {`, ...lines(nested, depth + 1), `${indent}}`];
    const text = isString ? asText(value, value.length) : null;
    return `${indent}${number}: ${text === null ? `hex ${hex(value)}` : JSON.stringify(text)}`;
  });
}

/**
 * Short text is often a valid message too: "hi" is field 13 with the value 105. But text in any encoding that extends
 * ASCII has no control bytes other than tabs, line breaks and a terminal's colours, and nearly every message has one.
 * @param {Uint8Array} bytes
 */
const isText = (bytes) => bytes.every((byte, at) =>
  byte >= 32 || byte === 9 || byte === 10 || byte === 13 || (byte === 27 && bytes[at + 1] === 91));

/** Skips the schema's id and the path to the message type. @param {Uint8Array} bytes */
function afterFraming(bytes) {
  const cursor = { bytes, at: FRAMING_BYTES };
  const zigzagCount = varint(cursor);
  if (zigzagCount === null || zigzagCount % 2n || zigzagCount > 2 * DEPTH_MAX) return null;
  for (let left = zigzagCount / 2n; left; left--) if (varint(cursor) === null) return null;
  return bytes.subarray(cursor.at);
}

/** Null unless all bytes belong to fields. Groups, which are obsolete, are not read. @param {Uint8Array} bytes */
function parse(bytes) {
  const cursor = { bytes, at: 0 };
  /** @type {Field[]} */
  const fields = [];
  while (cursor.at < bytes.length) {
    const tag = Number(varint(cursor) ?? 0);
    const [number, type] = [Math.floor(tag / 8), tag % 8];
    const value = number >= 1 && number <= FIELD_NUMBER_MAX ? wireValue(cursor, type) : null;
    if (value === null) return null;
    fields.push({ number, type, value });
  }
  return fields;
}

/** @param {Cursor} cursor @param {number} type */
function wireValue(cursor, type) {
  if (type === VARINT) return varint(cursor);
  const length = type === FIXED_64 ? 8 : type === FIXED_32 ? 4 : type === DELIMITED ? varint(cursor) : null;
  if (length === null || length > cursor.bytes.length - cursor.at) return null;
  return cursor.bytes.subarray(cursor.at, (cursor.at += Number(length)));
}

/** Null if it is truncated, above 64 bits, or longer than a serializer writes it. @param {Cursor} cursor */
function varint(cursor) {
  let value = 0n;
  for (let count = 0; count < VARINT_BYTES_MAX && cursor.at < cursor.bytes.length; count++) {
    const byte = cursor.bytes[cursor.at++];
    value |= BigInt(byte & 127) << BigInt(7 * count);
    if (byte < 128) return (byte === 0 && count > 0) || value >> 64n ? null : value;
  }
  return null;
}

/** @param {bigint} value */
const varintText = (value) => (value >> 63n ? `${value} (signed ${BigInt.asIntN(64, value)})` : `${value}`);

/** @param {Uint8Array} littleEndian */
function fixedText(littleEndian) {
  const bytes = littleEndian.slice().reverse();
  const readings = Object.entries(numbers(bytes)).map(([type, digits]) => `${type.toLowerCase()} ${digits}`);
  return `0x${hex(bytes).replaceAll(" ", "")} (${readings.join(", ")})`;
}
