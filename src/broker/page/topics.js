// The list of topics, and one topic with its records, partitions, consumers and configuration.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { groupsTable } from "./lag.js";
import { listView, paged } from "./list.js";
import { createButton, topicActions } from "./manage.js";
import { live } from "./poll.js";
import { recordsView } from "./records.js";
import { address } from "./route.js";
import { absent, digits, duration, line, number, size, sum } from "./text.js";
import { welcome } from "./welcome.js";
import { badge, empty, facts, heading, link, problem, table, trail } from "./widgets.js";

const TABS = [["partitions", "Partitions"], ["consumers", "Consumers"], ["configuration", "Configuration"]];
const SOURCES = { topic: "this topic", broker: "the broker", default: "default" };

/** @param {Scope} scope */
export function topicsView(scope) {
  return listView(scope, "Topics", {
    none: (signal) => welcome(scope, signal),
    action: createButton(scope),
    flag: ["internal", "Internal topics"],
    async load(page, signal) {
      const { total, topics } = await ask("topics", { ...page, internal: scope.query.has("internal") }, signal);
      return [total, table("Topics", topics, (it) => it.name, [
        { title: "Topic", field: "name", kind: "wide", cell: (it) => [
          link("topics", it.name),
          it.internal && badge("internal"),
          it.under_replicated > 0 && badge(`${digits(it.under_replicated)} under-replicated`, "bad"),
        ] },
        { title: "Partitions", field: "partitions", kind: "number", cell: (it) => number(it.partitions) },
        { title: "Replicas", field: "replication_factor", kind: "number", cell: (it) => number(it.replication_factor) },
        { title: "Records", field: "records", kind: "number", cell: (it) => number(it.records) },
        { title: "Size", field: "size", kind: "number", cell: (it) => bytes(it.size) },
      ])];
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
        !consumers.complete && problem("A coordinator does not answer, so groups may be missing."),
        consumers.groups.length
          ? paged(query, "skip", consumers.groups, refresh, (rows, slice) => groupsTable("Consumers", rows, slice))
          : empty("No group reads this topic or has committed an offset in it."),
      ],
      tab === "configuration" && configuration(topic),
    ];
  });
  return [heading(trail("topics", "Topics", name), topicActions(scope, name, refresh)), element, records?.element];
}

/** @param {Partition} partition */
const recordCount = ({ start, end }) => (start === null || end === null ? null : end - start);

/** @param {number | null} count */
const bytes = (count) => (count === null ? absent() : size(count));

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
    { title: "Leader", cell: (it) => (it.leader < 0 ? badge("none", "bad") : it.leader) },
    { title: "Replicas", cell: (it) => it.replicas.join(", ") },
    { title: "In sync", cell: (it) =>
      [it.isr.join(", ") || absent(), it.isr.length < it.replicas.length && badge("under-replicated", "bad")] },
    { title: "Start offset", kind: "number", cell: (it) => number(it.start) },
    { title: "End offset", kind: "number", cell: (it) => number(it.end) },
    { title: "Records", kind: "number", cell: (it) => number(recordCount(it)) },
    { title: "Size", kind: "number", by: (it) => it.size, cell: (it) => bytes(it.size) },
  ], slice);
}

/** The topic's own settings come first. @param {Topic} topic */
function configuration({ configs }) {
  if (!configs.length) return empty("The settings need the permission DESCRIBE_CONFIGS on this topic.");
  const rank = (/** @type {Setting} */ it) => Object.keys(SOURCES).indexOf(it.source);
  const rows = [...configs].sort((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name));
  return table("Configuration", rows, (it) => it.name, [
    { title: "Key", cell: (it) => h("code", {}, line(it.name)) },
    { title: "Value", cell: (it) => h("code", {}, line(it.value, 5000)) },
    { title: "Meaning", by: (it) => meaning(it) || null, cell: (it) => meaning(it) && absent(meaning(it)) },
    { title: "Set by", kind: "tight", by: rank, cell: ({ source }) =>
      (source === "default" ? absent(SOURCES.default) : badge(SOURCES[source], source === "topic" ? "event" : "")) },
  ]);
}

/** A time or a size in larger units. @param {Setting} setting */
function meaning({ name, value }) {
  const [unit] = /\.(ms|bytes)$/.exec(name) ?? [];
  const amount = Number(value);
  if (!unit) return "";
  if (amount > Number.MAX_SAFE_INTEGER || (amount === -1 && name.includes("retention."))) return "no limit";
  if (amount === -2 && name.startsWith("local.retention.")) return `as retention${unit}`;
  if (!(amount >= 1000)) return "";
  return unit === ".ms" ? duration(amount) : size(amount);
}
