// The list of groups, and one group with its lag, members, offsets and rebalances.

import { ask, control } from "./api.js";
import { blockerNotices } from "./blockers.js";
import { diagnosesOf } from "./diagnoses.js";
import { changeButton } from "./forms.js";
import { groupsNotice, groupsTable, lagSum, unreadAge } from "./lag.js";
import { listView, paged } from "./list.js";
import { isIncomplete } from "./missing.js";
import { groupActions } from "./offsets.js";
import { lagPlot } from "./plot.js";
import { live } from "./poll.js";
import { rebalancesSection } from "./rebalances.js";
import { absent, counted, digits, line, number } from "./text.js";
import { assigned, empty, facts, heading, link, notice, section, state, table, trail } from "./widgets.js";

/** @param {Scope} scope */
export function groupsView(scope) {
  return listView(scope, "Groups", {
    none: "There are no groups to show yet. One appears when a consumer joins it or commits an offset.",
    async load(page, signal) {
      const { total, groups, missing } = await ask("groups", page, signal);
      return [total, groupsTable("Groups", groups), groupsNotice(missing, "their members and lag are missing"),
        isIncomplete(missing)];
    },
  });
}

/** @param {Scope} scope @param {string} name */
export function groupView({ node, query, signal }, name) {
  const rebalances = rebalancesSection(signal, name);
  const { element, refresh } = live(signal, async (signal) => {
    const group = await ask("group", { group: name }, signal).catch((error) => {
      if (error.status === 403 || error.status === 404) rebalances.show(false);
      throw error;
    });
    rebalanceButton.hidden = group.type === "share" || group.type === "streams";
    rebalances.show(!rebalanceButton.hidden);
    return [
      facts(
        ["Lag", lagSum(group)],
        ["Oldest unread", unreadAge(group)],
        ["Members", number(group.members.length)],
        ["Type", group.type],
        ["State", state(group.state)]),
      group.partial && notice(leftOut(group.offsets)),
      await blockerNotices(node, group.blockers, signal),
      section("Lag over time",
        group.history_truncated && notice("Topics of this group are missing from the plot, because the node has ",
          "reached its limit of sampled groups and topics."),
        (group.history.length > 1 || !group.history_truncated) && lagPlot(group.history)),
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
  const rebalanceButton = changeButton("Force a rebalance", rebalance);
  rebalanceButton.hidden = true;
  return [heading(trail("groups", "Groups", name), node.controls && rebalanceButton,
    groupActions(signal, name, refresh)), diagnosesOf(signal, "groups", name), element, rebalances.element];
}

/** Says which partitions the sum leaves out. @param {Group["offsets"]} rows */
function leftOut(rows) {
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
    { title: "Oldest unread", kind: "number", by: (it) => it.age_ms, cell: unreadAge },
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
