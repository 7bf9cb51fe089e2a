// The ids of the diagnoses that the user has dismissed. The browser stores only these ids, and no topic or group name.

const STORED = "ottla.dismissed";

let ids = stored() ?? new Set();

/** @param {Diagnosis} diagnosis */
export const isDismissed = ({ id }) => ids.has(id);

/** Dismisses or restores all diagnoses with this id. @param {string} id */
export function toggleDismissed(id) {
  if (!ids.delete(id)) ids.add(id);
  try {
    localStorage.setItem(STORED, [...ids].join(" "));
  } catch {
    // The browser blocks storage, so the choice lasts until the page is reloaded.
  }
}

// Another tab has changed the list.
addEventListener("storage", () => (ids = stored() ?? ids));

function stored() {
  try {
    return new Set(localStorage.getItem(STORED)?.split(" "));
  } catch {
    return null;
  }
}
