// Keys, values and headers as JSON, text, numbers or hex.

import { h } from "./dom.js";
import { absent, block, line } from "./text.js";

const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?|\{\s*\}|\[\s*\]|[{}[\],]|[^\s{}[\],"]+/g;
// Without a limit, the indentation of deeply nested JSON would grow with the square of its size.
const INDENT_MAX = 24;
const PREVIEW_MAX = 200;
const STRICT_DEPTH_MAX = 100;

/** @param {Bytes} field */
export function decode(field) {
  const characters = atob(field.base64);
  const bytes = new Uint8Array(characters.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = characters.charCodeAt(at);
  return bytes;
}

/**
 * Null for what is not UTF-8 or has a zero byte. A cut field may end amid a character.
 * @param {Uint8Array} bytes @param {number} size
 */
export function asText(bytes, size) {
  try {
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    return bytes.includes(0) ? null : decoder.decode(bytes, { stream: bytes.length < size });
  } catch {
    return null;
  }
}

/** @param {string} text */
export function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** The beginning of a field on one line. @param {Bytes | null} field @param {number} [max] */
export function preview(field, max = PREVIEW_MAX) {
  if (!field) return line(null);
  if (field.decoded !== undefined) return line(field.decoded, max);
  if (field.number) return [absent(`${field.number.type} `), field.number.digits];
  const bytes = decode(field);
  const text = asText(bytes, field.size);
  return text === null ? [absent("hex "), line(hex(bytes.subarray(0, max)), max)] : line(text, max);
}

/**
 * The numbers that Java's serializers write with as many bytes, by the name of their type.
 * @param {Uint8Array} bytes @returns {Record<string, string>}
 */
export function numbers(bytes) {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length === 2) return { Short: `${view.getInt16(0)}` };
  if (bytes.length === 4) return { Int: `${view.getInt32(0)}`, Float: shortest(view.getFloat32(0)) };
  return bytes.length === 8 ? { Long: `${view.getBigInt64(0)}`, Double: `${view.getFloat64(0)}` } : {};
}

/** As a double, the float 0.1 is 0.10000000149011612. @param {number} float */
function shortest(float) {
  const rounded = Array.from({ length: 9 }, (_, at) => Number(float.toPrecision(at + 1)));
  return `${rounded.find((it) => Math.fround(it) === float) ?? float}`;
}

/** Valid JSON without the spaces between its tokens. @param {string} json */
export const compact = (json) => json.replace(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, "$1");

/**
 * Whether valid JSON is free of what a seed and other strict readers refuse: a name that comes twice in an object, half
 * a surrogate pair, and more than 100 levels.
 * @param {string} json
 */
export function isStrict(json) {
  /** The names so far of each open object or array. @type {Set<string>[]} */
  const open = [];
  for (const { 0: token, 1: colon } of json.matchAll(JSON_TOKEN)) {
    if (token === "{" || token === "[") open.push(new Set());
    else if (token === "}" || token === "]") open.pop();
    else if (token[0] === '"' && (colon || token.includes("\\u"))) {
      const text = JSON.parse(colon ? token.slice(0, -colon.length) : token);
      const names = open[open.length - 1];
      if (/\p{Cs}/u.test(text) || (colon && names.has(text))) return false;
      if (colon) names.add(text);
    }
    if (open.length > STRICT_DEPTH_MAX) return false;
  }
  return true;
}

/** The members of an object as they are written. Its end may be cut off. @param {string} json */
export function members(json) {
  /** @type {Map<string, string>} */
  const found = new Map();
  let [depth, name, begin] = [0, "", 0];
  for (const { 0: token, 1: colon, index } of json.matchAll(JSON_TOKEN)) {
    if (depth === 1 && (token === "," || token === "}")) {
      found.set(name, json.slice(begin, index).trim());
      name = "";
    } else if (depth === 1 && colon && !name) [name, begin] = [token.slice(1, -1 - colon.length), index + token.length];
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
  }
  return name ? found.set(name, json.slice(begin).trim()) : found;
}

/** Hands a file to the browser. @param {BlobPart[]} parts @param {string} file */
export function save(parts, file) {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  h("a", { href, download: file }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** @param {Uint8Array} bytes */
export const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

/** @param {Uint8Array} bytes @param {number} width bytes in a row */
export function hexDump(bytes, width) {
  const rows = [];
  for (let at = 0; at < bytes.length; at += width) {
    const row = bytes.subarray(at, at + width);
    const letters = String.fromCharCode(...row.map((byte) => (byte >= 32 && byte < 127 ? byte : 46)));
    rows.push(`${at.toString(16).padStart(6, "0")}  ${hex(row).padEnd(width * 3)} ${letters}`);
  }
  return rows.join("\n");
}

/**
 * The first `max` characters of valid JSON, indented. Tokens are copied as they were written: parsing and printing
 * would round large numbers, reorder keys and drop repeated ones.
 * @param {string} json @param {number} max
 */
export function indented(json, max) {
  /** The text so far of each object and array that is open and can fold. @type {Child[][]} */
  const open = [];
  /** @type {Child[]} */
  let parts = [];
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  const close = () => {
    // A checkbox stays as the user left it when its part of the page is brought up to date.
    const fold = h("input", { type: "checkbox", class: "fold", "aria-label": "Fold" });
    const inner = h("span", {}, parts);
    parts = open.pop() ?? [];
    parts.push(fold, inner);
  };
  for (const { 0: token, 1: colon, index } of json.matchAll(JSON_TOKEN)) {
    if (index >= max) break;
    if (token === "{" || token === "[") {
      parts.push(token);
      if (++depth <= INDENT_MAX) {
        open.push(parts);
        parts = [];
      }
      parts.push(newLine());
    } else if (token === "}" || token === "]") {
      depth--;
      parts.push(newLine());
      if (depth < INDENT_MAX) close();
      parts.push(token);
    } else if (token === ",") parts.push(token + newLine());
    else if (/^[{[]/.test(token)) parts.push(token.replace(/\s/g, ""));
    else {
      const kind = colon ? "key" : token[0] === '"' ? "string" : "literal";
      const shown = token.slice(0, Math.min(token.length - (colon?.length ?? 0), max - index));
      parts.push(h("span", { class: `json-${kind}` }, block(shown)), colon ? ": " : []);
    }
  }
  while (open.length) close();
  return parts;
}
