// The records of a topic: the bar that says which, and their table.

import { asText, decode, members, preview } from "./bytes.js";
import { h, patch } from "./dom.js";
import { openExport } from "./export.js";
import { field, input, numberInput, select, toggle } from "./forms.js";
import { isScrolledPast, live } from "./poll.js";
import { fieldsOf, lines } from "./protobuf.js";
import { place, Reader } from "./reader.js";
import { openRecord, outcome } from "./record.js";
import { current, remember, whole } from "./route.js";
import { absent, counted, digits, line, localTime, ranges, size, time } from "./text.js";
import { badge, button, empty, footer, problem, table } from "./widgets.js";

const FOLLOW_MS = 1000;
const BUSY_MS = 50;
// A UUID has 36 characters, and two more as a string of JSON.
const KEY_MAX = 38;
const FILTER_HELP = "Fields: key, value, key.NAME, value.NAME, header.NAME, partition, offset, timestamp.\n"
  + "Operators: =, !=, <, <=, >, >=, contains, exists. Combine them with and, or, not and parentheses.";

/** It shows nothing until `topicIs` has told it that the topic exists. @param {Scope} scope @param {string} topic */
export function recordsView(scope, topic) {
  const { query } = scope;
  /** @type {string | undefined} */
  let topicId;
  let shown = new Reader(selected(), position(query));
  const isNewestFirst = () => position(query) === "latest";
  const follows = () => shown.from === "latest" && query.get("follow") !== "0";

  /** @type {ReturnType<typeof live>} */
  const list = live(scope.signal, async (signal) => {
    if (topicId === undefined) return null;
    const reader = shown;
    await reader.step(follows() ? "follow" : "stay", signal);
    reader.trim(document.activeElement?.closest("tr")?.dataset.key ?? query.get("record"));
    const records = isNewestFirst() ? [...reader.rows].reverse() : reader.rows;
    const turn = (/** @type {string} */ label, /** @type {"older" | "newer"} */ side) =>
      button(label, reader.left[side] + reader.failed[side].length > 0 && (() => turnTo(reader.turn(side))));
    const missed = reader.unplaced.filter((it) => !reader.unavailable.includes(it));
    return [
      reader.unavailable.length > 0 && problem(`These partitions cannot be read now: ${ranges(reader.unavailable)}.`),
      reader.failure !== "" && problem(reader.failure),
      missed.length > 0 && problem(`These partitions could not be read for an earlier page: ${ranges(missed)}. `
        + "Load the page again to have their records in place."),
      reader.isSearch && (reader.isFilling || reader.isPaused) && progress(reader, list.refresh),
      records.length ? rows(records, open, list.refresh) : empty(nothing(reader, follows())),
      footer(summary(reader, isNewestFirst()), isNewestFirst()
        ? [button("Latest", !follows() && restart), turn("Newer", "newer"), turn("Older", "older")]
        : [turn("Previous", "older"), turn("Next", "newer")]),
    ];
  }, {
    pause: () => (shown.isBusy ? BUSY_MS : FOLLOW_MS),
    rests: () => follows() && !shown.isFilling && isScrolledPast(list.element),
  });

  /** @returns {Selected} */
  function selected() {
    const [search, filter] = ["search", "filter"].map((key) => query.get(key) || undefined);
    return { topic, partition: whole(query, "partition"), search, filter };
  }
  /** @param {Reader} reader */
  function turnTo(reader) {
    shown = reader;
    if (isScrolledPast(list.element)) scrollTo(0, 0);
    list.refresh();
  }
  function restart() {
    turnTo(new Reader(selected(), position(query)));
  }
  function exportAll() {
    const from = position(query);
    const words = typeof from === "string" ? "the beginning"
      : "time" in from ? time(from.time) : `offset ${digits(whole(query, "at") ?? 0)}`;
    openExport(selected(), from === "latest" ? "earliest" : from, words, scope.signal);
  }
  /** @param {string} record */
  function open(record) {
    remember(query, { record });
    const [partition, offset] = record.split("-").map(Number);
    openRecord({ topic, partition, offset }, scope.signal).addEventListener("close", () =>
      scope.signal.aborted || remember(query, { record: "" }));
  }

  const bar = filterBar(query, follows(), restart, exportAll);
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

/** @param {URLSearchParams} query @param {boolean} follows @param {() => void} changed @param {() => void} exportAll */
function filterBar(query, follows, changed, exportAll) {
  const at = whole(query, "at");
  const partition = select([]);
  const from = select([["latest", "Latest"], ["earliest", "Earliest"], ["offset", "Offset"], ["time", "Time"]],
    query.get("from"));
  const offset = numberInput({ value: from.value === "offset" ? at : 0 });
  const moment = input({ type: "datetime-local", step: "any",
    value: localTime(from.value === "time" ? at ?? 0 : Date.now() - 600_000).slice(0, 19) });
  const search = input({ type: "search", placeholder: "Key, value or header", "aria-keyshortcuts": "/",
    value: query.get("search") ?? "" });
  const filter = input({ type: "search", class: "code", placeholder: "value.status = DECLINED and value.cents > 100",
    title: FILTER_HELP, value: query.get("filter") ?? "" });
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
      search: search.value.trim(),
      filter: filter.value.trim(),
      follow: isLatest && !follow.box.checked ? 0 : "",
    });
    changed();
  }
  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    apply();
  }
  partition.onchange = from.onchange = offset.onchange = moment.onchange = apply;
  for (const box of [search, filter]) box.oninput = () => box.value || apply();
  const exportButton = button("Export", () => {
    const isApplied = search.value.trim() === (query.get("search") ?? "")
      && filter.value.trim() === (query.get("filter") ?? "");
    if (!isApplied) apply();
    exportAll();
  });
  arrange();

  return {
    element: h("form", { class: "bar", role: "search", novalidate: true, onsubmit },
      field("Partition", partition), field("From", from), offsetField, momentField,
      h("div", { class: "search" }, field("Search", search), field("Filter", filter), h("button", {}, "Search")),
      follow.element, exportButton),
    /** @param {number} count */
    offerPartitions(count) {
      if (partition.length === count + 1) return;
      patch(partition, h("option", { value: "" }, "All"),
        Array.from({ length: count }, (_, it) => h("option", {}, it)));
      partition.value = query.get("partition") ?? "";
    },
  };
}

/** @param {KafkaRecord[]} records @param {(place: string) => void} open @param {() => unknown} sorted */
function rows(records, open, sorted) {
  const element = table("Records", records, place, [
    { title: "Offset", kind: "number", by: (it) => it.offset, cell: (it) =>
      h("button", { class: "link", "aria-label": `Offset ${it.offset} of partition ${it.partition}` },
        digits(it.offset)) },
    { title: "Partition", kind: "number", cell: (it) => it.partition },
    { title: "Time", kind: "tight", by: (it) => it.timestamp, cell: (it) => time(it.timestamp) },
    { title: "Key", kind: "tight", cell: (it) => !it.marker && h("code", {}, preview(it.key, KEY_MAX)) },
    { title: "Value", kind: "wide", cell: (it) => h("div", { class: `clipped ${it.transaction ?? ""}` },
      it.marker ? outcome(it) : [it.transaction !== "committed" && outcome(it), gist(it)]) },
    { title: "Headers", kind: "number", cell: (it) => it.header_count || absent() },
    { title: "Size", kind: "number", by: (it) => it.value?.size ?? null,
      cell: (it) => (it.value && !it.marker ? size(it.value.size) : absent()) },
  ]);
  element.className = "records";
  // The line under the table tells the order.
  element.addEventListener("sorted", sorted);
  element.onclick = ({ target }) => {
    const row = target instanceof Element ? target.closest("tr") : null;
    // A drag that selects text ends with a click, too.
    if (!row?.dataset.key || !(target instanceof HTMLButtonElement || getSelection()?.isCollapsed)) return;
    row.querySelector("button")?.focus({ preventScroll: true });
    open(row.dataset.key);
  };
  return element;
}

/**
 * The beginning of the value. That of a CloudEvent is the same in every record, so its type and data are shown instead.
 * @param {KafkaRecord} record
 */
function gist({ value, headers }) {
  const textOf = (/** @type {Bytes | null | undefined} */ it) => it && (it.decoded ?? asText(decode(it), it.size));
  const text = textOf(value) ?? "";
  const event = text.includes('"specversion"') && /^\s*\{/.test(text) ? members(text) : null;
  const isStructured = event?.has("specversion") && event.has("type");
  const type = isStructured ? event?.get("type")?.replace(/^"|"$/g, "")
    : textOf(headers.find((it) => it.name === "ce_type")?.value);
  // The member is named, because a filter needs it: value.data.id.
  const name = isStructured && ["data", "subject", "id"].find((it) => event?.has(it));
  return [type && badge(line(type, 60), "event"), h("code", {},
    name ? [absent(`${name} `), line(event?.get(name) ?? "", 200)] : wireFields(value) ?? preview(value))];
}

/** Protobuf without a schema on one line. @param {Bytes | null} value */
function wireFields(value) {
  if (!value || value.decoded !== undefined || value.decode_error || value.number) return null;
  const fields = fieldsOf(decode(value), value.size);
  return fields && [absent("protobuf "), line(lines(fields).map((it) => it.trimStart()).join(" "), 200)];
}

/** @param {Reader} reader @param {() => unknown} refresh */
function progress(reader, refresh) {
  const { scanned, isPaused } = reader;
  const all = scanned + reader.left[reader.side];
  const toggled = () => {
    if (isPaused) reader.resume();
    else reader.pause();
    refresh();
  };
  return h("div", { class: "progress" }, h("progress", { max: all, value: scanned, "aria-label": "Searched" }),
    h("span", {}, `${isPaused ? "Stopped after" : "Searched"} ${digits(scanned)} of ${counted(all, "record")}`),
    button(isPaused ? "Search on" : "Stop", toggled));
}

/** @param {Reader} reader @param {boolean} follows */
function nothing(reader, follows) {
  if (reader.isFilling) return reader.isSearch ? "Searching…" : "Loading…";
  if (reader.isPaused) return "No record has matched so far.";
  const isBeside = typeof reader.from === "object" && ("before" in reader.from || "cursor" in reader.from);
  const none = reader.isSearch ? `No ${isBeside ? "further " : ""}record matches.` : "There are no records here.";
  return follows ? `${none} New ones appear as they arrive.` : none;
}

/** @param {Reader} reader @param {boolean} isNewestFirst */
function summary({ rows, isSearch, scanned, hasSkipped }, isNewestFirst) {
  const order = current().query.has("sort-records")
    ? "sorted within this page" : `${isNewestFirst ? "newest" : "oldest"} first`;
  return [
    `${counted(rows.length, "record")}, ${order}`,
    isSearch && `${digits(scanned)} searched`,
    hasSkipped && "some were skipped to keep up, and are on the older pages",
  ].filter(Boolean).join(" · ");
}
