// The list of topics, and one topic with its records, partitions and configuration.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { listView, paged } from "./list.js";
import { createButton, topicActions } from "./manage.js";
import { live } from "./poll.js";
import { recordsView } from "./records.js";
import { address } from "./route.js";
import { absent, digits, line, number, sum } from "./text.js";
import { welcome } from "./welcome.js";
import { badge, empty, facts, heading, link, table, trail } from "./widgets.js";

/** @param {Scope} scope */
export function topicsView(scope) {
  return listView(scope, "Topics", {
    none: (signal) => welcome(scope, signal),
    action: createButton(scope),
    flag: ["internal", "Internal topics"],
    async load(page, signal) {
      const { total, topics } = await ask("topics", { ...page, internal: scope.query.has("internal") }, signal);
      return [total, table("Topics", topics, (it) => it.name, [
        { title: "Topic", kind: "wide", cell: (it) => [
          link("topics", it.name),
          it.internal && badge("internal"),
          it.under_replicated > 0 && badge(`${digits(it.under_replicated)} under-replicated`, "bad"),
        ] },
        { title: "Partitions", kind: "number", cell: (it) => number(it.partitions) },
        { title: "Replicas", kind: "number", cell: (it) => number(it.replication_factor) },
        { title: "Records", kind: "number", cell: (it) => number(it.records) },
      ])];
    },
  });
}

/** @param {Scope} scope @param {string} name */
export function topicView(scope, name) {
  const { query } = scope;
  const tab = ["partitions", "configuration"].find((tab) => tab === query.get("tab"));
  const records = tab ? null : recordsView(scope, name);
  const { element, refresh } = live(scope.signal, async (signal) => {
    const topic = await ask("topic", { topic: name }, signal).catch((error) => {
      if (error.status === 403 || error.status === 404) records?.topicIs(null);
      throw error;
    });
    records?.topicIs(topic);
    return [
      facts(
        ["Records", number(sum(topic.partitions.map(recordCount)))],
        ["Partitions", number(topic.partitions.length)],
        ["Replicas", number(topic.partitions[0]?.replicas.length ?? null)],
        ["Topic id", h("code", {}, topic.id)]),
      h("nav", { class: "tabs", "aria-label": "Topic" },
        [[undefined, "Records"], ["partitions", "Partitions"], ["configuration", "Configuration"]].map(([id, title]) =>
          h("a", { href: address("topics", name, id ? { tab: id } : {}), "aria-current": id === tab && "page" },
            title))),
      tab === "partitions" && paged(query, "skip", topic.partitions, refresh, (rows) => partitions(name, rows)),
      tab === "configuration" && configuration(topic, scope.node),
    ];
  });
  return [heading(trail("topics", "Topics", name), topicActions(scope, name, refresh)), element, records?.element];
}

/** @param {Partition} partition */
const recordCount = ({ start, end }) => (start === null || end === null ? null : end - start);

/** @param {string} topic @param {Partition[]} rows */
function partitions(topic, rows) {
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
  ]);
}

/** @param {Topic} topic @param {NodeInfo} node */
function configuration({ configs }, { user }) {
  const hint = user === null ? "" : ", or you lack the permission DESCRIBE_CONFIGS on it";
  if (!configs.length) return empty(`This topic has the broker’s defaults${hint}.`);
  return table("Configuration", configs, (it) => it.name, [
    { title: "Key", cell: (it) => h("code", {}, line(it.name)) },
    { title: "Value", cell: (it) => h("code", {}, line(it.value, 5000)) },
  ]);
}
