// The open transactions that hold a group back, and how to end them.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { address } from "./route.js";
import { block, counted, duration, line } from "./text.js";
import { fenceButton } from "./transactions.js";
import { bootstrapServers } from "./welcome.js";
import { assigned, notice } from "./widgets.js";

const SHOWN_MAX = 3;
/** The commands are made to be pasted into a shell, so a name with other characters is left to the user to quote. */
const SHELL_WORD = /^\w[\w.:@-]{0,248}$/;

/** @param {NodeInfo} node @param {Blocker[]} blockers @param {AbortSignal} signal */
export async function blockerNotices(node, blockers, signal) {
  if (!blockers.length) return null;
  const { brokers } = await ask("brokers", {}, signal);
  const command = (/** @type {string} */ words) =>
    h("pre", {}, block(`ottla kafka-transactions --bootstrap-server ${bootstrapServers(brokers)} ${words}`));
  const more = blockers.length - SHOWN_MAX;
  return h("div", {},
    blockers.slice(0, SHOWN_MAX).map((it) => h("div", { class: "card blocker", "data-key": JSON.stringify(it.id) },
      h("h2", {}, it.id === null ? "Behind an open transaction"
        : ["Behind the open transaction of ", h("a", { href: address("transactions", undefined, { search: it.id }) },
          line(it.id))]),
      h("div", {}, it.age_ms !== null && `It has been open for ${duration(it.age_ms)}`,
        it.timeout_ms !== null && `, and times out after ${duration(it.timeout_ms)}. `,
        "Until it ends, consumers with isolation.level=read_committed cannot read ",
        `${counted(it.records, "record")} in:`),
      h("div", {}, assigned(it.partitions)),
      remedy(node, it, command))),
    more > 0 && notice(`The group is also behind ${counted(more, "more transaction")}.`));
}

/** @param {NodeInfo} node @param {Blocker} blocker @param {(words: string) => Child} command */
function remedy({ controls }, { id, partitions }, command) {
  const word = (/** @type {string} */ name, /** @type {string} */ other) => (SHELL_WORD.test(name) ? name : other);
  const advice = (/** @type {Child[]} */ ...text) => h("div", { class: "advice" }, text);
  if (id === null) {
    return [advice("Its transactional id is unknown: you may not describe it, its coordinator does not respond, or ",
      "the transaction is hanging. To find a hanging one:"),
    command(`find-hanging --topic ${word(partitions[0].topic, "TOPIC")}`)];
  }
  const how = ["Let the producer of ", line(id, 80), " commit or abort. Fencing it aborts the transaction"];
  return controls ? [advice(how, "."), h("div", {}, fenceButton(id))]
    : [advice(how, ":"), command(`forceTerminateTransaction --transactionalId ${word(id, "ID")}`)];
}
