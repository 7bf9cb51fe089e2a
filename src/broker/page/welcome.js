// The list of topics while there are none: how to make one, and how to connect.

import { ask } from "./api.js";
import { toned } from "./changes.js";
import { h } from "./dom.js";
import { openCreator } from "./manage.js";
import { block } from "./text.js";
import { empty } from "./widgets.js";

/** @param {Scope} scope @param {AbortSignal} signal */
export async function welcome({ node }, signal) {
  if (!node.may_create_topics) {
    return empty("There is no topic that you may see. Ask an administrator for the permission DESCRIBE or CREATE.");
  }
  const { brokers } = await ask("brokers", {}, signal);
  const [listeners, servers] = [listenersOf(brokers), bootstrapServers(brokers)];
  const tool = (/** @type {string} */ name) => `ottla kafka-${name} --bootstrap-server ${servers} --topic orders`;
  const code = (/** @type {string[]} */ ...lines) => h("pre", {}, block(lines.join("\n")));
  const step = (/** @type {string} */ title, /** @type {Child[]} */ ...content) =>
    h("li", {}, h("h3", {}, title), content);
  return h("div", { class: "card welcome" },
    h("h2", {}, "There are no topics to show yet"),
    h("ol", {},
      step("Create a topic", node.writes
        ? h("p", {}, toned("Create the first topic", openCreator, "primary"))
        : [h("p", {}, "This page is read-only. Start the node with ", h("code", {}, "--ui-write"),
          " to do it here, or run:"), code(`${tool("topics")} --create`)]),
      step("Produce a record",
        h("p", {}, node.writes ? "Use the button on the topic’s page, or run:" : "It appears here as it arrives."),
        code(`echo hello | ${tool("console-producer")}`)),
      step("Connect your application", h("p", {}, "Any Kafka client works."),
        listeners.length > 1
          ? code(...listeners.flatMap(([listener, at]) => [`# ${listener}`, `bootstrap.servers=${at}`]))
          : code(`bootstrap.servers=${listeners[0]?.[1] ?? servers}`))));
}

/** Each listener's name and its addresses. @param {Broker[]} brokers */
function listenersOf(brokers) {
  const endpoints = brokers.flatMap((it) => it.endpoints.map((endpoint) => endpoint.split("://")));
  return [...new Set(endpoints.map(([listener]) => listener))].map((listener) =>
    [listener, endpoints.filter(([name]) => name === listener).map(([, at]) => at).join(",")]);
}

/** The value of --bootstrap-server in a command that the web UI suggests. @param {Broker[]} brokers */
export function bootstrapServers(brokers) {
  // The commands are made to be pasted into a shell, so an address with other characters is left out.
  const usable = listenersOf(brokers).map(([, at]) => at).filter((at) => /^[\w.:,-]+$/.test(at));
  return usable.find((at) => /^(localhost|127\.)/.test(at)) ?? usable[0] ?? "HOST:PORT";
}
