// The frame of the page: which view is shown, who is logged in, and whether the node answers.

import { aclsView } from "./acls.js";
import { activityView } from "./activity.js";
import { ask, Failure, logIn, logOut } from "./api.js";
import { brokersView, brokerView } from "./brokers.js";
import { noteNode } from "./changes.js";
import { clientsView } from "./clients.js";
import { controlsView } from "./controls.js";
import { deletedView } from "./deleted.js";
import { diagnosesView, watchDiagnoses } from "./diagnoses.js";
import { h, nodes, part, patch } from "./dom.js";
import { field, form, input } from "./forms.js";
import { groupsView, groupView } from "./groups.js";
import { watchHealth } from "./health.js";
import { poll } from "./poll.js";
import { requestsView } from "./requests.js";
import { address, current } from "./route.js";
import { schemasView, subjectView } from "./schemas.js";
import { duration, line, plain } from "./text.js";
import { topicsView, topicView } from "./topics.js";
import { transactionsView } from "./transactions.js";
import { badge, button, empty, heading, problem } from "./widgets.js";

/**
 * A section with a `parent` is reached from that one, and has no link in the navigation.
 * @type {{ id: string, title: string, all: (scope: Scope) => Child, one?: (scope: Scope, name: string) => Child,
 *   parent?: string }[]}
 */
const SECTIONS = [
  { id: "topics", title: "Topics", all: topicsView, one: topicView },
  { id: "deleted", title: "Deleted topics", all: deletedView, parent: "topics" },
  { id: "groups", title: "Groups", all: groupsView, one: groupView },
  { id: "schemas", title: "Schemas", all: schemasView, one: subjectView },
  { id: "transactions", title: "Transactions", all: transactionsView },
  { id: "brokers", title: "Brokers", all: brokersView, one: brokerView },
  { id: "clients", title: "Clients", all: clientsView },
  { id: "acls", title: "ACLs", all: aclsView },
  { id: "activity", title: "Activity", all: activityView },
  { id: "requests", title: "Requests", all: requestsView },
  { id: "diagnoses", title: "Diagnoses", all: diagnosesView },
  { id: "controls", title: "Controls", all: controlsView },
];

const main = part("main");
const forever = new AbortController().signal;
/** Undefined until the node has answered, and null while it wants a login. @type {NodeInfo | null | undefined} */
let node;
let view = new AbortController();
/** Ends when the user or the cluster changes. */
let session = new AbortController();

// Asking without credentials again would only fill the node's log.
poll(forever, askNode, { rests: () => node === null });
addEventListener("hashchange", () => {
  if (!node) return;
  show(node);
  patch(part("#toast"));
  scrollTo(0, 0);
  main.focus({ preventScroll: true });
});
addEventListener("keydown", (event) => {
  const search = main.querySelector("input[type=search]");
  const isTyping = document.activeElement?.matches("input:not([type=checkbox]), textarea, select");
  if (event.key !== "/" || event.ctrlKey || event.metaKey || isTyping || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
});
part("#skip").onclick = () => main.focus();

async function askNode() {
  const asked = node;
  try {
    const answer = await ask("node", {}, forever);
    // The user may have logged out meanwhile.
    if (node === asked) enter(answer);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    // That credentials are wanted, the form says itself. That no user can have any, only the node knows.
    if (error.status === 401) return leave(error.message.includes("HTTP Basic") ? "" : error.message);
    patch(part("#banner"), h("p", {}, line(error.message, 1000), " The page keeps trying."));
  }
}

/** @param {NodeInfo} answer */
function enter(answer) {
  const isOther = answer.user !== node?.user || answer.controls !== node?.controls
    || answer.cluster_id !== node?.cluster_id || answer.schemas !== node?.schemas || answer.writes !== node?.writes
    || answer.node_id !== node?.node_id;
  node = answer;
  noteNode(node);
  patch(part("#banner"));
  patch(part("#session"),
    node.ahead_ms > 0 && badge(`clock +${duration(node.ahead_ms)}`, "busy"),
    h("span", { class: "node" }, `node ${node.node_id}`),
    node.user !== null && [h("strong", {}, line(node.user, 40)), button("Log out", () => leave(""))]);
  if (!isOther) return;
  session.abort();
  session = new AbortController();
  watchDiagnoses(session.signal);
  watchHealth(session.signal, node);
  show(node);
}

/** @param {NodeInfo} node */
function show(node) {
  const { section, name, query } = current();
  const found = SECTIONS.find(({ id }) => id === section);
  const linked = SECTIONS.filter(({ id, parent }) => (id === "controls" || id === "schemas" ? node[id] : !parent));
  patch(part("header nav"), linked.map(({ id, title }) =>
    h("a", { href: address(id), "aria-current": id === (found?.parent ?? section) && "page" }, title)));
  replace(name === undefined ? found?.title ?? "Not found" : plain(name), (signal) => {
    const content = name === undefined
      ? found?.all({ node, query, signal }) : found?.one?.({ node, query, signal }, name);
    return content ?? [heading("Not found"), empty("There is no view at this address.")];
  });
}

/** Forgets the user and all that was shown, and asks for a login. @param {string} why */
function leave(why) {
  logOut();
  node = null;
  session.abort();
  for (const selector of ["header nav", "#session", "#banner", "#toast"]) patch(part(selector));
  const user = input({ required: true, autocomplete: "username" });
  const password = input({ type: "password", autocomplete: "current-password" });
  const submit = async () => {
    logIn(user.value, password.value);
    try {
      enter(await ask("node", {}, forever));
    } catch (error) {
      logOut();
      throw error;
    }
    main.focus();
    return null;
  };
  replace("Log in", () => h("div", { class: "login card" }, h("h1", {}, "Log in"),
    h("p", {}, "Use the name and password of a Kafka user (PLAIN or SCRAM). The page shows what that user may read."),
    why && problem(why),
    form("Log in", submit, field("User", user), field("Password", password))));
  user.focus();
}

/** @param {string} title @param {(signal: AbortSignal) => Child} content */
function replace(title, content) {
  view.abort();
  view = new AbortController();
  document.title = `${title} · Ottla`;
  main.replaceChildren(...nodes(content(view.signal)));
}
