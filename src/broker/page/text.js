// How names, numbers and times are written. What users wrote can neither hide nor reorder the text around it.

import { h } from "./dom.js";

// Control and format characters, but for the two joiners that emoji and several scripts need.
const HIDDEN = /((?:(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])+)/u;
const HIDDEN_IN_BLOCKS = /((?:(?![\u200c\u200d\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])+)/u;
const SHORT_ESCAPES = new Map([["\n", "\\n"], ["\r", "\\r"], ["\t", "\\t"]]);
const LINE_MAX = 300;
const NUMBERS = new Intl.NumberFormat("en-US", { maximumFractionDigits: 1 });
const SIZES = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
/** @type {[string, number][]} */
const UNITS = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000], ["s", 1000]];

/** A user's text on one line. @param {string | null} text @param {number} [max] */
export function line(text, max = LINE_MAX) {
  if (!text) return absent(text === null ? "null" : "empty");
  return h("bdi", {}, marked(cut(text, max), HIDDEN));
}

/** A user's text with its lines. @param {string} text */
export const block = (text) => marked(text, HIDDEN_IN_BLOCKS);

/** A user's text where no element can stand. @param {string} text */
export const plain = (text) => line(text).textContent ?? "";

/** @param {string} text @param {number} max */
const cut = (text, max) => (text.length > max ? `${text.slice(0, max).replace(/\p{Cs}$/u, "")}…` : text);

/** @param {string} text @param {RegExp} hidden */
function marked(text, hidden) {
  return text.split(hidden).map((run, at) =>
    (at % 2 ? h("span", { class: "escape" }, [...run].map(escaped).join("")) : run));
}

/** @param {string} character */
function escaped(character) {
  return SHORT_ESCAPES.get(character) ?? `\\u${character.codePointAt(0)?.toString(16).padStart(4, "0")}`;
}

/** A quiet word that the page adds, or a dash. @param {string} [word] */
export const absent = (word) => h("span", { class: word ? "absent" : "absent nothing" }, word ?? "–");

/** @param {number} value */
export const digits = (value) => NUMBERS.format(value);

/** @param {number | null} value */
export const number = (value) => (value === null ? absent() : digits(value));

/** @param {number} count @param {string} noun */
export const counted = (count, noun) => `${digits(count)} ${noun}${count === 1 ? "" : "s"}`;

/** Null if a part is not known. @param {(number | null)[]} parts */
export const sum = (parts) => parts.reduce((all, it) => (all === null || it === null ? null : all + it), 0);

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(SIZES.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${power ? digits(bytes / 1024 ** power) : bytes} ${SIZES[power]}`;
}

/** @param {number | null} count */
export const bytes = (count) => (count === null ? absent() : size(count));

/** @param {number} ms */
export function duration(ms) {
  const [unit, length] = UNITS.find(([, length]) => ms >= length) ?? ["ms", 1];
  return `${digits(ms / length)} ${unit}`;
}

/**
 * As 2030-01-31T23:59:59.999 in the browser's time zone; empty if it is no date of the years to 9999.
 * @param {number} ms
 */
export function localTime(ms) {
  if (!(ms >= 0 && ms < 253e12)) return "";
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, -1);
}

/** Without the date if that is today. @param {number | null} ms */
export function time(ms) {
  const [day, hour] = localTime(ms ?? -1).split("T");
  if (ms === null || !day) return ms === null || ms === -1 ? absent() : absent(`${ms}`);
  const isToday = localTime(Date.now()).startsWith(day);
  return h("time", { title: new Date(ms).toISOString() }, isToday ? hour : `${day} ${hour}`);
}

/** 0, 1, 2, 5 as "0–2, 5". @param {number[]} numbers */
export function ranges(numbers) {
  const all = new Set(numbers);
  return [...all].filter((first) => !all.has(first - 1)).sort((a, b) => a - b).map((first) => {
    let last = first;
    while (all.has(last + 1)) last++;
    return last === first ? first : `${first}–${last}`;
  }).join(", ");
}
