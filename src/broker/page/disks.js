// The log directories of brokers: their disk space and their largest topics.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { live, SLOW_MS } from "./poll.js";
import { address } from "./route.js";
import { absent, bytes, counted, digits, line, number } from "./text.js";
import { badge, facts, footer, link, notice, section, table } from "./widgets.js";

const NEARLY_FULL = 0.9;
/** How many topics the list of all directories names for each. */
const NAMED_MAX = 3;
const FAULTS = {
  full: "This directory is full, so its partitions reject writes. Free disk space, lower retention or delete topics.",
  offline: "This directory is offline, so its replicas serve nobody. The broker’s log has the cause. "
    + "Repair or mount the disk, or fix its permissions, and restart the broker.",
  hung: "The disk of this directory does not respond, so its replicas serve nobody.",
};

/** The directories of all brokers. @param {AbortSignal} signal */
export function disksSection(signal) {
  return section("Log directories", disks(signal, {}, (brokers) => {
    const rows = brokers.flatMap(({ id, directories }) => directories.map((it) => ({ id, ...it })));
    return rows.length > 0 && table("Log directories", rows, (it) => `${it.id} ${it.path}`, [
      { title: "Directory", cell: (it) => [h("code", {}, line(it.path)), faultBadge(it)] },
      { title: "Broker", kind: "tight", cell: (it) => h("a", { href: address("brokers", `${it.id}`) }, it.id) },
      { title: "Largest topics", cell: largestNames },
      { title: "Disk used", kind: "tight", by: used, cell: usage },
      { title: "Logs", kind: "number", by: (it) => it.size, cell: (it) => bytes(it.size) },
      { title: "Free", kind: "number", by: (it) => it.usable, cell: (it) => bytes(it.usable) },
    ]);
  }));
}

/** The directories of one broker, with their largest topics. @param {AbortSignal} signal @param {number} broker */
export function disksOf(signal, broker) {
  return disks(signal, { broker }, (brokers) => brokers.flatMap((it) => it.directories).map((it) =>
    h("section", {}, h("h2", {}, "Log directory ", h("code", {}, line(it.path)), " ", faultBadge(it)),
      it.fault && notice(FAULTS[it.fault]),
      facts(["Disk used", usage(it)], ["Disk size", bytes(it.total)], ["Free", bytes(it.usable)],
        ["Logs", bytes(it.size)]),
      it.largest.length > 0 && table("Largest topics", it.largest, (topic) => topic.name, [
        { title: "Topic", kind: "wide", cell: (topic) => link("topics", topic.name) },
        { title: "Replicas", kind: "number", cell: (topic) => number(topic.replicas) },
        { title: "Size", kind: "number", by: (topic) => topic.size, cell: (topic) => bytes(topic.size) },
      ]),
      it.topics > it.largest.length && footer(`The largest ${it.largest.length} of ${counted(it.topics, "topic")}`))));
}

/**
 * @param {AbortSignal} signal @param {{ broker?: number }} which
 * @param {(brokers: Answers["disks"]["brokers"]) => Child} draw
 */
function disks(signal, which, draw) {
  return live(signal, async (signal) => {
    const { brokers } = await ask("disks", which, signal);
    const failed = brokers.filter((it) => it.error !== null).map((it) => `broker ${it.id} (${it.error})`);
    return [failed.length > 0 && notice(`The disk figures of ${failed.join(", ")} are missing.`), draw(brokers)];
  }, { pause: () => SLOW_MS }).element;
}

/** The share of the volume that is in use, by any program. @param {Directory} directory */
const used = ({ total, usable }) => (total === null || usable === null ? null : 1 - usable / total);

/** @param {Directory} directory */
function usage(directory) {
  const share = used(directory);
  if (share === null) return absent();
  return [h("meter", { value: share, high: NEARLY_FULL, optimum: 0, "aria-hidden": "true" }),
    ` ${digits(Math.floor(share * 100))} %`];
}

/** @param {Directory} directory */
function faultBadge(directory) {
  if (directory.fault) return badge(directory.fault, "bad solid");
  return (used(directory) ?? 0) >= NEARLY_FULL && badge("nearly full", "busy");
}

/** @param {Directory} directory */
function largestNames({ largest, topics }) {
  if (!largest.length) return absent();
  return h("div", { class: "names" },
    largest.slice(0, NAMED_MAX).map((it) => h("span", {}, link("topics", it.name), " ", bytes(it.size))),
    topics > NAMED_MAX && absent(`and ${digits(topics - NAMED_MAX)} more`));
}
