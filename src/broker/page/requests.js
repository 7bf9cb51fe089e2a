// The last requests that this node answered.

import { ask } from "./api.js";
import { toggle } from "./forms.js";
import { flagToggle, searchBox } from "./list.js";
import { isScrolledPast, live } from "./poll.js";
import { absent, counted, digits, line, time } from "./text.js";
import { badge, empty, footer, heading, table } from "./widgets.js";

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
        { title: "Time", kind: "tight", cell: (it) => time(it.time) },
        { title: "API", kind: "tight", cell: (it) => [it.api, " ", absent(`v${it.version}`)] },
        { title: "Client id", cell: (it) => line(it.client_id, 80) },
        { title: "User", cell: (it) => line(it.user, 80) },
        { title: "Address", kind: "tight", cell: (it) => it.address },
        { title: "Error", cell: (it) => (it.errors.length || it.fault !== null
          ? [it.errors.map((name) => badge(name, "bad")), it.fault !== null && badge(`fault ${it.fault}`, "busy")]
          : absent()) },
        { title: "Duration", kind: "number", cell: (it) => `${digits(it.duration_ms)} ms` },
      ]),
      footer(`${counted(requests.length, "request")} to node ${scope.node.node_id}, newest first`),
    ];
  }, { rests: () => !follow.box.checked || isScrolledPast(list.element) });
  return [
    heading("Requests", follow.element, flagToggle(query, "errors", "Errors only", list.refresh),
      searchBox(scope, "Search client, API or error", list.refresh)),
    list.element,
  ];
}
