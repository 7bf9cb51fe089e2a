// How the conditions of partitions are named and explained, the worst first.

import { digits } from "./text.js";
import { badge } from "./widgets.js";

/** @type {Record<Condition, { label: string, tone: string, meaning: string }>} */
export const CONDITIONS = {
  offline: { label: "offline", tone: "bad solid",
    meaning: "Such a partition has no leader, so nobody can read or write it." },
  below_min_isr: { label: "below min.insync.replicas", tone: "bad",
    meaning: "Such a partition rejects writes with acks=all." },
  under_replicated: { label: "under-replicated", tone: "busy",
    meaning: "Such a partition has a leader, but one of its replicas is down or lagging." },
};
export const CONDITION_IDS = /** @type {Condition[]} */ (Object.keys(CONDITIONS));
export const OFFLINE_REPLICA_ADVICE = "The broker’s log has the cause. Fix it, and restart the broker if the replica "
  + "stays offline.";

/** @param {Condition} id */
export const conditionBadge = (id) => badge(CONDITIONS[id].label, CONDITIONS[id].tone);

/** @param {Record<Condition, number>} counts */
export const conditionBadges = (counts) => CONDITION_IDS.map((id) =>
  counts[id] > 0 && badge(`${digits(counts[id])} ${CONDITIONS[id].label}`, CONDITIONS[id].tone));
