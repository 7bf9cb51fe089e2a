// What all views are made of.

import { h } from "./dom.js";
import { address } from "./route.js";
import { absent, counted, line, ranges } from "./text.js";

export { table } from "./table.js";

const ASSIGNED_MAX = 8;
/** The states of groups, transactions and records that have a colour. @type {[RegExp, string][]} */
const TONES = [
  [/^(stable|completecommit|committed)$/i, "good"],
  [/^(dead|completeabort|aborted)$/i, "bad"],
  [/^(prepar|completing|assigning|reconciling|not_?ready|ongoing|pending)/i, "busy"],
];

/** @param {Child} title @param {Child[]} tools */
export const heading = (title, ...tools) => h("div", { class: "heading" }, h("h1", {}, title), tools);

/** The title of one topic or group. @param {string} section @param {string} label @param {string} name */
export const trail = (section, label, name) =>
  [h("a", { class: "up", href: address(section) }, label), " ", line(name)];

/** @param {string} title @param {Child[]} content */
export const section = (title, ...content) => h("section", {}, h("h2", {}, title), content);

/** The line under a table. @param {string} summary @param {Child[]} buttons */
export const footer = (summary, ...buttons) => h("div", { class: "pager" }, h("span", {}, summary), buttons);

/** @param {Child[]} message */
export const empty = (...message) => h("p", { class: "empty" }, message);

/** The node's error messages repeat what users wrote. @param {string} message */
export const problem = (message) => h("p", { class: "problem" }, line(message, 5000));

/** Says what is missing, or needs attention. @param {Child[]} message */
export const notice = (...message) => h("p", { class: "notice" }, message);

/** @param {Child} label @param {string} [tone] */
export const badge = (label, tone = "") => h("span", { class: `badge ${tone}` }, label);

/** @param {string} name */
export const state = (name) => badge(name, TONES.find(([names]) => names.test(name))?.[1]);

/** @param {string} section @param {string} name @param {Record<string, string>} [query] */
export const link = (section, name, query) => h("a", { href: address(section, name, query) }, line(name));

/**
 * Unlike `disabled`, `aria-disabled` lets a button keep the focus.
 * @param {Child} label @param {(() => unknown) | false} action
 */
export const button = (label, action) =>
  h("button", { type: "button", "aria-disabled": !action && "true", onclick: action }, label);

/** @param {[label: string, value: Child][]} pairs */
export function facts(...pairs) {
  return h("dl", { class: "facts" },
    pairs.map(([label, value]) => h("div", {}, h("dt", {}, label), h("dd", {}, value))));
}

/** @param {Assigned[]} topics */
export function assigned(topics) {
  if (!topics.length) return absent();
  const shown = topics.slice(0, ASSIGNED_MAX).map((it) =>
    h("div", {}, link("topics", it.topic), " ", ranges(it.partitions)));
  return [shown, topics.length > ASSIGNED_MAX && absent(`and ${counted(topics.length - ASSIGNED_MAX, "more topic")}`)];
}

/** What a request or a diagnosis is about. @param {Subject} subject */
export function names({ topics, groups, transactional_ids, more }) {
  const all = [
    ...transactional_ids.map((id) => [absent("transaction "), line(id, 80)]),
    ...groups.map((name) => [absent("group "), link("groups", name)]),
    ...topics.map((name) => link("topics", name)),
    ...(more ? [absent("and more")] : []),
  ];
  return all.length ? h("div", { class: "names" }, all.map((it) => h("span", {}, it))) : absent();
}

/** A modal panel at the side. @param {Child} title @param {Child[]} content */
export function drawer(title, ...content) {
  const dialog = h("dialog", { "aria-labelledby": "drawer-title" });
  const close = button("Close", () => dialog.close());
  dialog.append(h("div", {}, h("div", { class: "heading" }, h("h2", { id: "drawer-title" }, title), close), content));
  dialog.addEventListener("close", () => dialog.remove());
  // The inner element fills the dialog, so only the backdrop is the dialog itself.
  dialog.addEventListener("mousedown", (event) => event.target === dialog && dialog.close());
  document.querySelector("main")?.append(dialog);
  dialog.showModal();
  return dialog;
}
