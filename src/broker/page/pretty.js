// JSON as indented text, to be edited or compared.

import { isJson } from "./bytes.js";

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
// Without a limit, the indentation of deeply nested JSON would grow with the square of its size.
const INDENT_MAX = 24;

/**
 * Tokens are copied as they were written: parsing and printing would round large numbers. Other text stays as it is.
 * @param {string} json
 */
export function pretty(json) {
  if (!isJson(json)) return json;
  let depth = 0;
  const newLine = (/** @type {number} */ step) => `\n${"  ".repeat(Math.min((depth += step), INDENT_MAX))}`;
  return Array.from(json.matchAll(TOKEN), ([token]) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    return token === "," ? token + newLine(0) : token === ":" ? ": " : token;
  }).join("");
}
