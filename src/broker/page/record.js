// One record in full, in a drawer.

import { ask, Failure } from "./api.js";
import { asText, decode, hexDump, indented, isJson, preview } from "./bytes.js";
import { h, patch } from "./dom.js";
import { offerAgain } from "./produce.js";
import { schemaLink } from "./schemas.js";
import { absent, block, counted, digits, line, size, time } from "./text.js";
import { badge, button, drawer, empty, facts, footer, problem, state, table } from "./widgets.js";

// A browser needs seconds to lay out a megabyte of coloured text, so a field is shown piece by piece.
const SHOWN_FIRST = 16 * 1024;
const HEADER_MAX = 2000;

/** @param {{ topic: string, partition: number, offset: number }} which @param {AbortSignal} signal */
export function openRecord(which, signal) {
  const content = h("div", {}, empty("Loading…"));
  const dialog = drawer(`Offset ${digits(which.offset)} of partition ${which.partition}`, content);
  ask("record", which, signal).then(
    (record) => {
      content.replaceChildren(details(record, `${which.topic}-${which.partition}-${which.offset}`));
      offerAgain(dialog, which.topic, record);
    },
    (error) => patch(content, problem(error instanceof Failure ? error.message : `${error}`)));
  return dialog;
}

/** @param {KafkaRecord} record */
export const outcome = ({ marker, transaction }) =>
  (marker ? badge(`${marker} marker`) : transaction && state(transaction));

/** @param {KafkaRecord} record @param {string} file */
function details(record, file) {
  const { headers, header_count } = record;
  return h("div", {},
    facts(["Time", time(record.timestamp)], ["Producer id", record.producer_id < 0 ? absent() : record.producer_id],
      ["Transaction", outcome(record) ?? absent()]),
    viewer("Key", record.key, `${file}.key`),
    viewer("Value", record.value, `${file}.value`),
    headers.length > 0 && h("section", {}, h("h3", {}, "Headers"),
      table("Headers", [...headers.entries()], ([at]) => at, [
        { title: "Name", cell: ([, it]) => h("code", {}, line(it.name)) },
        { title: "Value", cell: ([, it]) => h("code", {}, preview(it.value, HEADER_MAX)) },
      ]),
      header_count > headers.length && absent(`and ${counted(header_count - headers.length, "more header")}`)));
}

/** @param {string} title @param {Bytes | null} field @param {string} file */
function viewer(title, field, file) {
  if (!field?.size) return h("section", { "aria-label": title }, h("h3", {}, title, " ", line(field && "")));
  const element = h("section", { "aria-label": title });
  const bytes = decode(field);
  const text = asText(bytes, field.size);
  const json = text !== null && isJson(text) ? text : null;
  const { decoded, decode_error, schema_id, schema_context } = field;
  let format = decoded ? "Decoded" : json ? "JSON" : text === null ? "Hex" : "Text";
  let shown = SHOWN_FIRST;

  const content = () => {
    if (decoded && format === "Decoded") return indented(decoded, shown);
    if (json && format === "JSON") return indented(json, shown);
    if (format === "Hex") return hexDump(bytes.subarray(0, shown), innerWidth < 720 ? 8 : 16);
    const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
    return block(decoder.decode(bytes.subarray(0, shown), { stream: shown < bytes.length }));
  };
  const choice = (/** @type {string} */ name) => h("button", { "aria-pressed": `${name === format}`, onclick() {
    format = name;
    draw();
  } }, name);
  const showMore = () => {
    shown *= 4;
    draw();
  };
  const pager = (/** @type {number} */ loaded, /** @type {number} */ all) => all > SHOWN_FIRST
    && footer(`${size(Math.min(shown, loaded))} of ${size(all)}`, button("Show more", shown < loaded && showMore));
  const draw = () => patch(element,
    h("div", { class: "heading" }, h("h3", {}, title, " ", absent(size(field.size)),
      schema_id !== undefined && [absent(" · "), schemaLink(schema_id, schema_context)]),
      h("div", { class: "choices", role: "group", "aria-label": "Format" },
        decoded && choice("Decoded"), json && choice("JSON"), choice("Text"), choice("Hex")),
      button("Save", bytes.length === field.size && (() => save(bytes, file)))),
    decode_error && problem(schema_id === undefined ? `These bytes are not decoded. ${decode_error}`
      : `Schema ${schema_id} cannot decode these bytes: ${decode_error}`),
    h("pre", { "data-key": format, class: format.toLowerCase(), tabindex: 0 }, content()),
    decoded && format === "Decoded" ? pager(decoded.length, decoded.length) : pager(bytes.length, field.size));
  draw();
  return element;
}

/** @param {Uint8Array<ArrayBuffer>} bytes @param {string} file */
function save(bytes, file) {
  const href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
  h("a", { href, download: file }).click();
  setTimeout(() => URL.revokeObjectURL(href), 10_000);
}
