// The last requests that this node answered.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { toggle } from "./forms.js";
import { flagToggle, searchBox } from "./list.js";
import { isScrolledPast, live } from "./poll.js";
import { absent, counted, digits, line, time } from "./text.js";
import { badge, empty, footer, heading, link, table } from "./widgets.js";

const ROWS_MAX = 200;

/** @param {Scope} scope */
export function requestsView(scope) {
  const { query } = scope;
  const follow = toggle("Follow", true, (checked) => checked && list.refresh());
  /** @type {ReturnType<typeof live>} */
  const list = live(scope.signal, async (signal) => {
    const filter = { search: query.get("search") ?? "", errors_only: query.has("errors") };
    const { requests } = await ask("requests", { ...filter, limit: ROWS_MAX }, signal);
    const isFiltered = filter.search || filter.errors_only;
    if (!requests.length) return empty(isFiltered ? "None of the last requests matches." : "There is no request yet.");
    return [
      table("Requests", requests, (it) => it.seq, [
        { title: "Time", kind: "tight", by: (it) => it.time, cell: (it) => time(it.time) },
        { title: "API", kind: "tight", cell: (it) => [it.api, it.version >= 0 && [" ", absent(`v${it.version}`)]] },
        { title: "Topic or group", cell: (it) => subject(it.subject) },
        { title: "Client id", cell: (it) => line(it.client_id, 80) },
        { title: "User", cell: (it) => line(it.user, 80) },
        { title: "Address", kind: "tight", cell: (it) => it.address },
        { title: "Error", cell: failure },
        { title: "Duration", kind: "number", by: (it) => it.duration_ms, cell: (it) => `${digits(it.duration_ms)} ms` },
      ]),
      footer(`${counted(requests.length, "request")} to node ${scope.node.node_id}, newest first`),
    ];
  }, { rests: () => !follow.box.checked || isScrolledPast(list.element) });
  return [
    heading("Requests", follow.element, flagToggle(query, "errors", "Errors only", list.refresh),
      searchBox(scope, "Search requests", list.refresh)),
    list.element,
  ];
}

/** @param {KafkaRequest["subject"]} names */
function subject({ topics, groups, transactional_ids, more }) {
  const all = [
    ...transactional_ids.map((id) => [absent("transaction "), line(id, 80)]),
    ...groups.map((name) => [absent("group "), link("groups", name)]),
    ...topics.map((name) => link("topics", name)),
    ...(more ? [absent("and more")] : []),
  ];
  return all.length ? h("div", { class: "names" }, all.map((it) => h("span", {}, it))) : absent();
}

/** @param {KafkaRequest} request */
function failure({ errors, fault, closed }) {
  if (!errors.length && fault === null && !closed) return absent();
  return [errors.map((name) => badge(name, "bad")), fault !== null && badge(`fault ${fault}`, "busy"),
    closed && h("div", { class: "bad" }, "Closed: ", line(closed))];
}
