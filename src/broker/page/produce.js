// The form that writes one record: as text, as bytes, or by a schema. It may start from a record that exists.

import { Failure, write } from "./api.js";
import { asText, decode } from "./bytes.js";
import { allowsChanges, later, warning, wide } from "./changes.js";
import { h } from "./dom.js";
import { editor } from "./editor.js";
import { field, form, input, numberInput, numberOf, toggle } from "./forms.js";
import { headersEditor } from "./headers.js";
import { digits, line } from "./text.js";
import { button, drawer, link } from "./widgets.js";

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
    const [key, value] = await Promise.all([editor(target, "key", like), editor(target, "value", like)]);
    const headers = headersEditor(like?.headers ?? []);
    const isTombstone = like?.value === null;
    const tombstone = toggle("Null value (tombstone)", isTombstone, (checked) => (value.text.disabled = checked));
    value.text.disabled = isTombstone;
    const consent = consentArea();
    const submit = async () => {
      const to = target();
      const fields = tombstone.box.checked ? [key] : [key, value];
      const record = Object.assign({ topic: to, partition: numberOf(partition), headers: headers.read() },
        ...fields.map((it) => it.read()));
      consent.require((await Promise.all(fields.map((it) => it.risks()))).flat());
      const answer = await write("produce", record);
      written();
      const where = to !== topic && [" of ", link("topics", to, { record: `${answer.partition}-${answer.offset}` })];
      return [`Written to partition ${answer.partition}`, where, ` at offset ${digits(answer.offset)}.`];
    };
    const element = form("Produce", submit, key.element, value.element, tombstone.element, headers.element,
      destination?.element, field("Partition", partition), consent.element);
    element.classList.add("producer");
    return element;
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

/** The part of the form that asks before a record is produced that may not be what the user means. */
function consentArea() {
  const element = wide(h("div", { hidden: true }));
  const { box, element: label } = toggle("Produce it anyway", false, () => {});
  let shown = "";
  return {
    element,
    /** Throws unless there are no risks, or the user has accepted exactly these. @param {string[]} risks */
    require(risks) {
      if (shown !== risks.join("\n")) box.checked = false;
      shown = risks.join("\n");
      element.hidden = !risks.length;
      if (!risks.length || box.checked) return;
      element.replaceChildren(...risks.map((it) => warning(line(it, 1000))), label);
      box.focus();
      throw new Failure(409, "The record was not produced. See the warning.");
    },
  };
}
