// The brokers of the cluster.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { live } from "./poll.js";
import { absent, line, number } from "./text.js";
import { badge, facts, heading, table } from "./widgets.js";

/** @param {Scope} scope */
export function brokersView({ node, signal }) {
  const { element } = live(signal, async (signal) => {
    const { controller, brokers } = await ask("brokers", {}, signal);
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
    ];
  });
  return [heading("Brokers"), element];
}
