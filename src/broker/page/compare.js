// The differences between two texts of a schema, line by line.

import { h } from "./dom.js";
import { pretty } from "./pretty.js";
import { block, counted } from "./text.js";
import { empty } from "./widgets.js";

/** Unchanged lines that are shown around a change. */
const CONTEXT = 6;
/** Beyond this table, all between the first and the last change is shown as replaced. */
const CELLS_MAX = 4_000_000;
const LINES_MAX = 5000;

/** @param {string} older @param {string} newer */
export function differences(older, newer) {
  const [before, after] = [older, newer].map((text) => pretty(text).trimEnd().split("\n"));
  const all = edits(before, after);
  const count = (/** @type {string} */ sign) => all.filter(([it]) => it === sign).length;
  if (!count("+") && !count("-")) return empty("The texts are the same.");
  /** @type {Child[]} */
  const rows = [];
  let isInGap = false;
  for (const [at, [sign, text]] of all.entries()) {
    const isNear = all.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).some(([it]) => it !== " ");
    if (isNear) rows.push(h(sign === "+" ? "ins" : sign === "-" ? "del" : "div", { "data-sign": sign }, block(text)));
    else if (!isInGap) rows.push(h("div", { class: "gap" }, "⋯"));
    isInGap = !isNear;
    if (rows.length === LINES_MAX) {
      rows.push(h("div", { class: "gap" }, `and ${counted(all.length - at - 1, "more line")}`));
      break;
    }
  }
  return [h("p", { class: "note" }, `${counted(count("+"), "line")} added, ${count("-")} removed`),
    h("pre", { class: "diff", role: "region", "aria-label": "Differences", tabindex: 0 }, rows)];
}

/**
 * By the longest common subsequence. A comma at the end of a line only says that another line follows.
 * @param {string[]} before @param {string[]} after @returns {[sign: string, text: string][]}
 */
function edits(before, after) {
  const [old, fresh] = [before, after].map((lines) => lines.map((it) => it.replace(/,$/, "")));
  let [head, tail] = [0, 0];
  const shorter = Math.min(old.length, fresh.length);
  while (head < shorter && old[head] === fresh[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === fresh.at(-1 - tail)) tail++;
  const [rows, columns] = [old.length - head - tail, fresh.length - head - tail];
  const isSmall = rows * columns <= CELLS_MAX;
  const isSame = (/** @type {number} */ i, /** @type {number} */ j) => isSmall && old[head + i] === fresh[head + j];
  const common = Array.from({ length: isSmall ? rows + 1 : 0 }, () => new Uint16Array(columns + 1));
  for (let i = rows - 1; isSmall && i >= 0; i--) {
    for (let j = columns - 1; j >= 0; j--) {
      common[i][j] = isSame(i, j) ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    }
  }
  /** @type {(text: string) => [string, string]} */
  const kept = (text) => [" ", text];
  const all = after.slice(0, head).map(kept);
  for (let [i, j] = [0, 0]; i < rows || j < columns;) {
    if (i < rows && j < columns && isSame(i, j)) {
      all.push(kept(after[head + j++]));
      i++;
    } else if (i < rows && (j === columns || !isSmall || common[i + 1][j] >= common[i][j + 1])) {
      all.push(["-", before[head + i++]]);
    } else all.push(["+", after[head + j++]]);
  }
  return all.concat(after.slice(after.length - tail).map(kept));
}
