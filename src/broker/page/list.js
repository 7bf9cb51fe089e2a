// Searching, sorting and paging. All are kept in the address.

import { input, toggle } from "./forms.js";
import { live } from "./poll.js";
import { current, remember, whole } from "./route.js";
import { digits, line } from "./text.js";
import { button, empty, footer, heading } from "./widgets.js";

const PAGE_ROWS = 100;
const TYPING_MS = 150;

/**
 * A complete view of a list that the node searches, sorts and splits into pages. `load` may add a notice of what is
 * missing, and whether the total is then only a lower bound.
 * @param {Scope} scope @param {string} title
 * @param {{ none: string | ((signal: AbortSignal) => Promise<Child>), flag?: [key: string, label: string],
 *   action?: Child, lead?: Child, load: (page: object, signal: AbortSignal) =>
 *     Promise<[total: number, table: Child, missing?: Child, isIncomplete?: boolean]> }} list
 */
export function listView(scope, title, { none, flag, action, lead, load }) {
  const { query } = scope;
  const { element, refresh } = live(scope.signal, async (signal) => {
    const [search, skip] = [query.get("search") ?? "", whole(query, "skip") ?? 0];
    const sort = current().query.get("sort");
    const [total, table, missing, isIncomplete] = await load({ search, sort, skip, limit: PAGE_ROWS }, signal);
    if (!total && isIncomplete) return missing;
    if (!total && search) return empty("Nothing matches “", line(search), "”.");
    if (!total) return typeof none === "string" ? empty(none) : none(signal);
    if (skip >= total) turn(query, "skip", lastPage(total), refresh);
    return [missing, table, pager(total, skip, (to) => turn(query, "skip", to, refresh), isIncomplete)];
  });
  const restart = () => turn(query, "skip", 0, refresh);
  element.addEventListener("sorted", restart);
  // An acronym keeps its capitals.
  const label = `Search ${title.replace(/^[A-Z][a-z]/, (it) => it.toLowerCase())}`;
  return [heading(title, flag && flagToggle(query, ...flag, restart), searchBox(scope, label, restart), action),
    lead, element];
}

/**
 * One page of rows that the node has sent all at once.
 * @template Row
 * @param {URLSearchParams} query @param {string} key @param {Row[]} rows @param {() => unknown} refresh
 * @param {(rows: Row[], slice: Slice) => Child} table sorts all rows, and shows the slice
 */
export function paged(query, key, rows, refresh, table) {
  const skip = Math.min(whole(query, key) ?? 0, lastPage(rows.length));
  return [table(rows, [skip, skip + PAGE_ROWS]),
    rows.length > PAGE_ROWS && pager(rows.length, skip, (to) => turn(query, key, to, refresh))];
}

/** @param {number} total */
const lastPage = (total) => Math.max(0, Math.ceil(total / PAGE_ROWS) - 1) * PAGE_ROWS;

/** @param {URLSearchParams} query @param {string} key @param {number} skip @param {() => unknown} refresh */
function turn(query, key, skip, refresh) {
  remember(query, { [key]: skip || "" });
  refresh();
}

/** @param {number} total @param {number} skip @param {(skip: number) => void} go */
function pager(total, skip, go, isLowerBound = false) {
  const end = Math.min(total, skip + PAGE_ROWS);
  const all = `${isLowerBound ? "at least " : ""}${digits(total)}`;
  return footer(`${digits(skip + 1)}–${digits(end)} of ${all}`, total > PAGE_ROWS && [
    button("Previous", skip > 0 && (() => go(Math.max(0, skip - PAGE_ROWS)))),
    button("Next", end < total && (() => go(end))),
  ]);
}

/** @param {Scope} scope @param {string} label @param {() => unknown} changed */
export function searchBox({ query, signal }, label, changed) {
  let timer = 0;
  const box = input({ type: "search", placeholder: label, "aria-label": label, "aria-keyshortcuts": "/",
    value: query.get("search") ?? "" });
  signal.addEventListener("abort", () => clearTimeout(timer));
  box.oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      remember(query, { search: box.value.trim() });
      changed();
    }, TYPING_MS);
  };
  return box;
}

/** @param {URLSearchParams} query @param {string} key @param {string} label @param {() => unknown} changed */
export function flagToggle(query, key, label, changed) {
  return toggle(label, query.has(key), (checked) => {
    remember(query, { [key]: checked ? 1 : "" });
    changed();
  }).element;
}
