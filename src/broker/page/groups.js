// The list of groups, and one group with its lag, members and offsets.

import { ask, control } from "./api.js";
import { h } from "./dom.js";
import { act } from "./forms.js";
import { groupsTable, lagSum } from "./lag.js";
import { listView, paged } from "./list.js";
import { groupActions } from "./offsets.js";
import { lagPlot } from "./plot.js";
import { live } from "./poll.js";
import { absent, counted, digits, line, number } from "./text.js";
import { assigned, button, empty, facts, heading, link, section, state, table, trail } from "./widgets.js";

/** @param {Scope} scope */
export function groupsView(scope) {
  return listView(scope, "Groups", {
    none: "There are no groups to show yet. One appears when a consumer joins it or commits an offset.",
    async load(page, signal) {
      const { total, groups } = await ask("groups", page, signal);
      return [total, groupsTable("Groups", groups)];
    },
  });
}

/** @param {Scope} scope @param {string} name */
export function groupView({ node, query, signal }, name) {
  const { element, refresh } = live(signal, async (signal) => {
    const group = await ask("group", { group: name }, signal);
    rebalanceButton.hidden = group.type === "share" || group.type === "streams";
    return [
      facts(
        ["Lag", lagSum(group)],
        ["Members", number(group.members.length)],
        ["Type", group.type],
        ["State", state(group.state)]),
      group.partial && h("p", { class: "notice" }, missing(group.offsets)),
      section("Lag over time", lagPlot(group.history)),
      section("Offsets", group.offsets.length
        ? paged(query, "offsets", group.offsets, refresh, (_, slice) => offsets(group, slice))
        : empty("The group has committed no offset.")),
      section("Members", group.members.length
        ? paged(query, "members", group.members, refresh, members) : empty("The group has no members now.")),
    ];
  });
  const rebalance = async () => {
    await control("POST", "rebalance", { group: name });
    refresh();
    return "The rebalance has begun.";
  };
  const rebalanceButton = button("Force a rebalance", () => act(rebalance));
  rebalanceButton.hidden = true;
  return [heading(trail("groups", "Groups", name), node.controls && rebalanceButton,
    groupActions(signal, name, refresh)), element];
}

/** Says which partitions the sum lacks. @param {Group["offsets"]} rows */
function missing(rows) {
  const unknown = rows.filter((it) => it.lag === null);
  const held = unknown.flatMap(({ start, end }) => (start === null || end === null ? [] : [end - start]));
  const all = counted(rows.length, "partition");
  const records = counted(held.reduce((sum, it) => sum + it, 0), "record");
  return [
    held.length > 0 && `The lag leaves out ${digits(held.length)} of ${all}, with ${records}, `
      + "where the group has committed no offset. ",
    unknown.length > held.length && `${digits(unknown.length - held.length)} of ${all} cannot be read now.`,
  ];
}

/** @param {Group} group @param {Slice} slice */
function offsets({ type, offsets, members }, slice) {
  return table("Offsets", offsets, (it) => `${it.partition} ${it.topic}`, [
    // The link leads to the record that the group reads next.
    { title: "Topic", cell: (it) =>
      link("topics", it.topic, { partition: `${it.partition}`, from: "offset", at: `${it.committed ?? 0}` }) },
    { title: "Read by", cell: (it) => (it.member === null ? absent() : line(members[it.member].client_id, 80)) },
    { title: "Partition", kind: "number", cell: (it) => it.partition },
    { title: type === "share" ? "Start offset" : "Committed", kind: "number", cell: (it) => number(it.committed) },
    { title: "End offset", kind: "number", cell: (it) => number(it.end) },
    { title: "Lag", kind: "number", by: (it) => it.lag, cell: ({ lag, start, end }) =>
      (lag === null && start !== null && end !== null ? absent(`up to ${digits(end - start)}`) : number(lag)) },
  ], slice);
}

/** @param {Group["members"]} rows @param {Slice} slice */
function members(rows, slice) {
  return table("Members", rows, (it) => it.id, [
    { title: "Client id", cell: (it) => line(it.client_id) },
    { title: "Member id", cell: (it) => line(it.id) },
    { title: "Host", kind: "tight", cell: (it) => line(it.host) },
    { title: "Assignment", cell: (it) => assigned(it.assignment) },
  ], slice);
}
