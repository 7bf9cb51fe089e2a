// The editor of a record's key or value: as text, as bytes, or by a schema.
//
// Decoded JSON stays text from the node's response to the request. Parsing it would change large numbers and -0.0.

import { Failure, write } from "./api.js";
import { asText, decode, hex } from "./bytes.js";
import { warning, wide } from "./changes.js";
import { h, patch } from "./dom.js";
import { input, select } from "./forms.js";
import { exactText } from "./lines.js";
import { pretty } from "./pretty.js";
import { FRAMING_BYTES } from "./protobuf.js";
import { line } from "./text.js";

const FORMATS = [["text", "Text"], ["hex", "Hex"]];
const SCHEMA_FORMATS = [["schema", "By its schema"], ["subject", "By another subject"]];
const TYPES = new Map([["AVRO", "Avro"], ["PROTOBUF", "Protobuf"], ["JSON", "JSON Schema"]]);
/** The magic byte 1, and the GUID of a schema. */
const GUID_FRAMING_BYTES = 17;
const INDEXES_BYTES_MAX = 256;

/**
 * While the content is as `record` was shown, it is written with the very bytes of that.
 * @param {() => string} target the topic that the form names @param {"key" | "value"} name @param {KafkaRecord} [record]
 */
export async function editor(target, name, record) {
  const [topic, original] = [target(), record?.[name]];
  const label = name === "key" ? "Key" : "Value";
  const bytes = original ? decode(original) : new Uint8Array();
  const id = original?.decoded === undefined ? undefined : original.schema_id;
  // An id may exist in several contexts. The source's subject selects the context, whatever the destination is.
  const byId = { id, subject: id === undefined ? undefined : `:*:${topic}-${name}` };
  const like = base64(messageIndexes(bytes, record?.headers.filter((it) => it.name === `__${name}_schema_id`) ?? []));
  const find = async (/** @type {object} */ schema, /** @type {number | undefined} */ written_id = undefined) =>
    (await write("serializer", { topic: target(), field: name, schema, like, written_id })).schema;
  // The user may be allowed to write the bytes to another topic.
  const own = await find(byId).catch(ignoreForbidden);
  const plain = asText(bytes, bytes.length);
  const first = own && (!original || id !== undefined) ? "schema" : plain === null ? "hex" : "text";
  const format = select([...SCHEMA_FORMATS.slice(own ? 0 : 1), ...FORMATS], first);
  const text = h("textarea", { rows: name === "key" ? 1 : 8, spellcheck: "false", "aria-label": label,
    placeholder: name === "key" && original?.size !== 0 && "null", autofocus: name === "value" });
  const content = exactText(text);
  const subject = input({ placeholder: "subject", "aria-label": `Subject of the ${name}` });
  const message = h("select", { "aria-label": `Message of the ${name}` });
  const about = h("div", { class: "note" });
  const decoded = original && first === "schema" ? pretty(original.decoded ?? "") : null;
  /** @type {Serializer | null} */
  let schema = own;
  let [asked, shownFormat] = [0, first];

  const isBySchema = () => shownFormat === "schema" || shownFormat === "subject";
  const isUntouched = () => shownFormat === "schema" && content.get() === decoded && schema?.message === own?.message;
  const isNull = () => name === "key" && !text.value && original?.size !== 0;
  /** The bytes of the content, without encoding it by a schema. */
  const toBytes = () => (isUntouched() ? bytes
    : shownFormat === "hex" ? unhex(text.value, name) : new TextEncoder().encode(content.get()));
  const isEncoded = () => isBySchema() && !isUntouched();

  const draw = (/** @type {Child} */ trouble = null) => {
    const shown = isBySchema() ? schema : null;
    subject.hidden = shownFormat !== "subject";
    const messages = [...new Set([...shown?.messages ?? [], shown?.message ?? ""])].filter(Boolean);
    message.replaceChildren(...messages.map((it) => h("option", { selected: it === shown?.message }, it)));
    message.hidden = messages.length < 2;
    const example = () => content.set(pretty(shown?.example ?? ""));
    patch(about, trouble, shown && [
      `JSON, encoded as ${TYPES.get(shown.type) ?? shown.type} with schema ${shown.id}`,
      shown.subject !== null && [" (", line(shown.subject), ` v${shown.version})`], ". ",
      h("button", { type: "button", class: "link", onclick: example }, "Insert an example"),
    ], own && !isBySchema()
      && warning(`The ${name}s of `, line(topic), " have a schema. Its consumers may fail on this one."));
  };
  const drawFailure = (/** @type {unknown} */ error) => {
    if (!(error instanceof Failure)) throw error;
    draw(warning(line(error.message)));
  };
  const choice = () => (shownFormat === "subject" ? { subject: subject.value.trim() } : byId);
  const choose = async (/** @type {string | undefined} */ named) => {
    const mine = ++asked;
    const isOther = shownFormat === "subject";
    if (named === undefined) {
      schema = isOther ? null : own;
      draw();
    } else schema &&= { ...schema, message: named };
    if (isOther ? !subject.value.trim() : named === undefined) return;
    try {
      const found = await find({ ...choice(), message: named });
      if (mine !== asked) return;
      schema = found;
      draw();
    } catch (error) {
      if (mine === asked) drawFailure(error);
    }
  };
  /** The content in another format. Only hex spells the same bytes with other characters. @param {string} to */
  const converted = (to) => {
    if (to === "hex") return hex(toBytes());
    if (shownFormat !== "hex") return content.get();
    const typed = toBytes();
    if (to !== "text" && decoded !== null && base64(typed) === original?.base64) return decoded;
    const readable = asText(typed, typed.length);
    if (readable === null) throw new Failure(400, `These bytes are not text. Clear the ${name} to use another format.`);
    return readable;
  };
  format.onchange = () => {
    try {
      if (format.value === "hex" && decoded !== null && isEncoded() && text.value) {
        throw new Failure(400, `The edited ${name} has no bytes until it is produced. Clear it to enter hex.`);
      }
      content.set(converted(format.value));
    } catch (error) {
      format.value = shownFormat;
      return drawFailure(error);
    }
    shownFormat = format.value;
    choose(undefined);
  };
  subject.onchange = () => choose(undefined);
  message.onchange = () => choose(message.value);
  format.ariaLabel = `Format of the ${name}`;
  draw();
  if (original) content.set(decoded ?? plain ?? hex(bytes));
  else if (own && name === "value") content.set(pretty(own.example));

  /** The id of the schema that a consumer will find. */
  const writtenId = () => {
    if (isEncoded()) return schema?.id;
    const all = toBytes();
    if (base64(all) === original?.base64) return original.schema_id;
    const prefixed = all[0] === 0 && all.length >= FRAMING_BYTES ? new DataView(all.buffer).getInt32(1) : -1;
    return prefixed < 0 ? undefined : prefixed;
  };
  /** What is wrong if the destination expects another schema. @param {string} to */
  const mismatch = async (to) => {
    const written = writtenId();
    // A missing permission is reported when the record is produced.
    const expected = await find({}, written).catch(ignoreForbidden);
    if (!expected || expected.has_written_id) return null;
    if (written === undefined && original?.decoded !== undefined && base64(toBytes()) === original.base64) {
      return `The ${name} names its schema by a GUID. Make sure that it is a version of ${expected.subject}.`;
    }
    return `The ${name} has ${written === undefined ? "no schema" : `schema ${written}`}, but consumers of ${to} expect `
      + `a version of ${expected.subject}. To encode it with that subject, select “By another subject”.`;
  };

  return {
    text,
    element: wide(h("div", { class: "editor" },
      h("div", { class: "heading" }, h("h3", {}, label), subject, message, format), text, about)),
    /** The fields of the request. */
    read() {
      if (isNull()) return {};
      if (!isEncoded()) return { [name]: base64(toBytes()), [`${name}_format`]: "base64" };
      // The id pins the version that the form has named. A subject beside it tells the id's context.
      const pinned = schema ? { id: schema.id, subject: schema.subject ?? byId.subject } : choice();
      return { [name]: text.value, [`${name}_format`]: "schema",
        [`${name}_schema`]: { ...pinned, message: message.value || undefined } };
    },
    /** What the user must accept before the record is produced, as sentences. */
    async risks() {
      if (isNull()) return [];
      const loss = isEncoded() && original?.inexact
        && `Encoding the ${name} changes more than you have edited, because ${original.inexact}.`;
      // The lookup of a subject that was typed just now may still be under way.
      if (isEncoded() && !schema) await choose(undefined);
      return [loss, target() !== topic && await mismatch(target())].flatMap((it) => it || []);
    },
  };
}

/**
 * The bytes that begin with the indexes of a Protobuf message. They follow the schema id, which a header may hold.
 * @param {Uint8Array} bytes @param {KafkaRecord["headers"]} idHeaders
 */
function messageIndexes(bytes, idHeaders) {
  const header = idHeaders.at(-1)?.value;
  const start = bytes.subarray(0, INDEXES_BYTES_MAX);
  if (!header?.size) return start.subarray(FRAMING_BYTES);
  const framing = decode(header).subarray(0, INDEXES_BYTES_MAX);
  return Uint8Array.of(...framing.subarray(framing[0] === 0 ? FRAMING_BYTES : GUID_FRAMING_BYTES), ...start);
}

/** @param {unknown} error */
function ignoreForbidden(error) {
  if (error instanceof Failure && error.status === 403) return null;
  throw error;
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
