// The clients that are connected to any broker, and their software.

import { ask } from "./api.js";
import { flagToggle, paged, searchBox } from "./list.js";
import { observationNotice } from "./missing.js";
import { live, SLOW_MS } from "./poll.js";
import { absent, counted, line, number, ranges, time } from "./text.js";
import { empty, footer, heading, table } from "./widgets.js";

/** The connections of one row. They agree in client id, software, user and host. @typedef {Connection[]} Client */

/** @param {Scope} scope */
export function clientsView(scope) {
  const { query } = scope;
  /** @type {Answers["clients"] | undefined} */
  let list;
  let isRedraw = false;
  // Searching and paging use the last response, because each query reaches every broker.
  const redraw = () => {
    isRedraw = true;
    refresh();
  };
  /** @type {ReturnType<typeof live>} */
  const { element, refresh } = live(scope.signal, async (signal) => {
    const kept = isRedraw && list;
    isRedraw = false;
    list = kept || await ask("clients", {}, signal);
    return [observationNotice(list, "connections"), content(query, list.clients, redraw)];
  }, { pause: () => SLOW_MS });
  return [heading("Clients", flagToggle(query, "each", "Each connection", redraw),
    searchBox(scope, "Search clients", redraw)), element];
}

/** @param {URLSearchParams} query @param {Connection[]} connections @param {() => unknown} redraw */
function content(query, connections, redraw) {
  const search = query.get("search") ?? "";
  const found = connections.filter(({ client_id, software, user, address, listener }) =>
    [client_id, software, user, address, listener].some((it) => it?.toLowerCase().includes(search.toLowerCase())));
  if (!found.length) return search ? empty("Nothing matches “", line(search), "”.") : empty("No client to show.");
  const clients = grouped(found);
  const isEach = query.has("each");
  const rows = isEach ? clients.flat().map((it) => [it]) : clients;
  const key = (/** @type {Client} */ [it]) => (isEach ? `${it.node} ${it.listener} ${it.address}` : identity(it));
  return [
    paged(query, "skip", rows, redraw, (rows, slice) => table("Clients", rows, key, [
      { title: "Client id", cell: ([it]) => line(it.client_id) },
      { title: "Software", cell: ([it]) => (it.software === null ? absent("not reported") : line(it.software)) },
      { title: "User", cell: ([it]) => (it.user === null ? absent() : line(it.user, 80)) },
      { title: isEach ? "Address" : "Host", cell: ([it]) => line(isEach ? it.address : host(it)) },
      { title: "Listener", cell: (all) => line([...new Set(all.map((it) => it.listener))].join(", ")) },
      { title: "Brokers", cell: (all) => ranges(all.map((it) => it.node)) },
      { title: "Since", kind: "tight", by: since, cell: (all) => time(since(all)) },
      { title: "Connections", kind: "number", cell: (all) => number(all.length) },
    ], slice)),
    footer(`${counted(clients.length, "client")} with ${counted(found.length, "connection")}`),
  ];
}

/** @param {Connection[]} connections */
function grouped(connections) {
  /** @type {Map<string, Client>} */
  const clients = new Map();
  for (const it of connections) {
    if (!clients.has(identity(it))) clients.set(identity(it), []);
    clients.get(identity(it))?.push(it);
  }
  return [...clients].sort(([a], [b]) => a.localeCompare(b)).map(([, client]) => client);
}

/** @param {Connection} it */
const identity = (it) => JSON.stringify([it.client_id, it.software, it.user, host(it)]);

/** @param {Connection} connection */
const host = ({ address }) => address.replace(/:\d+$/, "");

/** @param {Client} client */
const since = (client) => client.reduce((first, it) => Math.min(first, it.connected_ms), Infinity);
