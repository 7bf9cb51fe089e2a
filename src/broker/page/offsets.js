// Resets a group's offsets after a preview, and deletes a group.

import { ask, write } from "./api.js";
import { actions, destroying, even, later, note, question, warning } from "./changes.js";
import { h } from "./dom.js";
import { announce, field, form, input, numberInput, numberOf, select } from "./forms.js";
import { address } from "./route.js";
import { absent, counted, digits, line, localTime, number } from "./text.js";
import { drawer, facts, table } from "./widgets.js";

const TARGETS = [["earliest", "Earliest"], ["latest", "Latest"], ["time", "A time"], ["offset", "An offset"],
  ["shift", "Shift by"]];
const HOUR_MS = 3_600_000;

/** @param {AbortSignal} signal @param {string} name @param {() => unknown} changed */
export function groupActions(signal, name, changed) {
  const load = () => ask("group", { group: name }, signal);
  return actions(signal, { group: name }, [
    ["reset_offsets", "Reset offsets", () => openReset(name, load, changed)],
    ["delete_group", "Delete", () => askToDelete(name, load), "danger"],
  ]);
}

/** @param {string} name @param {() => Promise<Group>} load @param {() => unknown} changed */
function openReset(name, load, changed) {
  const dialog = drawer(["Reset the offsets of ", line(name)], later(async () => {
    const group = await load();
    const topic = input({ list: "group-topics", placeholder: "all that it has offsets for" });
    const partition = numberInput({ placeholder: "all" });
    const to = select(TARGETS);
    const values = {
      time: input({ type: "datetime-local", step: "any", value: localTime(Date.now() - HOUR_MS).slice(0, 16) }),
      offset: numberInput({ value: 0 }),
      shift: input({ type: "number", value: -1 }),
    };
    const fields = { time: field("Time", values.time), offset: field("Offset", values.offset),
      shift: field("Records (negative goes back)", values.shift) };
    const preview = h("div", {});
    let edits = 0;
    // A preview that no longer fits the form must not be applied.
    const arrange = () => {
      edits++;
      preview.replaceChildren();
      for (const [kind, it] of Object.entries(values)) it.required = !(it.disabled = kind !== to.value);
      for (const [kind, it] of Object.entries(fields)) it.hidden = kind !== to.value;
    };
    const done = (/** @type {number} */ count) => {
      dialog.close();
      changed();
      announce(`The offsets of ${counted(count, "partition")} are reset.`);
    };
    const submit = async () => {
      arrange();
      const asked = edits;
      const at = { time: new Date(values.time.value).getTime(), offset: numberOf(values.offset),
        shift: numberOf(values.shift) }[to.value];
      const answer = await write("preview_offsets",
        { group: name, topic: topic.value.trim() || undefined, partition: numberOf(partition), to: to.value, at });
      if (asked === edits) preview.replaceChildren(previewOf(name, answer, done));
      return null;
    };
    const choice = form("Preview", submit, field("Topic", topic), field("Partition", partition), field("To", to),
      Object.values(fields),
      h("datalist", { id: "group-topics" },
        [...new Set(group.offsets.map((it) => it.topic))].map((value) => h("option", { value }))));
    choice.oninput = arrange;
    arrange();
    return [even(choice), preview];
  }));
}

/** @param {string} group @param {Changes["preview_offsets"]} preview @param {(count: number) => void} done */
function previewOf(group, { state, offsets }, done) {
  /** @type {Map<string, { topic: string, id: string, offsets: number[][] }>} */
  const topics = new Map();
  let [count, again, skipped] = [0, 0, 0];
  for (const { topic, id, partition, current, offset, start } of offsets) {
    if (offset === null) continue;
    if (!topics.has(id)) topics.set(id, { topic, id, offsets: [] });
    topics.get(id)?.offsets.push([partition, offset]);
    count++;
    const moved = current === null ? 0 : offset - Math.max(current, start);
    again += Math.max(0, -moved);
    skipped += Math.max(0, moved);
  }
  const apply = async () => {
    await write("reset_offsets", { group, topics: [...topics.values()] });
    done(count);
    return null;
  };
  return h("section", { class: "preview" }, h("h3", {}, "Preview"),
    facts(["Partitions", number(count)], ["Records to read again", number(again)],
      ["Records skipped", number(skipped)]),
    h("div", { class: "scrolls" }, table("New offsets", offsets, (it) => `${it.partition} ${it.topic}`, [
      { title: "Topic", kind: "wide", cell: (it) => line(it.topic) },
      { title: "Partition", kind: "number", cell: (it) => it.partition },
      { title: "Now", kind: "number", cell: (it) => number(it.current) },
      { title: "New", kind: "number", cell: ({ offset }) =>
        (offset === null ? absent("stays") : h("strong", {}, digits(offset))) },
      { title: "Lag after", kind: "number", cell: (it) => number(it.offset === null ? null : it.end - it.offset) },
    ])),
    count > 0 && destroying("Reset to these offsets", apply,
      !/^empty$/i.test(state) && warning("The group has members. Kafka refuses a reset until they have stopped.")));
}

/** @param {string} name @param {() => Promise<Group>} load */
function askToDelete(name, load) {
  question(["Delete the group ", line(name), "?"], async () => {
    const { members, offsets } = await load();
    const submit = async () => {
      await write("delete_group", { group: name });
      announce(["The group ", line(name), " is deleted."], address("groups"));
      return null;
    };
    const committed = offsets.filter((it) => (it.committed ?? -1) >= 0);
    return destroying("Delete the group", submit,
      note(`Its offsets in ${counted(committed.length, "partition")} are deleted for good. A consumer that joins `,
        "later starts where its auto.offset.reset says."),
      members.length > 0 && warning(`It has ${counted(members.length, "member")}. `,
        "Kafka refuses to delete it until they have stopped."));
  });
}
