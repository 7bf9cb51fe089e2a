// Keys, values and headers as JSON, text or hex.

import { h } from "./dom.js";
import { absent, block, line } from "./text.js";

const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?|\{\s*\}|\[\s*\]|[{}[\],]|[^\s{}[\],"]+/g;
// Without a limit, the indentation of deeply nested JSON would grow with the square of its size.
const INDENT_MAX = 24;
const PREVIEW_MAX = 200;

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
  const bytes = decode(field);
  const text = asText(bytes, field.size);
  return text === null ? [absent("hex "), line(hex(bytes.subarray(0, max)), max)] : line(text, max);
}

/** @param {Uint8Array} bytes */
const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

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
  /** @type {Child[]} */
  const parts = [];
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  for (const { 0: token, 1: colon, index } of json.matchAll(JSON_TOKEN)) {
    if (index >= max) break;
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (token === "{" || token === "[" || token === ",") parts.push(token + newLine());
    else if (token === "}" || token === "]") parts.push(newLine() + token);
    else if (/^[{[]/.test(token)) parts.push(token.replace(/\s/g, ""));
    else {
      const kind = colon ? "key" : token[0] === '"' ? "string" : "literal";
      const shown = token.slice(0, Math.min(token.length - (colon?.length ?? 0), max - index));
      parts.push(h("span", { class: `json-${kind}` }, block(shown)), colon ? ": " : []);
    }
  }
  return parts;
}
