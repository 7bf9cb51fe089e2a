// The form that writes one record, with the test controls on.

import { control } from "./api.js";
import { h } from "./dom.js";
import { field, form, input, numberInput, numberOf, toggle } from "./forms.js";
import { digits, line } from "./text.js";
import { drawer } from "./widgets.js";

/** @param {string} topic @param {() => unknown} written */
export function openProducer(topic, written) {
  const key = input({ placeholder: "null" });
  const partition = numberInput({ placeholder: "any" });
  const value = h("textarea", { rows: 10, spellcheck: "false" });
  const headers = h("textarea", { rows: 3, spellcheck: "false", placeholder: "name=value, one on each line" });
  const tombstone = toggle("Null value (tombstone)", false, (checked) => (value.disabled = checked));
  const submit = async () => {
    const answer = await control("POST", "produce", {
      topic,
      partition: numberOf(partition),
      key: key.value || null,
      value: tombstone.box.checked ? null : value.value,
      headers: headers.value.split("\n").filter(Boolean).map(header),
    });
    written();
    return `Written to partition ${answer.partition} at offset ${digits(answer.offset)}.`;
  };
  drawer(["Produce to ", line(topic)],
    form("Produce", submit, field("Key", key), field("Partition", partition), field("Value", value), tombstone.element,
      field("Headers", headers)));
  key.focus();
}

/** A line without `=` is a header whose value is null. @param {string} text */
function header(text) {
  const at = text.indexOf("=");
  return at < 0 ? [text, null] : [text.slice(0, at), text.slice(at + 1)];
}
