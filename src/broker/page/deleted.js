// The deleted topics that the cluster still keeps, and the form that brings one back.

import { ask, Failure, write } from "./api.js";
import { note, question, wide } from "./changes.js";
import { h } from "./dom.js";
import { announce, field, form, input, toggle } from "./forms.js";
import { listView } from "./list.js";
import { address } from "./route.js";
import { absent, bytes, counted, line, number, ranges, time } from "./text.js";
import { badge, button, facts, notice, table } from "./widgets.js";

/** @type {Column<DeletedTopic>[]} */
const COLUMNS = [
  { title: "Topic", field: "name", kind: "wide", cell: (it) =>
    [line(it.name), it.without_log > 0 && badge(`${counted(it.without_log, "partition")} missing`, "bad")] },
  { title: "Partitions", field: "partitions", kind: "number", cell: (it) => number(it.partitions) },
  { title: "Size", field: "size", kind: "number", cell: (it) => bytes(it.size) },
  { title: "Deleted by", field: "deleted_by", cell: (it) => (it.deleted_by ? line(it.deleted_by) : absent()) },
  { title: "Deleted", field: "deleted_ms", kind: "tight", cell: (it) => time(it.deleted_ms) },
  { title: "Expires", field: "expires_ms", kind: "tight", cell: (it) => time(it.expires_ms) },
];
/** @type {Column<DeletedTopic>} */
const UNDELETE = { title: "", kind: "number", cell: (it) => button("Undelete", () => askToUndelete(it)) };

/** @param {Scope} scope */
export function deletedView(scope) {
  return listView(scope, "Deleted topics", {
    none: "No deleted topic is kept. A development node keeps none unless deleted.topic.retention.ms is set.",
    async load(page, signal) {
      const { total, topics, low_on_space } = await ask("deleted", page, signal);
      const columns = scope.node.writes ? [...COLUMNS, UNDELETE] : COLUMNS;
      return [total, table("Deleted topics", topics, (it) => it.id, columns),
        low_on_space.map((id) => notice(`Broker ${id} has too little free disk space to keep deleted topics. `,
          "Free some, or lower deleted.topic.free.disk.percent."))];
    },
  });
}

/** @param {DeletedTopic} topic */
function askToUndelete(topic) {
  question(["Undelete ", line(topic.name), "?"], async () => {
    const name = input({ required: true, autofocus: true, maxlength: 249, value: topic.name });
    const retention = input({ placeholder: "as before" });
    // Records can be given up only after the form has said which ones are missing.
    const partial = toggle("Give up what is missing. This cannot be undone.", false, () => {});
    const offer = wide(h("div", {}));
    const submit = async () => {
      const [as, ms] = [name, retention].map((it) => it.value.trim());
      const { is_restored, missing, is_expired, expiring } = await write("undelete_topic", { topic: topic.name,
        id: topic.id, name: as, config: ms ? { "retention.ms": ms } : {}, partial: partial.box.checked });
      if (!is_restored) {
        if (!is_expired) offer.replaceChildren(partial.element);
        throw new Failure(409, `Nothing was restored: ${missing.join("; ")}. ${is_expired
          ? "Set retention.ms to -1 to keep the records."
          : "Start any stopped brokers, let open transactions end, and try again."}`);
      }
      announce(["The topic ", line(as), missing.length ? " is restored in part." : " is restored.",
        expiring.length > 0 && ` Retention will soon delete the oldest records of partition ${ranges(expiring)}.`],
      address("topics", as));
      return null;
    };
    return [
      facts(["Size", bytes(topic.size)], ["Deleted", time(topic.deleted_ms)], ["Topic id", h("code", {}, topic.id)]),
      form("Undelete the topic", submit,
        note("It returns with its records, its configuration and the offsets of its groups, and gets a new id."),
        wide(field("Name", name)), wide(field("retention.ms", retention)), offer)];
  });
}
