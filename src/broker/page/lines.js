// Follows the edits of a textarea line by line, to keep what a textarea cannot hold.

const LINE_END = /\r\n?|\n/g;

/**
 * Reports each edit: the first line that differs, and how many lines were added there, or removed if that is negative.
 * Returns a function that replaces the text without a report.
 * @param {HTMLTextAreaElement} area @param {(at: number, added: number) => void} edited
 */
export function followLines(area, edited) {
  let before = area.value.split("\n");
  area.addEventListener("input", () => {
    const after = area.value.split("\n");
    const at = before.findIndex((it, index) => it !== after[index]);
    edited(at < 0 ? before.length : at, after.length - before.length);
    before = after;
  });
  return (/** @type {string} */ text) => {
    area.value = text;
    before = area.value.split("\n");
  };
}

/**
 * The text of a textarea with its original line ends, all of which the browser turns into LF. A new line ends like its
 * neighbour.
 * @param {HTMLTextAreaElement} area
 */
export function exactText(area) {
  /** @type {string[]} */
  let ends = [];
  const replace = followLines(area, (first, added) => {
    const at = Math.min(first, ends.length + Math.min(added, 0));
    const inserted = Array(Math.max(added, 0)).fill(ends[at] ?? ends.at(-1) ?? "\n");
    ends = ends.slice(0, at).concat(inserted, ends.slice(at - Math.min(added, 0)));
  });
  return {
    get: () => area.value.split("\n").map((it, at) => it + (ends[at] ?? "")).join(""),
    /** @param {string} text */
    set(text) {
      replace(text);
      ends = text.match(LINE_END) ?? [];
    },
  };
}
