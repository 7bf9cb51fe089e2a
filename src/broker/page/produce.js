// The form that writes one record: as text, as bytes, or by a schema. It may start from a record that exists.

import { Failure, write } from "./api.js";
import { asText, decode, hex, preview } from "./bytes.js";
import { allowsChanges, even, later, warning, wide } from "./changes.js";
import { h, patch } from "./dom.js";
import { field, form, input, numberInput, numberOf, select, toggle } from "./forms.js";
import { pretty } from "./pretty.js";
import { FRAMING_BYTES } from "./protobuf.js";
import { digits, line } from "./text.js";
import { button, drawer, link } from "./widgets.js";

const FORMATS = [["text", "Text"], ["hex", "Hex"]];
const SCHEMA_FORMATS = [["schema", "By its schema"], ["subject", "By another subject"]];
const TYPES = new Map([["AVRO", "Avro"], ["PROTOBUF", "Protobuf"], ["JSON", "JSON Schema"]]);
/** Where Spring, Kafka Connect, Kafka Streams and Quarkus note the topic that a dead letter came from. */
const ORIGIN_HEADER = /^(kafka_(dlt-)?original-topic|__(connect|streams)\.errors\.topic|dead-letter-topic)$/;

/**
 * Adds a button to the drawer of an open record. It needs no permission on this topic: the record may go to another.
 * @param {HTMLDialogElement} dialog @param {string} topic @param {KafkaRecord} record
 */
export function offerAgain(dialog, topic, record) {
  if (record.marker || !dialog.open || !allowsChanges()) return;
  const open = () => {
    dialog.addEventListener("close", () => openProducer(topic, () => {}, record));
    dialog.close();
  };
  dialog.querySelector("h2")?.after(h("div", { class: "actions" }, button("Produce again", open)));
}

/** @param {string} topic @param {() => unknown} written @param {KafkaRecord} [like] */
export function openProducer(topic, written, like) {
  drawer(like ? ["Produce a record of ", line(topic), " again"] : ["Produce to ", line(topic)], later(async () => {
    const parts = like ? [like.key, like.value, ...like.headers.map((it) => it.value)] : [];
    if (parts.some((it) => it && decode(it).length < it.size) || (like && like.header_count > like.headers.length)) {
      throw new Failure(413, "The page has only a part of this record, so it cannot produce it again.");
    }
    const partition = numberInput({ placeholder: "by the key", value: like?.partition });
    const destination = like && topicChooser(topic, like, partition);
    const target = () => destination?.read() ?? topic;
    const [key, value] = await Promise.all([editor(target, "key", like?.key), editor(target, "value", like?.value)]);
    const headers = headersEditor(like?.headers ?? []);
    const isTombstone = like?.value === null;
    const tombstone = toggle("Null value (tombstone)", isTombstone, (checked) => (value.text.disabled = checked));
    value.text.disabled = isTombstone;
    const submit = async () => {
      const to = target();
      const answer = await write("produce", { topic: to, partition: numberOf(partition), headers: headers.read(),
        ...key.read(), ...(tombstone.box.checked ? {} : value.read()) });
      written();
      const where = to !== topic && [" of ", link("topics", to, { record: `${answer.partition}-${answer.offset}` })];
      return [`Written to partition ${answer.partition}`, where, ` at offset ${digits(answer.offset)}.`];
    };
    return even(form("Produce", submit, key.element, value.element, tombstone.element, headers.element,
      destination?.element, field("Partition", partition)));
  }));
}

/**
 * The topic to which a record is produced again. Its partition means nothing in another topic, so the key chooses one.
 * @param {string} topic @param {KafkaRecord} record @param {HTMLInputElement} partition
 */
function topicChooser(topic, record, partition) {
  const box = input({ required: true, value: topic, list: "original-topics" });
  const read = () => box.value.trim();
  let isPartitionTyped = false;
  partition.oninput = () => (isPartitionTyped = true);
  box.oninput = () => {
    if (!isPartitionTyped) partition.value = read() === topic ? `${record.partition}` : "";
  };
  const origins = record.headers.filter((it) => ORIGIN_HEADER.test(it.name))
    .map(({ value }) => value && asText(decode(value), value.size));
  const options = [...new Set([topic, ...origins])].map((it) => it && h("option", { value: it }));
  return { read, element: [field("Topic", box), h("datalist", { id: "original-topics" }, options)] };
}

/**
 * The key or the value. While it is as `original` was shown, it is written with the very bytes of that.
 * @param {() => string} target the topic that the form names @param {"key" | "value"} name
 * @param {Bytes | null} [original]
 */
async function editor(target, name, original) {
  const topic = target();
  const label = name === "key" ? "Key" : "Value";
  const bytes = original ? decode(original) : new Uint8Array();
  const id = original?.decoded === undefined ? undefined : original.schema_id;
  const like = base64(bytes.subarray(FRAMING_BYTES, 64));
  const find = async (/** @type {object} */ schema) =>
    (await write("serializer", { topic: target(), field: name, schema, like })).schema;
  const own = await find({ id }).catch((error) => {
    // The user may be allowed to write the bytes to another topic.
    if (error instanceof Failure && error.status === 403) return null;
    throw error;
  });
  const plain = asText(bytes, bytes.length);
  const first = own && (!original || id !== undefined) ? "schema" : plain === null ? "hex" : "text";
  const format = select([...SCHEMA_FORMATS.slice(own ? 0 : 1), ...FORMATS], first);
  const text = h("textarea", { rows: name === "key" ? 1 : 10, spellcheck: "false", "aria-label": label,
    placeholder: name === "key" && "null", autofocus: name === "value" });
  const subject = input({ placeholder: "subject", "aria-label": `Subject of the ${name}` });
  const message = h("select", { "aria-label": `Message of the ${name}` });
  const about = h("div", { class: "note" });
  /** @type {Serializer | null} */
  let schema = own;
  let asked = 0;

  const draw = (/** @type {Child} */ trouble = null) => {
    const isBySchema = format.value === "schema" || format.value === "subject";
    const shown = isBySchema ? schema : null;
    subject.hidden = format.value !== "subject";
    const messages = [...new Set([...shown?.messages ?? [], shown?.message ?? ""])].filter(Boolean);
    message.replaceChildren(...messages.map((it) => h("option", { selected: it === shown?.message }, it)));
    message.hidden = messages.length < 2;
    const example = () => (text.value = pretty(shown?.example ?? ""));
    patch(about, trouble, shown && [
      `JSON, encoded as ${TYPES.get(shown.type) ?? shown.type} with schema ${shown.id}`,
      shown.subject !== null && [" (", line(shown.subject), ` v${shown.version})`], ". ",
      h("button", { type: "button", class: "link", onclick: example }, "Insert an example"),
    ], own && !isBySchema
      && warning(`The ${name}s of `, line(topic), " have a schema. Its consumers may fail on this one."));
  };
  const choice = () => (format.value === "subject" ? { subject: subject.value.trim() } : { id });
  const choose = async (/** @type {string | undefined} */ named) => {
    const mine = ++asked;
    const isOther = format.value === "subject";
    schema = isOther ? null : own;
    if (named === undefined) draw();
    if (isOther ? !subject.value.trim() : named === undefined) return;
    try {
      const found = await find({ ...choice(), message: named });
      if (mine !== asked) return;
      schema = found;
      draw();
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      if (mine === asked) draw(warning(line(error.message)));
    }
  };
  format.onchange = subject.onchange = () => choose(undefined);
  message.onchange = () => choose(message.value);
  format.ariaLabel = `Format of the ${name}`;
  draw();

  if (original) text.value = first === "schema" ? pretty(original.decoded ?? "") : plain ?? hex(bytes);
  else if (own && name === "value") text.value = pretty(own.example);
  const state = () => JSON.stringify([text.value, format.value, message.value]);
  const untouched = state();

  return {
    text,
    element: wide(h("div", { class: "editor" },
      h("div", { class: "heading" }, h("h3", {}, label), subject, message, format), text, about)),
    read() {
      const as = (/** @type {string} */ kind, /** @type {string} */ it) => ({ [name]: it, [`${name}_format`]: kind });
      if (original && state() === untouched) return as("base64", original.base64);
      if (name === "key" && !text.value) return {};
      if (format.value === "text") return as("text", text.value);
      if (format.value === "hex") return as("base64", base64(unhex(text.value, name)));
      // The id pins the version that the form has named. A subject beside it tells the id's context.
      const pinned = schema ? { id: schema.id, subject: schema.subject } : choice();
      return { ...as("schema", text.value), [`${name}_schema`]: { ...pinned, message: message.value || undefined } };
    },
  };
}

/** Headers that are no line of text cannot be edited, only kept or dropped. @param {KafkaRecord["headers"]} headers */
function headersEditor(headers) {
  const lineOf = (/** @type {KafkaRecord["headers"][0]} */ { name, value }) => {
    const text = value && asText(decode(value), value.size);
    const whole = value ? `${name}=${text}` : name;
    return name && !name.includes("=") && (!value || text !== null) && !/\p{Cc}/u.test(whole) ? whole : null;
  };
  const text = h("textarea", { rows: 3, spellcheck: "false", placeholder: "name=value, one on each line" });
  const untouched = (text.value = headers.map(lineOf).filter((it) => it !== null).join("\n"));
  const others = headers.filter((it) => lineOf(it) === null).map((header) => {
    const { box, element } = toggle("Keep ", true, () => {});
    element.append(h("code", { class: "clipped" }, line(header.name, 60), "=", preview(header.value, 60)));
    return { header, box, element };
  });
  const asIs = (/** @type {KafkaRecord["headers"][0]} */ { name, value }) => [name, value && { base64: value.base64 }];
  return {
    element: [field("Headers", text), others.map((it) => it.element)],
    read() {
      const kept = others.filter((it) => it.box.checked).map((it) => it.header);
      if (text.value === untouched) return headers.filter((it) => lineOf(it) !== null || kept.includes(it)).map(asIs);
      return [...text.value.split("\n").filter(Boolean).map(header), ...kept.map(asIs)];
    },
  };
}

/** A line without `=` is a header whose value is null. @param {string} text */
function header(text) {
  const at = text.indexOf("=");
  return at < 0 ? [text, null] : [text.slice(0, at), text.slice(at + 1)];
}

/** @param {Uint8Array} bytes */
const base64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));

/** @param {string} text @param {string} name */
function unhex(text, name) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 || /[^\da-f]/i.test(digits)) {
    throw new Failure(400, `The ${name} is not hexadecimal: expected pairs of digits from 0 to f.`);
  }
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}
