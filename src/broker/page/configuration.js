// The table of a topic's or a broker's settings.

import { h } from "./dom.js";
import { absent, duration, line, size } from "./text.js";
import { badge, table } from "./widgets.js";

/** In the order of their precedence. A topic's page names all of the broker's sources as one. */
const SOURCES = {
  topic: "this topic", broker: "the broker", dynamic: "this broker, dynamic", cluster: "all brokers, dynamic",
  static: "startup", default: "default",
};

/** The settings that somebody has set come first. @param {Setting[]} configs */
export function configuration(configs) {
  const rank = (/** @type {Setting} */ it) => Object.keys(SOURCES).indexOf(it.source);
  const rows = [...configs].sort((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name));
  return table("Configuration", rows, (it) => it.name, [
    { title: "Key", cell: (it) => h("code", {}, line(it.name)) },
    { title: "Value", cell: (it) => (it.sensitive ? absent("hidden") : h("code", {}, line(it.value, 5000))) },
    { title: "Meaning", kind: "tight", by: (it) => meaning(it) || null, cell: (it) =>
      meaning(it) && absent(meaning(it)) },
    { title: "Set by", kind: "tight", by: rank, cell: ({ source }) => (source === "default" ? absent(SOURCES.default)
      : badge(SOURCES[source], source === "broker" || source === "static" ? "" : "event")) },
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
