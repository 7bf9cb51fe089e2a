// Saves the records that a search or a filter selects, as JSON Lines or CSV.
//
// Records of aborted and open transactions are omitted. JSON Lines has other bytes than text in `key_base64` or
// `value_base64`, and writes JSON that a seed would reject or change as text or Base64. In CSV, the last two
// columns say whether the key and the value are text, JSON, a number or Base64.

import { ask, Failure } from "./api.js";
import { asText, compact, decode, isJson, isStrict, save } from "./bytes.js";
import { h, patch } from "./dom.js";
import { field, select } from "./forms.js";
import { counted, digits, line } from "./text.js";
import { button, drawer, facts, problem } from "./widgets.js";

const RECORDS_PER_CALL = 5000;
// The browser keeps a file in memory until it is saved.
const FILE_BYTES_MAX = 256 * 1024 ** 2;
const CSV_COLUMNS = "partition,offset,timestamp,key,value,headers,key_format,value_format";
// A spreadsheet runs such a cell as a formula. The apostrophe is among them so that one can always be taken off again.
const FORMULA = /^(?:\s*[=+\-@＝＋－＠]|['\t\r\n])/;
// With another separator than the comma, quotes do not protect a text, and a cell may begin inside it.
const INNER_FORMULA = /[;|\t\r\n](?=[ "]*[=+\-@＝＋－＠]|')/g;

/** @typedef {(record: KafkaRecord, topic: string, withSubject: string[]) => string} Write */

/** @type {Record<string, { title: string, about: string, suffix: string, head: string, write: Write }>} */
const FORMATS = {
  json: {
    title: "JSON Lines", suffix: "jsonl", head: "", write: jsonLines(nested),
    about: "One record a line, with JSON and decoded records as JSON, or as Base64 if JSON would lose data. "
      + "A seed loads it as records_file.",
  },
  exact: {
    title: "JSON Lines, exact bytes", suffix: "jsonl", head: "", write: jsonLines(() => null),
    about: "One record a line, as text or Base64. A seed that loads it as records_file writes the same bytes.",
  },
  csv: {
    // Without the byte order mark, Excel does not read the file as UTF-8.
    title: "CSV", suffix: "csv", head: `\ufeff${CSV_COLUMNS}\r\n`, write: csvLine,
    about: "For spreadsheets. Text that would run as a formula gets an apostrophe in front.",
  },
};

/** @param {Selected} selected @param {From} begin @param {Child} beginning in words @param {AbortSignal} viewSignal */
export function openExport(selected, begin, beginning, viewSignal) {
  const format = select(Object.entries(FORMATS).map(([id, { title }]) => [id, title]));
  const status = h("div", { class: "export" });
  const closed = new AbortController();
  const signal = AbortSignal.any([viewSignal, closed.signal]);
  /** The export ends where the topic ended when it began. @returns {ExportState} */
  const anew = () => ({ from: begin, until: undefined, files: 0, scanned: 0, left: 1, written: 0, undecided: 0 });
  let state = anew();
  let isStopped = false;

  /** @param {Child} [outcome] */
  const offer = (outcome) => patch(status, h("p", { class: "absent" }, FORMATS[format.value].about),
    h("div", { class: "submit" },
      h("button", { class: "primary", onclick: run }, state.files && state.left ? "Export the rest" : "Export"),
      h("div", { role: "status" }, outcome)));
  const showProgress = () => patch(status, h("p", { class: "absent" }, FORMATS[format.value].about),
    h("div", { class: "submit" }, button("Stop", () => (isStopped = true)),
      h("progress", { max: state.scanned + state.left, value: state.scanned, "aria-label": "Exported" }),
      `${counted(state.written, "record")} so far`));

  async function run() {
    const { head, suffix, write } = FORMATS[format.value];
    if (!state.left) state = anew();
    const parts = [new Blob([head])];
    const before = state.written;
    let [bytes, trouble] = [0, ""];
    isStopped = false;
    format.disabled = true;
    try {
      while (state.left && !isStopped && bytes < FILE_BYTES_MAX) {
        showProgress();
        const part = await readOn(selected, state, write, signal);
        parts.push(part);
        bytes += part.size;
      }
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      trouble = error.message;
    }
    if (signal.aborted) return;
    format.disabled = false;
    const count = state.written - before;
    if (count) {
      state.files++;
      save(parts, `${selected.topic}${state.left || state.files > 1 ? `-part-${state.files}` : ""}.${suffix}`);
    }
    offer([trouble && problem(trouble), h("p", { class: state.left ? "busy" : "done" }, summary(count, state))]);
  }

  format.onchange = () => {
    state = anew();
    offer();
  };
  offer();
  const { partition, search, filter } = selected;
  const code = (/** @type {string | undefined} */ text) => (text ? h("code", {}, line(text, 1000)) : "none");
  drawer(["Export from ", line(selected.topic)],
    facts(["Partition", partition ?? "all"], ["From", beginning], ["Search", code(search)], ["Filter", code(filter)]),
    field("Format", format), status).addEventListener("close", () => closed.abort());
}

/**
 * Reads the next records, and moves `state` past them. A call that fails leaves it as it was.
 * @param {Selected} selected @param {ExportState} state @param {Write} write @param {AbortSignal} signal
 */
async function readOn(selected, state, write, signal) {
  const { from, until } = state;
  const answer = await ask("records", { ...selected, from, until, whole: true, limit: RECORDS_PER_CALL }, signal);
  if (answer.failure) throw new Failure(503, answer.failure);
  if (answer.unavailable.length) throw new Failure(503, `Partition ${answer.unavailable[0]} cannot be read now.`);
  const records = answer.records.filter((it) => !it.marker);
  const committed = records.filter((it) => it.transaction === null || it.transaction === "committed");
  const cut = committed.find(isCut);
  if (cut) {
    throw new Failure(413, `Offset ${cut.offset} of partition ${cut.partition} has a field of more than 16 MiB `
      + "(less on a node with under 1 GiB of memory), or too many headers. Leave it out with a filter.");
  }
  const part = new Blob([committed.map((record) => write(record, selected.topic, answer.with_subject)).join("")]);
  state.from = { cursor: answer.cursor };
  state.until ??= answer.ends;
  state.scanned += answer.scanned;
  state.left = answer.newer;
  state.written += committed.length;
  state.undecided += records.length - committed.length;
  return part;
}

/** @param {KafkaRecord} record */
function isCut({ key, value, headers, header_count }) {
  const fields = [key, value, ...headers.map((it) => it.value)];
  return header_count > headers.length
    || fields.some((it) => it && (it.too_large_to_decode || it.base64.length < Math.ceil(it.size / 3) * 4));
}

/** @param {number} count @param {ExportState} state */
function summary(count, { left, undecided, scanned }) {
  return [
    count ? `Saved ${counted(count, "record")}.` : "There is no record to save.",
    undecided > 0 && `Left out ${counted(undecided, "record")} of aborted or open transactions.`,
    left > 0 && scanned > 0 && `${digits(left)} more are still to be read.`,
  ].filter(Boolean).join(" ");
}

/** A member of a JSON object, with the field as text or Base64. @param {string} name @param {Bytes | null} bytes */
function exact(name, bytes) {
  if (!bytes) return `"${name}":null`;
  const text = bytes.number || bytes.decoded !== undefined ? null : asText(decode(bytes), bytes.size);
  return text === null ? `"${name}_base64":"${bytes.base64}"` : `"${name}":${JSON.stringify(text)}`;
}

/** The JSON as it is written, so that its numbers stay, or null if a seed would change it. @param {Bytes} bytes */
function nested(bytes) {
  // A seed would read a decoded null as a missing key or value.
  if (bytes.inexact || bytes.decoded === "null") return null;
  const text = bytes.decoded ?? asText(decode(bytes), bytes.size);
  const isNested = text && (bytes.decoded !== undefined || /^\s*[{[]/.test(text)) && isJson(text) && isStrict(text);
  return isNested ? named(compact(text), bytes.later_message) : null;
}

/** Adds the name of a Protobuf message, because a seed would use the first. @param {string} json @param {string} [name] */
function named(json, name) {
  if (!name || json.startsWith('{"@type":')) return json;
  return `{"@type":${JSON.stringify(name)}${json === "{}" ? "" : ","}${json.slice(1)}`;
}

/** @param {typeof nested} asJson @returns {Write} */
function jsonLines(asJson) {
  return (record, topic, withSubject) => {
    const { partition, offset, timestamp } = record;
    const place = JSON.stringify({ topic, partition, offset, timestamp: timestamp < 0 ? undefined : timestamp });
    let { headers } = record;
    const members = /** @type {const} */ (["key", "value"]).map((name) => {
      const bytes = record[name];
      const json = bytes && asJson(bytes);
      if (json !== null && bytes?.decoded !== undefined) {
        // A seed puts the schema id before the data. A deserializer would prefer the header, and read the id as data.
        headers = headers.filter((it) => it.name !== `__${name}_schema_id`);
      } else if (bytes && withSubject.includes(name)) {
        // A seed would encode text and JSON, although this record's producer did not.
        return `"${name}_base64":"${bytes.base64}"`;
      }
      return json === null ? exact(name, bytes) : `"${name}":${json}`;
    });
    const all = headers.map((it) => `{"key":${JSON.stringify(it.name)},${exact("value", it.value)}}`);
    return `${place.slice(0, -1)},${members.join(",")},"headers":[${all.join(",")}]}\n`;
  };
}

/** @param {KafkaRecord} record */
function csvLine({ partition, offset, timestamp, key, value, headers }) {
  const [[keyCell, keyFormat], [valueCell, valueFormat]] = [key, value].map(csvField);
  const all = headers.map(({ name, value }) =>
    `{"key":${JSON.stringify(name)},${value?.number ? `"value":${value.number.digits}` : exact("value", value)}}`);
  const time = timestamp < 0 ? "" : new Date(timestamp).toJSON() ?? timestamp;
  const cells = [partition, offset, time, keyCell, valueCell, quoted(`[${all.join(",")}]`), keyFormat, valueFormat];
  return `${cells.join(",")}\r\n`;
}

/** The cell, and what it holds. @param {Bytes | null} bytes */
function csvField(bytes) {
  if (!bytes) return ["", "null"];
  if (bytes.number) return [bytes.number.digits, bytes.number.type];
  if (bytes.decoded !== undefined) return [quoted(bytes.decoded), `schema ${bytes.schema_id}`];
  const text = asText(decode(bytes), bytes.size);
  return text === null ? [quoted(bytes.base64), "base64"] : [quoted(text), "text"];
}

/** @param {string} text */
const quoted = (text) =>
  `"${FORMULA.test(text) ? "'" : ""}${text.replace(INNER_FORMULA, "$&'").replaceAll('"', '""')}"`;
