// Fields, forms, and buttons that change something on the node.

import { Failure } from "./api.js";
import { h, part, patch } from "./dom.js";
import { problem } from "./widgets.js";

const TOAST_MS = 6000;
let toastTimer = 0;

/** @param {string} label @param {HTMLElement} control */
export function field(label, control) {
  control.setAttribute("aria-label", label);
  return h("label", { class: "field" }, h("span", {}, label), control);
}

/** @param {import("./dom.js").Attributes} [attributes] */
export const input = (attributes) =>
  h("input", { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });

/** @param {import("./dom.js").Attributes} [attributes] */
export const numberInput = (attributes) => input({ type: "number", min: 0, ...attributes });

/** @param {HTMLInputElement} control */
export const numberOf = (control) => (control.value === "" ? undefined : control.valueAsNumber);

/** @param {(string | string[])[]} choices each a value, or a value and its label @param {string | null} [chosen] */
export function select(choices, chosen) {
  return h("select", {}, choices.map((choice) => {
    const [value, label = value] = [choice].flat();
    return h("option", { value, selected: value === chosen }, label);
  }));
}

/** @param {string} label @param {boolean} checked @param {(checked: boolean) => unknown} changed */
export function toggle(label, checked, changed) {
  const box = h("input", { type: "checkbox", checked });
  box.onchange = () => changed(box.checked);
  return { box, element: h("label", { class: "toggle" }, box, label) };
}

/**
 * A form that says under its button how it went, and keeps what was typed.
 * @param {string} verb @param {() => Promise<Child>} submit @param {Child[]} fields
 */
export function form(verb, submit, ...fields) {
  const outcome = h("div", { role: "status" });
  let busy = false;
  const onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (busy) return;
    busy = true;
    patch(outcome);
    patch(outcome, await attempt(submit));
    busy = false;
  };
  return h("form", { class: "form", onsubmit }, fields,
    h("div", { class: "submit" }, h("button", { class: "primary" }, verb), outcome));
}

/**
 * Does what a button stands for, and says at the edge of the window how it went.
 * @param {() => Promise<Child>} action
 */
export async function act(action) {
  toast(await attempt(action));
}

/**
 * Says at the edge of the window that something is done.
 * @param {Child} message @param {string} [next] the address of the view to go to first
 */
export function announce(message, next = location.hash) {
  const say = () => toast(h("p", { class: "done" }, message));
  if (next === location.hash) return say();
  // A new view removes what was said.
  addEventListener("hashchange", say, { once: true });
  location.hash = next;
}

/** @param {Child} outcome */
function toast(outcome) {
  patch(part("#toast"), outcome);
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => patch(part("#toast")), TOAST_MS);
}

/** @param {() => Promise<Child>} action */
async function attempt(action) {
  try {
    return h("p", { class: "done" }, await action());
  } catch (error) {
    if (error instanceof Failure) return problem(error.message);
    throw error;
  }
}
