// The list of groups, and one group with its lag, members and offsets.

import { ask, control } from "./api.js";
import { act } from "./forms.js";
import { listView, paged } from "./list.js";
import { groupActions } from "./offsets.js";
import { lagPlot } from "./plot.js";
import { live } from "./poll.js";
import { line, number, sum } from "./text.js";
import { assigned, button, empty, facts, heading, link, section, state, table, trail } from "./widgets.js";

/** @param {Scope} scope */
export function groupsView(scope) {
  return listView(scope, "Groups", {
    none: "There are no groups to show yet. One appears when a consumer joins it or commits an offset.",
    async load(page, signal) {
      const { total, groups } = await ask("groups", page, signal);
      return [total, table("Groups", groups, (it) => it.name, [
        { title: "Group", kind: "wide", cell: (it) => link("groups", it.name) },
        { title: "Type", kind: "tight", cell: (it) => it.type },
        { title: "State", kind: "tight", cell: (it) => state(it.state) },
        { title: "Lag", kind: "number", cell: (it) => number(it.lag) },
      ])];
    },
  });
}

/** @param {Scope} scope @param {string} name */
export function groupView({ node, query, signal }, name) {
  const { element, refresh } = live(signal, async (signal) => {
    const group = await ask("group", { group: name }, signal);
    rebalanceButton.hidden = group.type === "share" || group.type === "streams";
    const committed = group.type === "share" ? "Start offset" : "Committed";
    return [
      facts(
        ["Lag", number(group.offsets.length ? sum(group.offsets.map((it) => it.lag)) : null)],
        ["Members", number(group.members.length)],
        ["Type", group.type],
        ["State", state(group.state)]),
      section("Lag over time", lagPlot(group.history)),
      section("Offsets", group.offsets.length
        ? paged(query, "offsets", group.offsets, refresh, (rows) => offsets(rows, committed))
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

/** @param {Group["offsets"]} rows @param {string} committed the title of that column */
function offsets(rows, committed) {
  return table("Offsets", rows, (it) => `${it.partition} ${it.topic}`, [
    // The link leads to the record that the group reads next.
    { title: "Topic", kind: "wide", cell: (it) =>
      link("topics", it.topic, { partition: `${it.partition}`, from: "offset", at: `${it.committed}` }) },
    { title: "Partition", kind: "number", cell: (it) => it.partition },
    { title: committed, kind: "number", cell: (it) => number(it.committed < 0 ? null : it.committed) },
    { title: "End offset", kind: "number", cell: (it) => number(it.end) },
    { title: "Lag", kind: "number", cell: (it) => number(it.lag) },
  ]);
}

/** @param {Group["members"]} rows */
function members(rows) {
  return table("Members", rows, (it) => it.id, [
    { title: "Client id", cell: (it) => line(it.client_id) },
    { title: "Member id", cell: (it) => line(it.id) },
    { title: "Host", kind: "tight", cell: (it) => line(it.host) },
    { title: "Assignment", cell: (it) => assigned(it.assignment) },
  ]);
}
