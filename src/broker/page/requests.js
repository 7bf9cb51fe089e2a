// The last requests that this node answered.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { toggle } from "./forms.js";
import { flagToggle, searchBox } from "./list.js";
import { isScrolledPast, live } from "./poll.js";
import { absent, counted, digits, line, time } from "./text.js";
import { badge, empty, footer, heading, names, table } from "./widgets.js";

const ROWS_MAX = 200;
const KEPT = 1000;

/** @param {Scope} scope */
export function requestsView(scope) {
  const { query } = scope;
  const follow = toggle("Follow", true, (checked) => checked && list.refresh());
  /** @type {ReturnType<typeof live>} */
  const list = live(scope.signal, async (signal) => {
    const filter = { search: query.get("search") ?? "", errors_only: query.has("errors") };
    const { total, requests } = await ask("requests", { ...filter, limit: ROWS_MAX }, signal);
    const isFiltered = filter.search || filter.errors_only;
    const none = isFiltered ? "None of the last requests to this node matches." : "This node has had no request yet.";
    if (!requests.length) return empty(none);
    return [
      table("Requests", requests, (it) => it.seq, [
        { title: "Time", kind: "tight", by: (it) => it.time, cell: (it) => time(it.time) },
        { title: "API", kind: "tight", cell: (it) => [it.api, it.version >= 0 && [" ", absent(`v${it.version}`)]] },
        { title: "Topic or group", cell: (it) => names(it.subject) },
        { title: "Client id", cell: (it) => line(it.client_id, 80) },
        { title: "User", cell: (it) => line(it.user, 80) },
        { title: "Address", kind: "tight", cell: (it) => it.address },
        { title: "Error", kind: requests.some((it) => it.cause) ? "prose" : undefined, cell: failure },
        { title: "Duration", kind: "number", by: (it) => it.duration_ms, cell: (it) => `${digits(it.duration_ms)} ms` },
      ]),
      footer(`${total > requests.length ? `${digits(requests.length)} of ` : ""}${counted(total, "request")} to node `
        + `${scope.node.node_id}, newest first. Each node keeps only its own last ${digits(KEPT)} requests and `
        + `${digits(KEPT)} failures.`),
    ];
  }, { rests: () => !follow.box.checked || isScrolledPast(list.element) });
  return [
    heading("Requests", follow.element, flagToggle(query, "errors", "Errors only", list.refresh),
      searchBox(scope, "Search requests", list.refresh)),
    list.element,
  ];
}

/** @param {KafkaRequest} request */
function failure({ errors, fault, closed, cause }) {
  if (!errors.length && fault === null && !closed && !cause) return absent();
  return [errors.map((name) => badge(name, "bad")), fault !== null && badge(fault ? `fault ${fault}` : "chaos", "busy"),
    closed && h("div", { class: "bad" }, "Closed: ", line(closed)),
    cause && cause !== closed && h("div", { class: "cause" }, line(cause, 1000))];
}
