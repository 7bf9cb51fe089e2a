// The editor of a record's headers. It keeps their order, and the bytes of those that were not edited.

import { asText, decode, preview } from "./bytes.js";
import { h } from "./dom.js";
import { field, toggle } from "./forms.js";
import { followLines } from "./lines.js";
import { line } from "./text.js";

/** @typedef {KafkaRecord["headers"][number]} Header */

/** Headers that are no line of text cannot be edited, only kept or dropped. @param {Header[]} headers */
export function headersEditor(headers) {
  const text = h("textarea", { rows: 3, spellcheck: "false", placeholder: "name=value, one on each line" });
  /** @type {string[]} */
  const lines = [];
  // `place` is the number of lines before the header.
  const others = headers.flatMap((header) => {
    const editable = lineOf(header);
    if (editable !== null) {
      lines.push(editable);
      return [];
    }
    const { box, element } = toggle("Keep ", true, () => {});
    element.append(h("code", { class: "clipped" }, line(header.name, 60), "=", preview(header.value, 60)));
    return [{ header, box, element, place: lines.length }];
  });
  text.value = lines.join("\n");
  followLines(text, (at, added) => {
    for (const it of others) if (it.place > at) it.place = Math.max(at, it.place + added);
  });
  return {
    element: [field("Headers", text), others.map((it) => it.element)],
    read() {
      const keptAt = (/** @type {number} */ place) =>
        others.filter((it) => it.box.checked && it.place === place).map((it) => asItIs(it.header));
      return [...text.value.split("\n"), ""].flatMap((it, at) => [...keptAt(at), ...(it ? [parse(it)] : [])]);
    },
  };
}

/** Null if no line would give the same header again. @param {Header} header */
function lineOf({ name, name_base64, value }) {
  const text = value && asText(decode(value), value.size);
  if (!name || name_base64 || name.includes("=") || (value && text === null)) return null;
  const all = value ? `${name}=${text}` : name;
  return /\p{Cc}/u.test(all) ? null : all;
}

/** @param {Header} header */
const asItIs = ({ name, name_base64, value }) =>
  [name_base64 ? { base64: name_base64 } : name, value && { base64: value.base64 }];

/** A line without `=` is a header whose value is null. @param {string} text */
function parse(text) {
  const at = text.indexOf("=");
  return at < 0 ? [text, null] : [text.slice(0, at), text.slice(at + 1)];
}
