// The list of topics, and one topic with its records, partitions, consumers, activity and configuration.

import { activityOf } from "./activity.js";
import { ask } from "./api.js";
import { CONDITION_IDS, conditionBadge, conditionBadges, CONDITIONS, OFFLINE_REPLICA_ADVICE } from "./conditions.js";
import { configuration } from "./configuration.js";
import { diagnosesColumn, diagnosesOf } from "./diagnoses.js";
import { h } from "./dom.js";
import { groupsNotice, groupsTable } from "./lag.js";
import { listView, paged } from "./list.js";
import { createButton, topicActions } from "./manage.js";
import { brokerNames, isIncomplete } from "./missing.js";
import { live } from "./poll.js";
import { recordsView } from "./records.js";
import { address } from "./route.js";
import { absent, bytes, counted, duration, number, ranges, size, sum } from "./text.js";
import { welcome } from "./welcome.js";
import { badge, empty, facts, heading, link, notice, problem, table, trail } from "./widgets.js";

const TABS = [["partitions", "Partitions"], ["consumers", "Consumers"], ["activity", "Activity"],
  ["configuration", "Configuration"]];

/** @param {Scope} scope */
export function topicsView(scope) {
  const condition = CONDITION_IDS.find((id) => id === scope.query.get("condition"));
  return listView(scope, "Topics", {
    none: condition ? `No partition is ${CONDITIONS[condition].label} now.` : (signal) => welcome(scope, signal),
    action: [h("a", { href: address("deleted") }, "Deleted topics"), createButton(scope)],
    flag: condition ? undefined : ["internal", "Internal topics"],
    lead: condition && notice(`Only topics with a partition that is ${CONDITIONS[condition].label} are listed. `,
      `${CONDITIONS[condition].meaning} `, h("a", { href: address("topics") }, "Show all topics")),
    async load(page, signal) {
      const filter = { internal: scope.query.has("internal"), condition };
      const { total, topics, unread } = await ask("topics", { ...page, ...filter }, signal);
      const gaps = unread > 0 && notice(`The record count or size of ${counted(unread, "topic")} is missing, `
        + "because a partition is offline or its leader did not respond.");
      return [total, [gaps, table("Topics", topics, (it) => it.name, [
        { title: "Topic", field: "name", kind: "wide", cell: (it) => [
          link("topics", it.name),
          it.internal && badge("internal"),
          conditionBadges(it.conditions),
          it.offline_replicas > 0 && badge(`${counted(it.offline_replicas, "replica")} offline`, "bad"),
        ] },
        ...diagnosesColumn("topics", topics),
        { title: "Partitions", field: "partitions", kind: "number", cell: (it) => number(it.partitions) },
        { title: "Replicas", field: "replication_factor", kind: "number", cell: (it) => number(it.replication_factor) },
        { title: "Records", field: "records", kind: "number", cell: (it) => number(it.records) },
        { title: "Size", field: "size", kind: "number", cell: (it) => bytes(it.size) },
      ])]];
    },
  });
}

/** @param {Scope} scope @param {string} name */
export function topicView(scope, name) {
  const { query } = scope;
  const tab = TABS.find(([id]) => id === query.get("tab"))?.[0];
  const records = tab ? null : recordsView(scope, name);
  const { element, refresh } = live(scope.signal, async (signal) => {
    const topic = await ask("topic", { topic: name }, signal).catch((error) => {
      if (error.status === 403 || error.status === 404) records?.topicIs(null);
      throw error;
    });
    records?.topicIs(topic);
    const consumers = tab === "consumers" && await ask("consumers", { topic: name }, signal);
    return [
      h("div", {}, troubles(topic.partitions)),
      facts(
        ["Records", number(sum(topic.partitions.map(recordCount)))],
        ["Size", bytes(sum(topic.partitions.map((it) => it.size)))],
        ["Retention", retention(topic)],
        ["Partitions", number(topic.partitions.length)],
        ["Replicas", number(topic.partitions[0]?.replicas.length ?? null)],
        ["Topic id", h("code", {}, topic.id)]),
      h("nav", { class: "tabs", "aria-label": "Topic" },
        [[undefined, "Records"], ...TABS].map(([id, title]) =>
          h("a", { href: address("topics", name, id ? { tab: id } : {}), "aria-current": id === tab && "page" },
            title))),
      tab === "partitions"
        && paged(query, "skip", topic.partitions, refresh, (rows, slice) => partitions(name, rows, slice)),
      consumers && [
        groupsNotice(consumers.missing, "they may be missing here"),
        consumers.groups.length
          ? paged(query, "skip", consumers.groups, refresh, (rows, slice) => groupsTable("Consumers", rows, slice))
          : !isIncomplete(consumers.missing) && !consumers.missing.unread
            && empty("No group reads this topic or has committed an offset in it."),
      ],
      tab === "configuration" && (topic.configs.length ? configuration(topic.configs)
        : empty("The settings need the permission DESCRIBE_CONFIGS on this topic.")),
    ];
  });
  return [heading(trail("topics", "Topics", name), topicActions(scope, name, refresh)),
    diagnosesOf(scope.signal, "topics", name), element, records?.element,
    tab === "activity" && activityOf(scope.signal, name)];
}

/**
 * Names the partitions that are in a bad condition, that have an offline replica, or whose figures are missing.
 * @param {Partition[]} all
 */
function troubles(all) {
  const named = (/** @type {Partition[]} */ some) =>
    `${some.length === 1 ? "Partition" : "Partitions"} ${ranges(some.map((it) => it.partition))}`;
  const silent = all.filter((it) => it.unread && it.condition !== "offline"
    && !it.offline_replicas.includes(it.leader));
  const brokers = [...new Set(all.flatMap((it) => it.offline_replicas))].sort((a, b) => a - b);
  return [
    CONDITION_IDS.map((id) => {
      const some = all.filter((it) => it.condition === id);
      const text = `${named(some)} ${some.length === 1 ? "is" : "are"} ${CONDITIONS[id].label}. `;
      return some.length > 0 && (id === "under_replicated" ? notice : problem)(text + CONDITIONS[id].meaning);
    }),
    brokers.map((id) => problem(`${named(all.filter((it) => it.offline_replicas.includes(id)))}: the replica on `
      + `broker ${id} is offline, although the broker is running. ${OFFLINE_REPLICA_ADVICE}`)),
    silent.length > 0 && notice(`${named(silent)}: offsets or sizes are missing, because the leader did not respond.`),
  ];
}

/** @param {Partition} partition */
const recordCount = ({ start, end }) => (start === null || end === null ? null : end - start);

/** What deletes the topic's records, by the settings that are in effect. @param {Topic} topic */
function retention({ configs }) {
  const setting = (/** @type {string} */ name) => configs.find((it) => it.name === name)?.value;
  const policies = setting("cleanup.policy")?.split(",").map((it) => it.trim());
  if (!policies) return absent();
  const [ms, most] = [Number(setting("retention.ms")), Number(setting("retention.bytes"))];
  const limits = [isLimit(ms) && duration(ms), isLimit(most) && `${size(most)} a partition`].filter(Boolean);
  const rules = [policies.includes("compact") && "compacted", policies.includes("delete") && limits.join(" or ")];
  return rules.filter(Boolean).join(", ") || "forever";
}

/** Kafka writes "no limit" as −1 or as the largest long. @param {number} value */
const isLimit = (value) => value >= 0 && value <= Number.MAX_SAFE_INTEGER;

/** @param {string} topic @param {Partition[]} rows @param {Slice} slice */
function partitions(topic, rows, slice) {
  return table("Partitions", rows, (it) => it.partition, [
    { title: "Partition", cell: (it) =>
      h("a", { href: address("topics", topic, { partition: `${it.partition}` }) }, `Partition ${it.partition}`) },
    { title: "Leader", cell: (it) => (it.leader < 0 ? conditionBadge("offline") : it.leader) },
    { title: "Replicas", cell: (it) => [it.replicas.join(", "),
      it.offline_replicas.length > 0 && [" ", badge(`offline on ${brokerNames(it.offline_replicas)}`, "bad")]] },
    { title: "In sync", cell: (it) =>
      [it.isr.join(", ") || absent(), it.condition && it.condition !== "offline" && conditionBadge(it.condition)] },
    { title: "Start offset", kind: "number", cell: (it) => number(it.start) },
    { title: "End offset", kind: "number", cell: (it) => number(it.end) },
    { title: "Records", kind: "number", cell: (it) => number(recordCount(it)) },
    { title: "Size", kind: "number", by: (it) => it.size, cell: (it) => bytes(it.size) },
  ], slice);
}
