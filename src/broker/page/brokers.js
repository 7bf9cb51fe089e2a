// The brokers of the cluster with their disks and offline replicas, the corrupt replicas of this one, and one broker
// with its settings.

import { ask } from "./api.js";
import { OFFLINE_REPLICA_ADVICE } from "./conditions.js";
import { configuration } from "./configuration.js";
import { disksOf, disksSection } from "./disks.js";
import { h, patch } from "./dom.js";
import { latestHealth } from "./health.js";
import { searchBox } from "./list.js";
import { brokerNames } from "./missing.js";
import { live, SLOW_MS } from "./poll.js";
import { address } from "./route.js";
import { absent, counted, digits, line, number, ranges } from "./text.js";
import { badge, empty, facts, footer, heading, link, notice, problem, section, table, trail } from "./widgets.js";

/** @param {Scope} scope */
export function brokersView({ node, signal }) {
  const damages = h("div", {});
  const { element } = live(signal, async (signal) => {
    const { controller, brokers, damage, offline_replicas } = await ask("brokers", {}, signal);
    const health = latestHealth();
    patch(damages, damage && section(`Corrupt replicas of broker ${node.node_id}`, damaged(damage),
      brokers.length > 1 && footer("Each broker’s web UI shows only its own corrupt replicas.")));
    const hasController = controller >= 0 && health?.has_controller !== false;
    return [
      h("div", {}, health && explanations(node, health)),
      facts(
        ["Active controller", !hasController ? badge("none", "bad") : `node ${controller}`],
        ["Ottla", node.version],
        ["Answers as Kafka", node.kafka_version],
        ["Cluster id", h("code", {}, line(node.cluster_id))]),
      table("Brokers", brokers, (it) => it.id, [
        { title: "Broker", cell: (it) => [h("a", { href: address("brokers", `${it.id}`) }, `Broker ${it.id}`),
          hasController && it.id === controller && badge("controller"), it.id === node.node_id && badge("this node")] },
        { title: "State", cell: (it) => (it.fenced ? badge("fenced", "bad")
          : health?.unreached.includes(it.id) ? badge("no response", "bad") : badge("active", "good")) },
        { title: "Listeners", cell: (it) =>
          it.endpoints.map((endpoint) => h("div", {}, h("code", {}, line(endpoint)))) },
        { title: "Rack", cell: (it) => (it.rack === null ? absent() : line(it.rack)) },
        { title: "Leaders", kind: "number", cell: (it) => number(it.leaders) },
        { title: "Replicas", kind: "number", cell: (it) => number(it.replicas) },
      ]),
      offline_replicas.total > 0 && offlineSection(offline_replicas),
    ];
  });
  return [heading("Brokers"), element, disksSection(signal), damages];
}

/** Explains the entries of the health line that link here. @param {NodeInfo} node @param {Health} health */
function explanations({ node_id }, { stale, has_controller, down, unreached, restricted, failed_coordinators }) {
  return [
    stale !== null && problem(`The metadata of node ${node_id} may be stale: ${stale}. `
      + "Brokers, leaders and ISRs are shown as the node last knew them."),
    !has_controller && problem("Without an active controller, no leader is elected and no broker is fenced. "
      + "Check that a majority of the controllers is running and reachable."),
    down.length > 0 && problem(`Down: ${brokerNames(down)}. A broker is fenced when it is stopped, starting, or cut `
      + "off from the controller. Start it, or unregister it if it is gone for good."),
    unreached.length > 0 && problem(`Node ${node_id} gets no response from ${brokerNames(unreached)}. `
      + "Check the process, and that the inter-broker listener is reachable."),
    failed_coordinators > 0 && problem(`Node ${node_id} cannot serve ${counted(failed_coordinators, "partition")} of `
      + "__consumer_offsets or __transaction_state, so their clients get NOT_COORDINATOR. Its log has the cause."),
    restricted.length > 0 && notice(`The inter-broker user of node ${node_id} may not describe the cluster at `
      + `${brokerNames(restricted)}, so groups, transactions and sizes may be missing. Add it to super.users.`),
  ];
}

/** @param {OfflineReplicas} offline */
function offlineSection({ total, rows }) {
  return section("Offline replicas",
    problem(`These brokers are running, but do not serve these replicas. ${OFFLINE_REPLICA_ADVICE}`),
    table("Offline replicas", rows, (it) => `${it.broker} ${it.topic}`, [
      { title: "Topic", kind: "wide", cell: (it) => link("topics", it.topic, { tab: "partitions" }) },
      { title: "Broker", cell: (it) => h("a", { href: address("brokers", `${it.broker}`) }, it.broker) },
      { title: "Partitions", cell: (it) => ranges(it.partitions) },
      { title: "Unavailable partitions", cell: (it) => ranges(it.unavailable) || absent() },
    ]),
    total > rows.length && footer(`The first ${digits(rows.length)} of ${digits(total)}`));
}

/** @param {Scope} scope @param {string} name */
export function brokerView(scope, name) {
  if (!/^\d{1,10}$/.test(name)) return null;
  const broker = Number(name);
  const settings = live(scope.signal, async (signal) => {
    const { configs } = await ask("settings", { broker }, signal);
    const search = scope.query.get("search") ?? "";
    const found = configs.filter((it) => `${it.name}=${it.value ?? ""}`.toLowerCase().includes(search.toLowerCase()));
    return found.length ? configuration(found) : empty("Nothing matches “", line(search), "”.");
  }, { pause: () => SLOW_MS });
  return [heading(trail("brokers", "Brokers", `Broker ${broker}`)), disksOf(scope.signal, broker),
    h("section", {},
      h("div", { class: "heading" }, h("h2", {}, "Settings"), searchBox(scope, "Search settings", settings.refresh)),
      settings.element)];
}

/** @param {Damage} damage */
function damaged({ total, replicas, repairs }) {
  const repaired = repairs > 0 && ` The broker has made ${counted(repairs, "repair")} since its start.`;
  if (!total) return empty("No replica of this broker is known to have lost offsets.", repaired);
  return [
    table("Corrupt replicas", replicas, (it) => `${it.topic}-${it.partition}`, [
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
