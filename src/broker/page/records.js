// The records of a topic: the bar that says which, and their table.

import { preview } from "./bytes.js";
import { h, patch } from "./dom.js";
import { field, input, numberInput, select, toggle } from "./forms.js";
import { isScrolledPast, live } from "./poll.js";
import { place, Reader } from "./reader.js";
import { openRecord, outcome } from "./record.js";
import { remember, whole } from "./route.js";
import { absent, counted, digits, localTime, ranges, size, time } from "./text.js";
import { button, empty, footer, problem, table } from "./widgets.js";

const FOLLOW_MS = 1000;
const BUSY_MS = 50;

/** It shows nothing until `topicIs` has told it that the topic exists. @param {Scope} scope @param {string} topic */
export function recordsView(scope, topic) {
  const { query } = scope;
  /** @type {string | undefined} */
  let topicId;
  /** The page that is shown, after those before it. @type {Reader[]} */
  let pages = [];
  const follows = () => position(query) === "latest" && query.get("follow") !== "0";
  const shown = () => pages[pages.length - 1];

  /** @type {ReturnType<typeof live>} */
  const list = live(scope.signal, async (signal) => {
    if (topicId === undefined) return null;
    const reader = shown();
    await reader.step(follows() ? "follow" : "stay", signal);
    reader.trim(document.activeElement?.closest("tr")?.dataset.key ?? query.get("record"));
    return [
      reader.unavailable.length > 0 && problem(`These partitions cannot be read now: ${ranges(reader.unavailable)}.`),
      reader.rows.length ? rows(reader.rows, open) : empty(nothing(reader, follows())),
      footer(summary(reader), reader.from !== "latest" && [
        button("Previous", pages.length > 1 && (() => turnTo(pages.slice(0, -1)))),
        button("Next", reader.more && (() => turnTo([...pages, reader.next()]))),
      ]),
    ];
  }, { pause: () => (shown()?.isBusy ? BUSY_MS : FOLLOW_MS), rests: () => follows() && isScrolledPast(list.element) });

  /** @param {Reader[]} readers */
  function turnTo(readers) {
    pages = readers;
    list.refresh();
  }
  function restart() {
    const filter = { topic, partition: whole(query, "partition"), search: query.get("search") || undefined };
    turnTo([new Reader(filter, position(query))]);
  }
  /** @param {string} record */
  function open(record) {
    remember(query, { record });
    const [partition, offset] = record.split("-").map(Number);
    openRecord({ topic, partition, offset }, scope.signal).addEventListener("close", () =>
      scope.signal.aborted || remember(query, { record: "" }));
  }

  const bar = filterBar(query, follows(), restart);
  const element = h("div", { hidden: true }, bar.element, list.element);
  const bookmarked = query.get("record") ?? "";
  if (/^\d+-\d+$/.test(bookmarked)) queueMicrotask(() => open(bookmarked));
  return {
    element,
    /** A topic that was deleted and made again has another id, and its offsets begin anew. @param {Topic | null} now */
    topicIs(now) {
      element.hidden = !now;
      if (now) bar.offerPartitions(now.partitions.length);
      if (now?.id === topicId) return;
      topicId = now?.id;
      restart();
    },
  };
}

/** @param {URLSearchParams} query @returns {From} */
function position(query) {
  const [from, at] = [query.get("from"), whole(query, "at") ?? 0];
  if (from === "offset") return { offset: at };
  if (from === "time") return { time: at };
  return from === "earliest" ? from : "latest";
}

/** @param {URLSearchParams} query @param {boolean} follows @param {() => void} changed */
function filterBar(query, follows, changed) {
  const at = whole(query, "at");
  const partition = select([]);
  const from = select([["latest", "Latest"], ["earliest", "Earliest"], ["offset", "Offset"], ["time", "Time"]],
    query.get("from"));
  const offset = numberInput({ value: from.value === "offset" ? at : 0 });
  const moment = input({ type: "datetime-local", step: "any",
    value: localTime(from.value === "time" ? at ?? 0 : Date.now() - 600_000).slice(0, 19) });
  const search = input({ type: "search", placeholder: "Key, value or header", "aria-keyshortcuts": "/",
    value: query.get("search") ?? "" });
  const follow = toggle("Follow", follows, (checked) => {
    // The rows stay as they are when following ends.
    if (!checked) return remember(query, { follow: 0 });
    from.value = "latest";
    apply();
  });
  const [offsetField, momentField] = [field("Offset", offset), field("Time", moment)];

  function arrange() {
    offsetField.hidden = from.value !== "offset";
    momentField.hidden = from.value !== "time";
    follow.box.checked &&= from.value === "latest";
  }
  function apply() {
    arrange();
    const isLatest = from.value === "latest";
    remember(query, {
      partition: partition.value,
      from: isLatest ? "" : from.value,
      at: from.value === "offset" ? offset.value : from.value === "time" ? new Date(moment.value).getTime() || "" : "",
      search: search.value,
      follow: isLatest && !follow.box.checked ? 0 : "",
    });
    changed();
  }
  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    // Who asks for a new text expects the whole topic to be searched, not its last few records.
    if (from.value === "latest" && search.value && search.value !== query.get("search")) from.value = "earliest";
    apply();
  }
  partition.onchange = from.onchange = offset.onchange = moment.onchange = apply;
  search.oninput = () => search.value || apply();
  arrange();

  return {
    element: h("form", { class: "bar", role: "search", novalidate: true, onsubmit },
      field("Partition", partition), field("From", from), offsetField, momentField,
      h("div", { class: "search" }, field("Search", search), h("button", {}, "Search")), follow.element),
    /** @param {number} count */
    offerPartitions(count) {
      if (partition.length === count + 1) return;
      patch(partition, h("option", { value: "" }, "All"),
        Array.from({ length: count }, (_, it) => h("option", {}, it)));
      partition.value = query.get("partition") ?? "";
    },
  };
}

/** @param {KafkaRecord[]} records @param {(place: string) => void} open */
function rows(records, open) {
  const element = table("Records", records, place, [
    { title: "Offset", kind: "number", cell: (it) =>
      h("button", { class: "link", "aria-label": `Offset ${it.offset} of partition ${it.partition}` },
        digits(it.offset)) },
    { title: "Partition", kind: "number", cell: (it) => it.partition },
    { title: "Time", kind: "tight", cell: (it) => time(it.timestamp) },
    { title: "Key", kind: "tight", cell: (it) => !it.marker && h("code", {}, preview(it.key, 28)) },
    { title: "Value", kind: "wide", cell: (it) => h("div", { class: `clipped ${it.transaction ?? ""}` },
      it.marker ? outcome(it) : [it.transaction !== "committed" && outcome(it), h("code", {}, preview(it.value))]) },
    { title: "Headers", kind: "number", cell: (it) => it.header_count || absent() },
    { title: "Size", kind: "number", cell: (it) => (it.value && !it.marker ? size(it.value.size) : absent()) },
  ]);
  element.className = "records";
  element.onclick = ({ target }) => {
    const row = target instanceof Element ? target.closest("tr") : null;
    // A drag that selects text ends with a click, too.
    if (!row?.dataset.key || !(target instanceof HTMLButtonElement || getSelection()?.isCollapsed)) return;
    row.querySelector("button")?.focus({ preventScroll: true });
    open(row.dataset.key);
  };
  return element;
}

/** @param {Reader} reader @param {boolean} follows */
function nothing(reader, follows) {
  if (reader.isBusy) return "Searching…";
  const none = reader.filter.search ? "No record matches." : "There are no records here.";
  return follows ? `${none} New ones appear as they arrive.` : none;
}

/** @param {Reader} reader */
function summary({ rows, from, filter, scanned, isBusy, hasSkipped }) {
  return [
    `${counted(rows.length, "record")}, ${from === "latest" ? "newest" : "oldest"} first`,
    filter.search && `${digits(scanned)} searched${isBusy ? " so far" : ""}`,
    hasSkipped && "some were skipped to keep up",
  ].filter(Boolean).join(" · ");
}
