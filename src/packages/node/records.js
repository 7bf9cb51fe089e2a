// Converts between JavaScript's values and the bodies of the controls `records` and `produce`.
"use strict";

const { isUtf8 } = require("node:buffer");
const { inspect, types } = require("node:util");
const { parse, stringify } = require("./json");
const { checkObject } = require("./options");

/** @typedef {{base64: string, json?: string, schema_id?: number, decode_error?: string} | null} Data */

/** @type {(query: import("./index").RecordQuery, start?: string) => object} */
function queryFields(query, start) {
  checkObject("the query", query, ["count", "key", "headers", "fromBeginning", "timeoutMs"]);
  const { count, key, headers, fromBeginning, timeoutMs } = query;
  const since = fromBeginning ? undefined : start;
  return { count, timeoutMs, since, ...dataFields("key", key), headers: headerPairs(headers) };
}

/** @param {import("./index").NewRecord} record */
function produceFields(record) {
  checkObject("the record", record, ["key", "value", "headers", "partition", "timestamp"]);
  const { key, value, headers, partition } = record;
  const data = { ...dataFields("key", key), ...dataFields("value", value) };
  const timestamp = millisecondsOf(record.timestamp);
  return { ...data, headers: headerPairs(headers), partition, timestamp, create: true, retry: true };
}

/** @param {number | Date} [timestamp] */
function millisecondsOf(timestamp) {
  if (timestamp === undefined || timestamp === null) return undefined;
  const milliseconds = types.isDate(timestamp) ? timestamp.getTime() : timestamp;
  // JSON would turn NaN into null, for which the broker takes its own time.
  if (Number.isFinite(milliseconds)) return milliseconds;
  throw new TypeError(`the timestamp is ${inspect(timestamp)}: expected a valid Date, or milliseconds since 1970`);
}

/** @type {(name: string, data: unknown) => object} */
function dataFields(name, data) {
  if (data === undefined || data === null) return {};
  const base64 = base64Of(data);
  if (base64 !== undefined) return { [name]: base64, [`${name}_format`]: "base64" };
  if (typeof data === "string") return { [name]: data, [`${name}_format`]: "string" };
  return { [name]: stringify(data), [`${name}_format`]: "json" };
}

/** @param {import("./index").RecordHeaders} [headers] */
function headerPairs(headers) {
  if (headers === undefined) return undefined;
  const pairs = Symbol.iterator in headers ? [...headers] : Object.entries(headers);
  return pairs.map(([name, value]) => {
    if (value === null || typeof value === "string") return [name, value];
    const base64 = base64Of(value);
    if (base64 !== undefined) return [name, { base64 }];
    throw new TypeError(`the header ${name} is ${inspect(value)}: expected a string, bytes or null`);
  });
}

/**
 * Undefined for anything but bytes. It avoids `instanceof`, because Jest has other globals for each test file.
 * @param {unknown} data
 */
function base64Of(data) {
  if (ArrayBuffer.isView(data)) return Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString("base64");
  return types.isAnyArrayBuffer(data) ? Buffer.from(data).toString("base64") : undefined;
}

/** @type {(topic: string, response: any) => import("./index").StoredRecord} */
function storedRecord(topic, { partition, offset, timestamp, key, value, headers }) {
  /** @type {[string, Buffer | null][]} */
  const rawHeaders = headers.map((/** @type {{name: string, value: Data}} */ it) => [it.name, bytesOf(it.value)]);
  const [keyBytes, valueBytes] = [bytesOf(key), bytesOf(value)];
  const record = {
    topic,
    partition,
    offset,
    timestamp,
    key: decoded(key, keyBytes),
    value: decoded(value, valueBytes),
    headers: Object.fromEntries(rawHeaders.map(([name, bytes]) => [name, textOf(bytes)])),
    keyText: textOf(keyBytes),
    valueText: textOf(valueBytes),
    keyBytes,
    valueBytes,
    keySchemaId: key?.schema_id ?? null,
    valueSchemaId: value?.schema_id ?? null,
    rawHeaders,
  };
  for (const [name, data] of Object.entries({ key, value })) {
    if (!data?.decode_error) continue;
    const get = () => {
      const what = `the ${name} at offset ${offset} of ${topic}-${partition}`;
      throw new Error(`${what} cannot be decoded: ${data.decode_error}`);
    };
    // A test runner that prints or compares the record must not trigger the error.
    Object.defineProperty(record, name, { get, enumerable: false });
  }
  return record;
}

/** @type {(data: Data, bytes: Buffer | null) => any} */
function decoded(data, bytes) {
  if (data?.json) return parse(data.json);
  return bytes && isUtf8(bytes) ? bytes.toString() : bytes;
}

/** @param {Data} data */
function bytesOf(data) {
  return data && Buffer.from(data.base64, "base64");
}

/** @param {Buffer | null} bytes */
function textOf(bytes) {
  return bytes && bytes.toString();
}

module.exports = { produceFields, queryFields, storedRecord };
