// One record in full, in a drawer.

import { ask, Failure } from "./api.js";
import { asText, decode, hex, hexDump, indented, isJson, numbers, preview, save } from "./bytes.js";
import { copyButton } from "./clipboard.js";
import { h, patch } from "./dom.js";
import { offerAgain } from "./produce.js";
import { fieldsOf, lines } from "./protobuf.js";
import { schemaLink } from "./schemas.js";
import { absent, block, counted, digits, line, plain, size, time } from "./text.js";
import { badge, button, drawer, empty, facts, footer, problem, state, table } from "./widgets.js";

// A browser needs seconds to lay out a megabyte of coloured text, so a field is shown piece by piece.
const SHOWN_FIRST = 16 * 1024;
// A longer header is shown below the table, as a value is.
const HEADER_MAX = 120;
const HEADERS_OPEN_MAX = 5;

/** @param {{ topic: string, partition: number, offset: number }} which @param {AbortSignal} signal */
export function openRecord(which, signal) {
  const content = h("div", {}, empty("Loading…"));
  const dialog = drawer(`Offset ${digits(which.offset)} of partition ${which.partition}`, content);
  dialog.classList.add("record");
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
  return h("div", {},
    facts(["Time", time(record.timestamp)], ["Producer id", record.producer_id < 0 ? absent() : record.producer_id],
      ["Transaction", outcome(record) ?? absent()]),
    viewer("Key", record.key, `${file}.key`),
    viewer("Value", record.value, `${file}.value`),
    record.headers.length > 0 && headersOf(record, file));
}

/** @param {KafkaRecord} record @param {string} file */
function headersOf({ headers, header_count }, file) {
  const below = h("div", {});
  /** @type {Map<number, HTMLElement>} */
  const opened = new Map();
  const open = (/** @type {number} */ at) => {
    const { name, value } = headers[at];
    const element = opened.get(at) ?? viewer(`Header ${plain(name)}`, value, `${file}.header-${at}`, line(name));
    if (!opened.has(at)) below.append(element);
    opened.set(at, element);
    return element;
  };
  const goTo = (/** @type {number} */ at) => {
    const element = open(at);
    element.scrollIntoView({ block: "nearest" });
    element.querySelector("pre")?.focus({ preventScroll: true });
  };
  const rows = [...headers.entries()];
  for (const [at] of rows.filter(([, it]) => (it.value?.size ?? 0) > HEADER_MAX).slice(0, HEADERS_OPEN_MAX)) open(at);
  return [
    h("section", { class: "headers" }, h("h3", {}, "Headers"),
      table("Headers", rows, ([at]) => at, [
        { title: "Name", cell: ([, it]) => h("code", {}, line(it.name)) },
        { title: "Value", cell: ([, it]) => [h("code", {}, preview(it.value, HEADER_MAX)), asTime(it)] },
        { title: "Size", kind: "number", by: ([, it]) => it.value?.size ?? null, cell: ([at, { value }]) => (value?.size
          ? h("button", { class: "link", title: "Show the whole header", onclick: () => goTo(at) }, size(value.size))
          : absent()) },
        { title: "", kind: "tight", cell: ([, { name, value }]) => (value?.size
          ? copyButton(`Copy header ${plain(name)}`, decode(value).length === value.size && (() => asPreviewed(value)))
          : null) },
      ]),
      header_count > headers.length && absent(`and ${counted(header_count - headers.length, "more header")}`)),
    below,
  ];
}

/** All of a header, in the format of its row. @param {Bytes} value */
function asPreviewed(value) {
  const bytes = decode(value);
  return value.number?.digits ?? asText(bytes, value.size) ?? hex(bytes);
}

/** @param {KafkaRecord["headers"][number]} header */
function asTime({ name, value }) {
  const isTime = /timestamp$/i.test(name) && value?.number?.type === "long" && /^\d{13}$/.test(value.number.digits);
  return isTime && h("div", { class: "absent" }, time(Number(value.number?.digits)));
}

/** @param {string} label @param {Bytes | null} field @param {string} file @param {Child} [title] */
function viewer(label, field, file, title = label) {
  if (!field?.size) return h("section", { "aria-label": label }, h("h3", {}, title, " ", line(field && "")));
  const element = h("section", { "aria-label": label });
  const bytes = decode(field);
  const text = asText(bytes, field.size);
  const json = text !== null && isJson(text) ? text : null;
  const { decoded, decode_error, number, schema_id, schema_context } = field;
  const likely = number && number.type[0].toUpperCase() + number.type.slice(1);
  const readings = { ...numbers(bytes), ...(likely && { [likely]: number.digits }) };
  const fields = decoded ? null : fieldsOf(bytes, field.size);
  const protobuf = fields && lines(fields).join("\n");
  // Bytes that a known schema rejects are likely to be corrupt Avro or JSON.
  const guess = protobuf && !decode_error ? "Protobuf" : json ? "JSON" : text === null ? "Hex" : "Text";
  let format = decoded ? "Decoded" : likely ?? guess;
  let shown = SHOWN_FIRST;

  const derived = () => (format === "Decoded" ? decoded : format === "Protobuf" && protobuf);
  const isComplete = () => (format === "Decoded" ? isJson(decoded ?? "") : bytes.length === field.size);
  // JSON is copied as it was written, and hex as the form for a new record takes it.
  const copied = () => derived() || (readings[format]
    ?? (format === "Hex" ? hex(bytes) : new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes)));

  const content = () => {
    if (decoded && format === "Decoded") return indented(decoded, shown);
    if (json && format === "JSON") return indented(json, shown);
    if (protobuf && format === "Protobuf") return block(protobuf.slice(0, shown));
    if (format in readings) return readings[format];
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
  const extent = () => {
    const all = derived();
    return all ? pager(all.length, all.length) : pager(bytes.length, field.size);
  };
  const draw = () => patch(element,
    h("div", { class: "heading" }, h("h3", {}, title, " ", absent(size(field.size)),
      schema_id !== undefined && [absent(" · "), schemaLink(schema_id, schema_context)]),
      h("div", { class: "choices", role: "group", "aria-label": "Format" },
        decoded && choice("Decoded"), json && choice("JSON"), protobuf && choice("Protobuf"),
        [...Object.keys(readings), "Text", "Hex"].map(choice)),
      copyButton(`Copy ${label[0].toLowerCase()}${label.slice(1)}`, isComplete() && copied),
      button("Save", bytes.length === field.size && (() => save([bytes], file)))),
    decode_error && problem(schema_id === undefined ? `These bytes are not decoded. ${decode_error}`
      : `Schema ${schema_id} cannot decode these bytes: ${decode_error}`),
    h("pre", { "data-key": format, class: format.toLowerCase(), tabindex: 0 }, content()),
    extent());
  draw();
  return element;
}
