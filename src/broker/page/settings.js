// The editor of a topic's configuration: a row for each key that is set.

import { Failure } from "./api.js";
import { h, patch } from "./dom.js";
import { input } from "./forms.js";
import { duration, size } from "./text.js";
import { button } from "./widgets.js";

/** Offered with one click, because most topics that set anything set these. */
const COMMON = ["retention.ms", "retention.bytes", "cleanup.policy", "min.insync.replicas", "max.message.bytes"];
/** @type {Record<string, string[][]>} */
const SUGGESTED = {
  "retention.ms": [["3600000", "1 hour"], ["86400000", "1 day"], ["604800000", "7 days"], ["2592000000", "30 days"],
    ["-1", "for ever"]],
  "retention.bytes": [["1073741824", "1 GiB"], ["10737418240", "10 GiB"], ["-1", "no limit"]],
  "cleanup.policy": [["delete"], ["compact"], ["compact,delete"]],
  "compression.type": [["producer"], ["uncompressed"], ["gzip"], ["lz4"], ["snappy"], ["zstd"]],
  "message.timestamp.type": [["CreateTime"], ["LogAppendTime"]],
};

/** @param {Changes["settings"]} settings */
export function settingsEditor({ keys, set }) {
  /** @type {Set<{ key: HTMLInputElement, value: HTMLInputElement }>} */
  const rows = new Set();
  const list = h("div", {});
  const offers = h("div", { class: "offers" });
  let count = 0;

  /** @param {string} name @param {string} text */
  function add(name, text) {
    const suggestions = h("datalist", { id: `setting-${count++}` });
    const key = input({ value: name, list: "setting-keys", placeholder: "key", "aria-label": "Key", required: true });
    const value = input({ value: text, list: suggestions.id });
    const about = h("p", { class: "note" });
    const row = { key, value };
    const remove = button("Remove", () => {
      rows.delete(row);
      element.remove();
      offer();
    });
    const element = h("div", { class: "setting" }, key, value, remove, about, suggestions);
    const explain = () => {
      const known = keys.find((it) => it.name === key.value.trim());
      value.placeholder = known?.default ?? "value";
      value.ariaLabel = `Value of ${key.value}`;
      remove.ariaLabel = `Remove ${key.value}`;
      patch(suggestions, (known && SUGGESTED[known.name])?.map(([it, label]) => h("option", { value: it }, label)));
      const meaning = known && inUnits(known.name, value.value);
      patch(about, meaning && h("strong", {}, `${meaning}. `), firstSentence(known?.documentation ?? ""));
      offer();
    };
    key.oninput = value.oninput = explain;
    rows.add(row);
    list.append(element);
    explain();
    return row;
  }
  function offer() {
    const missing = COMMON.filter((name) => ![...rows].some(({ key }) => key.value.trim() === name));
    patch(offers, missing.map((name) => button(`+ ${name}`, () => add(name, "").value.focus())),
      button("+ another key", () => add("", "").key.focus()));
  }
  for (const [name, text] of set) add(name, text);
  offer();

  return {
    element: h("div", { class: "whole settings", role: "group", "aria-label": "Configuration" }, list, offers,
      h("datalist", { id: "setting-keys" }, keys.map(({ name }) => h("option", { value: name })))),
    /** The keys that differ from what was loaded. A removed one is null. */
    changes() {
      const [before, now] = [new Map(set), new Map()];
      for (const { key, value } of rows) {
        if (now.has(key.value.trim())) throw new Failure(400, `${key.value} appears twice.`);
        now.set(key.value.trim(), value.value);
      }
      const changed = [...new Set([...before.keys(), ...now.keys()])].filter((it) => before.get(it) !== now.get(it));
      return /** @type {[string, string | null][]} */ (changed.map((name) => [name, now.get(name) ?? null]));
    },
  };
}

/** @param {string} key @param {string} text */
function inUnits(key, text) {
  if (!/^\d{4,15}$/.test(text)) return text === "-1" && key.startsWith("retention.") && "No limit";
  return key.endsWith(".ms") ? duration(Number(text)) : key.endsWith(".bytes") && size(Number(text));
}

/** Kafka's documentation has markup, which is dropped. @param {string} text */
const firstSentence = (text) => text.replace(/<[^>]*>/g, "").split(/(?<=\.)\s+(?=[A-Z])/)[0];
