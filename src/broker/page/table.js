// Tables, whose columns sort at a click. The order is kept in the address.

import { h, nodes, patch } from "./dom.js";
import { current, remember } from "./route.js";

const COLLATOR = new Intl.Collator("en", { numeric: true });

/**
 * In a narrow window each row becomes a card, whose cells are named by `data-label`. If columns have a `field`, the
 * node sorts the rows, and the table only sends the event "sorted".
 * @template Row
 * @param {string} label @param {Row[]} rows @param {(row: Row) => string | number} key @param {Column<Row>[]} columns
 * @param {Slice} [slice] which of the sorted rows are shown
 */
export function table(label, rows, key, columns, slice = [0, rows.length]) {
  const isSortedByNode = columns.some((it) => it.field);
  const parameter = isSortedByNode ? "sort" : `sort-${label.toLowerCase()}`;
  const nameOf = (/** @type {Column<Row>} */ column) => (isSortedByNode ? column.field : column.title);

  /** @param {Column<Row>} column @param {string} order */
  function head(column, order) {
    const { title, kind } = column;
    const name = nameOf(column);
    if (!name) return h("th", { scope: "col", class: kind }, title);
    // The first click puts the largest numbers first, and the third brings the rows back as they came.
    const orders = kind === "number" ? [`-${name}`, name, ""] : [name, `-${name}`, ""];
    const onclick = (/** @type {{ currentTarget: Element }} */ { currentTarget }) => {
      const element = currentTarget.closest("table");
      remember(current().query, { [parameter]: orders[orders.indexOf(order) + 1] ?? orders[0] });
      if (element) patch(element, content());
      element?.dispatchEvent(new Event("sorted", { bubbles: true }));
    };
    const direction = order === name ? "ascending" : order === `-${name}` && "descending";
    return h("th", { scope: "col", class: kind, "aria-sort": direction },
      h("button", { type: "button", class: "sort", onclick }, title));
  }

  function content() {
    const order = current().query.get(parameter) ?? "";
    const column = columns.find((it) => !isSortedByNode && it.title && [it.title, `-${it.title}`].includes(order));
    const shown = (column ? sorted(rows, column, order === column.title ? 1 : -1) : rows).slice(...slice);
    return [
      h("thead", {}, h("tr", {}, columns.map((it) => head(it, order)))),
      h("tbody", {}, shown.map((row) => h("tr", { "data-key": key(row) },
        columns.map(({ title, kind, cell }) => h("td", { class: kind, "data-label": title }, cell(row)))))),
    ];
  }
  return h("table", { "aria-label": label }, content());
}

/**
 * Rows without a value come last in either direction.
 * @template Row
 * @param {Row[]} rows @param {Column<Row>} column @param {1 | -1} sign
 */
function sorted(rows, column, sign) {
  const valued = rows.map((row) => ({ row, value: column.by ? column.by(row) : valueOf(column.cell(row)) }));
  valued.sort(({ value: a }, { value: b }) => {
    if (a === null || b === null) return Number(a === null) - Number(b === null);
    if (typeof a === "string" && typeof b === "string") return sign * COLLATOR.compare(a, b);
    if (typeof a === "string" || typeof b === "string") return sign * (typeof a === "string" ? 1 : -1);
    return sign * (Number(a > b) - Number(a < b));
  });
  return valued.map(({ row }) => row);
}

/** @param {Child} cell */
function valueOf(cell) {
  const text = nodes(cell).map((node) => node.textContent).join("");
  if (text === "" || text === "–") return null;
  return /^-?\d[\d,]*$/.test(text) ? BigInt(text.replaceAll(",", "")) : text;
}
