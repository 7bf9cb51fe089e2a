// What happened to the records: who wrote and read them, and what each group committed.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { paged, searchBox } from "./list.js";
import { live, SLOW_MS } from "./poll.js";
import { address } from "./route.js";
import { absent, counted, line, number } from "./text.js";
import { badge, empty, footer, heading, link, notice, table } from "./widgets.js";

const SENTENCE_MAX = 1000;
/** The list shows this many clients and groups for a topic, and the topic's own tab shows the rest. */
const LISTED_MAX = 6;
const PERIOD = "since the brokers started or were reset";

/** @param {Scope} scope */
export function activityView(scope) {
  const { query } = scope;
  /** @type {ReturnType<typeof live>} */
  const { element, refresh } = live(scope.signal, async (signal) => {
    const { notes, topics, more } = await ask("activity", {}, signal);
    const search = query.get("search") ?? "";
    const found = topics.filter((it) =>
      [it.topic, ...events(it)].some((text) => text.toLowerCase().includes(search.toLowerCase())));
    return [
      notices(notes),
      more > 0 && notice(`A limit leaves out ${counted(more, "topic")}. Open a topic to see its activity.`),
      found.length ? [
        paged(query, "skip", found, refresh, (rows, slice) => activityTable(rows, LISTED_MAX, slice)),
        footer(`${counted(found.length, "topic")} used ${PERIOD}.`),
      ] : empty(search ? ["Nothing matches “", line(search), "”."] : `There is no activity to show ${PERIOD}.`),
    ];
  }, { pause: () => SLOW_MS });
  return [heading("Activity", searchBox(scope, "Search activity", refresh)), element];
}

/** The content of a topic's tab. @param {AbortSignal} signal @param {string} topic */
export function activityOf(signal, topic) {
  return live(signal, async (signal) => {
    const { notes, topics } = await ask("activity", { topic }, signal);
    return [notices(notes),
      topics.length ? activityTable(topics, Infinity) : empty(`There is no activity to show ${PERIOD}.`)];
  }, { pause: () => SLOW_MS }).element;
}

/** @param {string[]} notes */
const notices = (notes) => h("div", {}, notes.map((it) => notice(line(it, SENTENCE_MAX))));

/** @param {TopicActivity} topic */
const events = ({ writers, readers, groups }) => [...writers, ...readers, ...groups].map((it) => it.text);

/** @param {TopicActivity[]} topics @param {number} eventsMax @param {Slice} [slice] */
function activityTable(topics, eventsMax, slice) {
  return table("Activity", topics, (it) => `${it.state} ${it.topic}`, [
    { title: "Topic", kind: "prose", cell: (it) =>
      (it.state === "exists" ? link("topics", it.topic) : [line(it.topic), badge(it.state)]) },
    { title: "What happened", kind: "wide", cell: (it) => details(it, eventsMax) },
    { title: "Written", kind: "number", cell: (it) => number(it.written) },
    { title: "Unread", kind: "number", cell: (it) => number(it.unread) },
    { title: "Aborted", kind: "number", cell: (it) => number(it.aborted) },
  ], slice);
}

/** @param {TopicActivity} topic @param {number} eventsMax */
function details(topic, eventsMax) {
  const all = events(topic);
  if (!all.length && !topic.notes.length) return absent();
  return h("div", {},
    topic.notes.map((it) => h("div", { class: "busy" }, line(it, SENTENCE_MAX))),
    all.slice(0, eventsMax).map((it) => h("div", {}, line(it, SENTENCE_MAX))),
    all.length > eventsMax && h("a", { href: address("topics", topic.topic, { tab: "activity" }) }, "Show all"));
}
