// The health line above every view. It claims health only after a current response from a node with current metadata.

import { ask, Failure } from "./api.js";
import { CONDITION_IDS, CONDITIONS } from "./conditions.js";
import { diagnosisCount, latestDiagnoses, onDiagnoses } from "./diagnoses.js";
import { isDismissed } from "./dismissed.js";
import { h, part, patch } from "./dom.js";
import { brokerNames } from "./missing.js";
import { poll } from "./poll.js";
import { address } from "./route.js";
import { counted, line } from "./text.js";

/** The node waits five seconds for a frozen broker, so a response that takes longer than this is overdue. */
const OVERDUE_MS = 7000;

/** Undefined until the first response, and null while there is no current one. @type {Health | null | undefined} */
let latest;

export const latestHealth = () => latest;

/** Keeps the line current until `signal` ends. @param {AbortSignal} signal @param {NodeInfo} node */
export function watchHealth(signal, { node_id }) {
  const draw = () => patch(part("#health"), h("ul", {}, [...cluster(node_id), diagnoses()]));
  const update = (/** @type {Health | null} */ health) => {
    if (signal.aborted) return;
    latest = health;
    draw();
  };
  signal.addEventListener("abort", () => {
    latest = undefined;
    patch(part("#health"));
  });
  onDiagnoses(signal, draw);
  poll(signal, async (signal) => {
    const overdue = setTimeout(update, OVERDUE_MS, null);
    try {
      update(await ask("health", {}, signal));
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      update(null);
    } finally {
      clearTimeout(overdue);
    }
  });
}

/** @param {string} key @param {string} tone @param {Child} text @param {string} [href] */
const item = (key, tone, text, href) =>
  h("li", { "data-key": key, class: tone }, href ? h("a", { href }, text) : text);

/** @param {number} nodeId */
function cluster(nodeId) {
  if (latest === undefined) return [item("state", "absent", "Checking the cluster…")];
  if (latest === null) return [item("state", "bad", `Health unknown: node ${nodeId} does not report it`)];
  const { stale, has_controller, down, unreached, restricted, partitions, disks, failed_coordinators, corrupt } = latest;
  const brokers = address("brokers");
  const problems = [
    stale !== null && item("stale", "bad", `Health unknown: the metadata of node ${nodeId} may be stale`, brokers),
    !has_controller && item("controller", "bad", "No active controller", brokers),
    down.length > 0 && item("down", "bad", `${counted(down.length, "broker")} down`, brokers),
    unreached.length > 0 && item("unreached", "bad", `No response from ${brokerNames(unreached)}`, brokers),
    restricted.length > 0 && item("restricted", "busy", `Limited view of ${brokerNames(restricted)}`, brokers),
    failed_coordinators > 0
      && item("coordinators", "bad", `${counted(failed_coordinators, "coordinator")} offline`, brokers),
    corrupt > 0 && item("corrupt", "bad", `${counted(corrupt, "corrupt replica")} on broker ${nodeId}`, brokers),
    ...CONDITION_IDS.map((id) => partitions[id] > 0 && item(id, id === "under_replicated" ? "busy" : "bad",
      `${counted(partitions[id], "partition")} ${CONDITIONS[id].label}`,
      address("topics", undefined, { condition: id }))),
    ...disks.map(({ broker, fault, paths }) => item(`${fault} ${broker}`, "bad",
      [`Disk ${fault} on broker ${broker}`, fault === "offline" && paths.length > 0 && [": ", line(paths.join(", "))]],
      address("brokers", `${broker}`))),
    ...latest.offline_replicas.map(({ broker, count }) =>
      item(`replicas ${broker}`, "bad", `${counted(count, "replica")} offline on broker ${broker}`, brokers)),
  ].filter(Boolean);
  return problems.length ? problems : [item("state", "good", "No known problems", brokers)];
}

function diagnoses() {
  const list = latestDiagnoses();
  const href = address("diagnoses");
  if (!list || latest === null) return null;
  if (list instanceof Failure) return item("diagnoses", "busy", "Diagnoses unknown", href);
  const dismissed = list.diagnoses.filter(isDismissed).length;
  const count = list.diagnoses.length - dismissed + list.more;
  const without = list.unreached.length ? ` (without ${brokerNames(list.unreached)})` : "";
  const counts = [count && diagnosisCount(count), dismissed && `${diagnosisCount(dismissed)} dismissed`];
  const text = counts.filter(Boolean).join(", ") || "No diagnoses";
  return item("diagnoses", count ? "busy" : "absent", `${text}${without}`, href);
}
