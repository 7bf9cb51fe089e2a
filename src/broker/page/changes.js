// What all changes share: the buttons that the user may use, and the question before something is destroyed.

import { Failure, write } from "./api.js";
import { h, patch } from "./dom.js";
import { field, form, input } from "./forms.js";
import { poll } from "./poll.js";
import { button, problem } from "./widgets.js";

// Permissions seldom change. A topic that is missing may appear at any moment.
const ALLOWED_PAUSE_MS = 30_000;
const DENIED_PAUSE_MS = 3000;

let isWritable = false;

/** @param {NodeInfo} node */
export const noteNode = (node) => (isWritable = node.writes);

export const allowsChanges = () => isWritable;

/**
 * The buttons for those changes of a topic, a group or a subject that the user may make.
 * @param {AbortSignal} signal @param {{ topic: string } | { group: string } | { subject: string }} of
 * @param {[change: keyof Changes, label: string, open: () => unknown, tone?: string][]} all
 */
export function actions(signal, of, all) {
  if (!isWritable) return null;
  const element = h("div", { class: "actions" });
  poll(signal, async (signal) => {
    const answer = await write("may", of, signal).catch((error) => {
      if (!(error instanceof Failure)) throw error;
    });
    const allowed = all.filter(([change]) => answer?.may.includes(change));
    if (answer) patch(element, allowed.map(([, label, open, tone]) => toned(label, open, tone)));
  }, { pause: () => (element.childElementCount ? ALLOWED_PAUSE_MS : DENIED_PAUSE_MS) });
  return element;
}

/** @param {string} label @param {() => unknown} action @param {string} [tone] `primary` or `danger` */
export function toned(label, action, tone = "") {
  return Object.assign(button(label, action), { className: tone });
}

/**
 * An element that gets its content once, when the node has answered. Unlike `patch`, this keeps a form's own fields.
 * @param {() => Promise<Child>} load
 */
export function later(load) {
  const element = h("div", {}, h("p", { class: "absent" }, "Loading…"));
  load().then((content) => {
    element.replaceChildren(h("div", {}, content));
    /** @type {HTMLElement | null} */ (element.querySelector("[autofocus]"))?.focus();
  }, (error) => {
    if (!(error instanceof Failure)) throw error;
    patch(element, problem(error.message));
  });
  return element;
}

/**
 * A question in the middle of the window.
 * @param {Child} title @param {(close: () => void) => Promise<Child>} load
 */
export function question(title, load) {
  const dialog = h("dialog", { class: "question", "aria-labelledby": "question-title" });
  const close = () => dialog.close();
  dialog.append(h("div", {},
    h("div", { class: "heading" }, h("h2", { id: "question-title" }, title), button("Cancel", close)),
    later(() => load(close))));
  dialog.addEventListener("close", () => dialog.remove());
  document.querySelector("main")?.append(dialog);
  dialog.showModal();
}

/**
 * A form whose button destroys something.
 * @param {string} verb @param {() => Promise<Child>} submit @param {Child[]} fields
 */
export function destroying(verb, submit, ...fields) {
  const element = form(verb, submit, fields);
  element.querySelector(".submit button")?.classList.add("danger");
  return element;
}

/** A field that keeps its form from being sent until it has `name`. @param {string} label @param {string} name */
export function typed(label, name) {
  const box = input({ required: true, autofocus: true });
  box.oninput = () => box.setCustomValidity(box.value.trim() === name ? "" : `Type ${name}`);
  return wide(field(label, box));
}

/** Gives a part of a form the whole row. @template {HTMLElement} E @param {E} element */
export function wide(element) {
  element.classList.add("whole");
  return element;
}

/** Gives a form two columns of one width. @param {HTMLFormElement} element */
export function even(element) {
  element.classList.add("even");
  return element;
}

/** @param {Child[]} text */
export const note = (...text) => h("p", { class: "note whole" }, text);

/** @param {Child[]} text */
export const warning = (...text) => h("p", { class: "warning whole" }, text);
