// The diagnoses of the cluster. Asking for them reaches every broker, so one poll serves all views.

import { ask, Failure } from "./api.js";
import { isDismissed, toggleDismissed } from "./dismissed.js";
import { h, part, patch } from "./dom.js";
import { searchBox } from "./list.js";
import { observationNotice } from "./missing.js";
import { poll, SLOW_MS } from "./poll.js";
import { address } from "./route.js";
import { absent, digits, line, time } from "./text.js";
import { badge, empty, heading, names, notice, problem, section } from "./widgets.js";

/** More than these beside a topic or group would push its content out of sight. */
const BESIDE_MAX = 3;
/** One diagnosis can name hundreds of topics or groups. */
const NAMES_MAX = 5;

const changes = new EventTarget();
/** Undefined until the first response. @type {Answers["diagnoses"] | Failure | undefined} */
let latest;

/** Keeps the diagnoses current until `signal` ends. @param {AbortSignal} signal */
export function watchDiagnoses(signal) {
  // The next user must not see those of this one.
  signal.addEventListener("abort", () => (latest = undefined));
  poll(signal, async (signal) => {
    const response = await ask("diagnoses", {}, signal).catch((error) => {
      if (!(error instanceof Failure)) throw error;
      return error;
    });
    if (signal.aborted) return;
    latest = response;
    changes.dispatchEvent(new Event("change"));
  }, { pause: () => SLOW_MS });
}

export const latestDiagnoses = () => latest;

/** Calls `draw` now, and after each response. @param {AbortSignal} signal @param {() => void} draw */
export function onDiagnoses(signal, draw) {
  changes.addEventListener("change", draw, { signal });
  draw();
}

/** @param {number} count */
export const diagnosisCount = (count) => `${digits(count)} ${count === 1 ? "diagnosis" : "diagnoses"}`;

/** @param {Scope} scope */
export function diagnosesView(scope) {
  const element = h("div", {});
  const draw = () => patch(element, all(scope.query.get("search") ?? ""));
  onDiagnoses(scope.signal, draw);
  return [heading("Diagnoses", searchBox(scope, "Search diagnoses", draw)), element];
}

/** @param {string} search */
function all(search) {
  if (!latest) return empty("Loading…");
  if (latest instanceof Failure) return problem(latest.message);
  const found = latest.diagnoses.filter(({ text, subject: { topics, groups, transactional_ids } }) =>
    [text, ...topics, ...groups, ...transactional_ids].some((it) => it.toLowerCase().includes(search.toLowerCase())));
  const none = search ? ["Nothing matches “", line(search), "”."]
    : "There are no diagnoses to show. One appears when a broker sees a likely mistake of a client.";
  const [active, dismissed] = [found.filter((it) => !isDismissed(it)), found.filter(isDismissed)];
  return [observationNotice(latest, "diagnoses"), found.length ? active.length > 0 && cards(active) : empty(none),
    dismissed.length > 0 && section("Dismissed", cards(dismissed))];
}

/**
 * The diagnoses that concern one topic or group.
 * @param {AbortSignal} signal @param {"topics" | "groups"} kind @param {string} name
 */
export function diagnosesOf(signal, kind, name) {
  const element = h("div", {});
  onDiagnoses(signal, () => {
    const found = concerning(kind, name);
    const isLimited = latest && !(latest instanceof Failure) && latest.more > 0;
    patch(element, found.length > 0 && cards(found.slice(0, BESIDE_MAX), name),
      (found.length > BESIDE_MAX || isLimited) && notice(
        isLimited ? "Diagnoses may be missing here, because the cluster has more than the limit. "
          : `These are ${BESIDE_MAX} of ${diagnosisCount(found.length)}. `,
        h("a", { href: address("diagnoses", undefined, { search: name }) }, "Show the list")));
  });
  return element;
}

/**
 * A column for a list of topics or groups, if any of its rows has a diagnosis.
 * @param {"topics" | "groups"} kind @param {{ name: string }[]} rows @returns {Column<{ name: string }>[]}
 */
export function diagnosesColumn(kind, rows) {
  const count = (/** @type {{ name: string }} */ it) => concerning(kind, it.name).length;
  const cell = (/** @type {{ name: string }} */ it) =>
    (count(it) ? h("a", { href: address(kind, it.name) }, badge(digits(count(it)), "busy")) : absent());
  return rows.some(count) ? [{ title: "Diagnoses", kind: "number", cell }] : [];
}

/** @param {"topics" | "groups"} kind @param {string} name */
function concerning(kind, name) {
  if (!latest || latest instanceof Failure) return [];
  return latest.diagnoses.filter((it) => !isDismissed(it) && it.subject[kind].includes(name));
}

/** @param {Diagnosis[]} diagnoses @param {string} [viewed] The topic or group whose page this is. */
function cards(diagnoses, viewed) {
  return h("ul", { class: "diagnoses", "aria-label": "Diagnoses" }, diagnoses.map((it) =>
    h("li", { class: isDismissed(it) ? "card dismissed" : "card" },
      h("div", { class: "about" }, h("code", {}, line(it.id)), names(shortened(it.subject, viewed)),
        h("span", { class: "absent seen" }, "last seen ", time(it.time_ms)), dismissButton(it)),
      h("div", {}, line(it.evidence, 5000)),
      h("div", { class: "advice" }, line(it.advice, 5000)))));
}

/**
 * Keeps the viewed name, because the text of a repeated mistake may mention only others.
 * @param {Subject} subject @param {string} [viewed] @returns {Subject}
 */
function shortened(subject, viewed) {
  const lists = [subject.topics, subject.groups, subject.transactional_ids];
  const [topics, groups, transactional_ids] = lists.map((all) =>
    [...all.filter((it) => it === viewed), ...all.filter((it) => it !== viewed)].slice(0, NAMES_MAX));
  return { topics, groups, transactional_ids, more: lists.some((it) => it.length > NAMES_MAX) };
}

/** @param {Diagnosis} diagnosis */
function dismissButton(diagnosis) {
  const onclick = () => {
    toggleDismissed(diagnosis.id);
    changes.dispatchEvent(new Event("change"));
    // The button is gone, and a keyboard user would otherwise lose the focus.
    part("main").focus({ preventScroll: true });
  };
  const verb = isDismissed(diagnosis) ? "Restore" : "Dismiss";
  return h("button", { type: "button", title: `${verb} all diagnoses with this id in this browser`, onclick }, verb);
}
