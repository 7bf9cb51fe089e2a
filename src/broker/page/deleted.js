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
  { title: "Topic", field: "name", kind: "wide", cell: (it) => [line(it.name),
    it.gone > 0 && badge(`${counted(it.gone, "partition")} ${it.is_tiered ? "only in remote storage" : "gone"}`, "bad"),
    it.without_log > it.gone && badge(`${counted(it.without_log - it.gone, "partition")} missing`, "bad")] },
  { title: "Partitions", field: "partitions", kind: "number", cell: (it) => number(it.partitions) },
  { title: "Size", field: "size", kind: "number", cell: (it) => bytes(it.size) },
  { title: "Deleted by", field: "deleted_by", cell: (it) => (it.deleted_by ? line(it.deleted_by) : absent()) },
  { title: "Deleted", field: "deleted_ms", kind: "tight", cell: (it) => time(it.deleted_ms) },
  { title: "Expires", field: "expires_ms", kind: "tight", cell: (it) =>
    (it.expires_ms === null ? absent() : time(it.expires_ms)) },
];
/** @type {Column<DeletedTopic>} */
const UNDELETE = { title: "", kind: "number", cell: (it) =>
  it.may_undelete && button("Undelete", () => askToUndelete(it)) };
const LIMITS = ["retention.ms", "retention.bytes"];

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
    const limits = LIMITS.map((key) =>
      ({ key, box: input({ placeholder: `as before${key in topic.retention ? `: ${topic.retention[key]}` : ""}` }) }));
    // Each of these is offered only after the form has said why it is needed.
    const partial = toggle("Give up what is missing. This cannot be undone.", false, () => {});
    const replace = toggle("Delete the existing topic. It is kept as a deleted topic.", false, () => {});
    const [partialOffer, replaceOffer] = [wide(h("div", {})), wide(h("div", {}))];
    // The consent was for one topic.
    name.addEventListener("input", () => {
      replace.box.checked = false;
      replaceOffer.replaceChildren();
    });
    const submit = async () => {
      const as = name.value.trim();
      const config = Object.fromEntries(limits.map(({ key, box }) => [key, box.value.trim()]).filter(([, it]) => it));
      const response = await write("undelete_topic", { topic: topic.name, id: topic.id, name: as, config,
        partial: partial.box.checked, replace: replace.box.checked });
      if (response.result === "name_taken") {
        replaceOffer.replaceChildren(replace.element);
        throw new Failure(409, "A topic with this name already exists. Choose another name, or delete that topic.");
      }
      if (response.result === "incomplete") {
        const { missing, settings, may_give_up } = response;
        if (may_give_up) partialOffer.replaceChildren(partial.element);
        throw new Failure(409, [`Nothing was restored: ${missing.join("; ")}.`,
          settings.length > 0 && `Set ${settings.join(" and ")} to -1 to keep the records.`,
          response.awaits_brokers && "Start the stopped brokers, and try again.",
          response.awaits_directories && "Repair the offline log directories, and try again.",
          response.awaits_consumers && "Stop the consumers of that topic, and try again.",
          response.awaits_transactions && "Let the open transactions end, and try again."].filter(Boolean).join(" "));
      }
      const { missing, expiring, has_replaced, has_other_acls } = response;
      announce(["The topic ", line(as), missing.length ? " is restored in part." : " is restored.",
        expiring.length > 0 && ` Retention will soon delete the expired records of partition ${ranges(expiring)}.`,
        has_replaced && " The topic that had the name is now among the deleted topics.",
        has_other_acls && " The ACLs of the old name do not apply to it."],
      address("topics", as));
      return null;
    };
    return [
      facts(["Size", bytes(topic.size)], ["Deleted", time(topic.deleted_ms)], ["Topic id", h("code", {}, topic.id)]),
      form("Undelete the topic", submit, note(returning(topic)),
        wide(field("Name", name)), replaceOffer, ...limits.map(({ key, box }) => wide(field(key, box))), partialOffer)];
  });
}

/** Says what an undelete brings back. @param {DeletedTopic} topic */
function returning({ gone, partitions, is_tiered }) {
  const rest = "its configuration and the offsets of its groups, except share groups. It gets a new id.";
  if (gone === 0) return `It returns with its records, ${rest}`;
  const which = gone === partitions ? "Its records" : `The records of ${counted(gone, "partition")}`;
  return `${which} are gone${is_tiered ? ", except for those in remote storage" : ""}. It returns with ${rest}`;
}
