// The brokers of the cluster, and the damaged replicas of this one.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { live } from "./poll.js";
import { absent, counted, digits, line, number } from "./text.js";
import { badge, empty, facts, footer, heading, link, section, table } from "./widgets.js";

/** @param {Scope} scope */
export function brokersView({ node, signal }) {
  const { element } = live(signal, async (signal) => {
    const { controller, brokers, damage } = await ask("brokers", {}, signal);
    return [
      facts(
        ["Active controller", controller < 0 ? badge("none", "bad") : `node ${controller}`],
        ["Ottla", node.version],
        ["Answers as Kafka", node.kafka_version],
        ["Cluster id", h("code", {}, line(node.cluster_id))]),
      table("Brokers", brokers, (it) => it.id, [
        { title: "Broker", cell: (it) => [`Broker ${it.id}`, it.id === controller && badge("controller"),
          it.id === node.node_id && badge("this node")] },
        { title: "State", cell: (it) => (it.fenced ? badge("fenced", "bad") : badge("active", "good")) },
        { title: "Listeners", cell: (it) =>
          it.endpoints.map((endpoint) => h("div", {}, h("code", {}, line(endpoint)))) },
        { title: "Rack", cell: (it) => (it.rack === null ? absent() : line(it.rack)) },
        { title: "Leaders", kind: "number", cell: (it) => number(it.leaders) },
        { title: "Replicas", kind: "number", cell: (it) => number(it.replicas) },
      ]),
      damage && section(`Damaged replicas of broker ${node.node_id}`, damaged(damage),
        brokers.length > 1 && footer("Each broker’s page shows only its own damaged replicas.")),
    ];
  });
  return [heading("Brokers"), element];
}

/** @param {Damage} damage */
function damaged({ total, replicas, repairs }) {
  const repaired = repairs > 0 && ` The broker has made ${counted(repairs, "repair")} since its start.`;
  if (!total) return empty("No damage is known.", repaired);
  return [
    table("Damaged replicas", replicas, (it) => `${it.topic}-${it.partition}`, [
      { title: "Topic", cell: (it) => link("topics", it.topic, { tab: "partitions" }) },
      { title: "Partition", cell: (it) => it.partition },
      { title: "Lost offsets", cell: (it) => [
        it.ranges.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(", "),
        it.more_ranges > 0 && [" ", absent(`and ${counted(it.more_ranges, "more range")}`)],
      ] },
      { title: "Repair", cell: (it) =>
        (it.peer === null ? badge("waits for a copy", "bad") : badge(`from broker ${it.peer}`, "busy")) },
      { title: "Count", kind: "number", cell: (it) => number(it.lost) },
    ]),
    total > replicas.length && footer(`The first ${digits(replicas.length)} of ${digits(total)}`),
  ];
}
