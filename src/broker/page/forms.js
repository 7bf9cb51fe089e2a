// Fields, forms, and buttons that change something on the node.

import { Failure } from "./api.js";
import { h, part, patch } from "./dom.js";
import { problem } from "./widgets.js";

const TOAST_MS = 6000;
let toastTimer = 0;
/** The buttons whose work runs. An attribute would not survive `patch`. @type {WeakSet<Element>} */
const busy = new WeakSet();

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
  const primary = h("button", { class: "primary", onclick: ignoreRepeat }, verb);
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    return once(primary, async () => {
      patch(outcome);
      const said = await attempt(submit);
      // The user may have closed the form in the meantime.
      if (outcome.isConnected) patch(outcome, said);
      else if (said.textContent) toast(said);
    });
  };
  return h("form", { class: "form", onsubmit, onkeydown: ignoreRepeat }, fields,
    h("div", { class: "submit" }, primary, outcome));
}

/**
 * A button that makes a change without a form, and says at the edge of the window how it went.
 * @param {string} label @param {() => Promise<Child>} action
 */
export function changeButton(label, action) {
  const onclick = (/** @type {MouseEvent} */ event) => {
    ignoreRepeat(event);
    if (event.defaultPrevented) return;
    return once(/** @type {Element} */ (event.currentTarget), async () => toast(await attempt(action)));
  };
  return h("button", { type: "button", onclick, onkeydown: ignoreRepeat }, label);
}

/**
 * Cancels the second click of a double click, and an Enter that is held down. The node often responds between the two,
 * and another button may then be in the same place.
 * @param {MouseEvent | KeyboardEvent} event
 */
function ignoreRepeat(event) {
  const isRepeat = event instanceof KeyboardEvent
    ? event.repeat && event.key === "Enter" && !(event.target instanceof HTMLTextAreaElement) : event.detail > 1;
  if (isRepeat) event.preventDefault();
}

/** Runs `work`, unless the earlier work of this button still runs. @param {Element} button @param {() => unknown} work */
async function once(button, work) {
  if (busy.has(button)) return;
  busy.add(button);
  button.ariaDisabled = "true";
  try {
    await work();
  } finally {
    busy.delete(button);
    button.ariaDisabled = null;
  }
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
