// A button that copies text to the clipboard.

import { h } from "./dom.js";

const OUTCOME_MS = 2000;

/**
 * The button reports the outcome itself, because an open drawer covers the toast.
 * @param {string} name what a screen reader calls it @param {(() => string) | false} text
 */
export function copyButton(name, text) {
  const onclick = text && (async (/** @type {{ currentTarget: HTMLElement }} */ { currentTarget: button }) => {
    button.textContent = (await copy(text(), button)) ? "Copied" : "Not copied";
    setTimeout(() => (button.textContent = "Copy"), OUTCOME_MS);
  });
  const title = !text && "Only a part is loaded";
  return h("button", { type: "button", "aria-label": name, "aria-disabled": !text && "true", title, onclick }, "Copy");
}

/** @param {string} text @param {HTMLElement} button */
async function copy(text, button) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // Over plain HTTP, only a page on localhost has `navigator.clipboard`. A browser may also deny its use.
    return copyByCommand(text, button);
  }
}

/** @param {string} text @param {HTMLElement} button */
function copyByCommand(text, button) {
  // Safari runs the command only with a selection, and nothing outside an open drawer can be selected.
  const selected = h("textarea", { class: "copied", readonly: true }, " ");
  // A textarea would change the line breaks of the text.
  selected.addEventListener("copy", (event) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  });
  button.after(selected);
  selected.select();
  const isCopied = document.execCommand("copy");
  selected.remove();
  button.focus();
  return isCopied;
}
