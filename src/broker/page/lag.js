// How a lag is written. A sum that lacks partitions is never shown as if it were the whole.

import { diagnosesColumn } from "./diagnoses.js";
import { h } from "./dom.js";
import { coordinatorNotice } from "./missing.js";
import { absent, digits, duration, number } from "./text.js";
import { badge, link, state, table } from "./widgets.js";

/** @param {{ lag: number | null, partial: boolean }} sum */
export function lagSum({ lag, partial }) {
  if (!partial) return number(lag);
  return h("span", { class: "partial", title: "Some partitions have no committed offset, or cannot be read now." },
    badge(lag === null ? "unknown" : "partial", "busy"), lag !== null && ` ≥ ${digits(lag)}`);
}

/** How long the oldest unread record has waited. @param {{ age_ms: number | null }} lag */
export const unreadAge = ({ age_ms }) => (age_ms === null ? absent() : age_ms === 0 ? "none" : duration(age_ms));

/** @param {Missing} missing @param {string} ofUnread */
export const groupsNotice = (missing, ofUnread) => coordinatorNotice(missing, "group", "__consumer_offsets", ofUnread);

/** @param {string} label @param {GroupRow[]} groups @param {Slice} [slice] without it, the node has sorted them */
export function groupsTable(label, groups, slice) {
  /** @type {(Column<GroupRow> & { field: "name" | "type" | "state" | "members" | "lag" | "age_ms" })[]} */
  const columns = [
    { title: "Group", field: "name", kind: "wide", cell: (it) => link("groups", it.name) },
    { title: "Type", field: "type", kind: "tight", cell: (it) => it.type },
    { title: "State", field: "state", kind: "tight", cell: (it) => state(it.state) },
    { title: "Members", field: "members", kind: "number", cell: (it) => number(it.members) },
    { title: "Lag", field: "lag", kind: "number", cell: lagSum },
    { title: "Oldest unread", field: "age_ms", kind: "number", cell: unreadAge },
  ];
  const sortedHere = columns.map(({ field, ...column }) =>
    ({ ...column, by: (/** @type {GroupRow} */ it) => it[field] }));
  const [first, ...others] = slice ? sortedHere : columns;
  return table(label, groups, (it) => it.name, [first, ...diagnosesColumn("groups", groups), ...others], slice);
}
