// A group's recent rebalances, with their causes.

import { ask } from "./api.js";
import { observationNotice } from "./missing.js";
import { live, SLOW_MS } from "./poll.js";
import { absent, line, time } from "./text.js";
import { empty, footer, section, table } from "./widgets.js";

/** The coordinator keeps this many for a group. */
const KEPT = 20;

/**
 * The section is hidden, and asks for nothing, until `show(true)`.
 * @param {AbortSignal} signal @param {string} group
 */
export function rebalancesSection(signal, group) {
  let isShown = false;
  const list = live(signal, async (signal) => {
    if (!isShown) return empty("Loading…");
    const { rebalances, unreached } = await ask("rebalances", { group }, signal);
    return [
      observationNotice({ unreached }, "rebalances"),
      rebalances.length ? rows(rebalances) : empty("No rebalance is recorded. A broker forgets them when it restarts."),
      rebalances.length >= KEPT && footer(`Only the last ${KEPT} are kept.`),
    ];
  }, { pause: () => SLOW_MS });
  const element = Object.assign(section("Recent rebalances", list.element), { hidden: true });
  const show = (/** @type {boolean} */ isWanted) => {
    if (isWanted === isShown) return;
    isShown = isWanted;
    element.hidden = !isShown;
    list.refresh();
  };
  return { element, show };
}

/** @param {Rebalance[]} rebalances */
function rows(rebalances) {
  return table("Rebalances", rebalances, (it) => `${it.time_ms} ${it.member}`, [
    { title: "Time", kind: "tight", by: (it) => it.time_ms, cell: (it) => time(it.time_ms) },
    { title: "Cause", cell: (it) => line(it.cause, 1000) },
    { title: "Client id", cell: (it) => (it.client_id ? line(it.client_id, 80) : absent()) },
    { title: "Member id", cell: (it) => (it.member ? line(it.member) : absent()) },
  ]);
}
