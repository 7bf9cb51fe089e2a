// Says what a list is missing, so that a part is never taken for the whole.

import { counted, digits, ranges } from "./text.js";
import { notice } from "./widgets.js";

/** "broker 2" or "brokers 2–3". @param {number[]} ids */
export const brokerNames = (ids) => `broker${ids.length === 1 ? "" : "s"} ${ranges(ids)}`;

/** Whether entries may exist that the node could not even list. @param {Missing} missing */
export const isIncomplete = ({ unreached, no_coordinator }) => unreached.length > 0 || no_coordinator;

/**
 * The notice for a list of groups or transactions.
 * @param {Missing} missing @param {string} noun @param {string} topic the coordinators' topic
 * @param {string} ofUnread what is missing of the entries that could not be described
 */
export function coordinatorNotice({ unreached, no_coordinator, unread }, noun, topic, ofUnread) {
  const sentences = [
    unreached.length > 0 && `The ${noun}s of ${brokerNames(unreached)} are missing: no response, or still loading.`,
    no_coordinator && `The ${noun}s in the unavailable partitions of ${topic} are missing: they have no coordinator.`,
    unread > 0 && `No coordinator described ${counted(unread, noun)}, so ${ofUnread}.`,
  ].filter(Boolean);
  return sentences.length > 0 && notice(`This list is incomplete. ${sentences.join(" ")}`);
}

/**
 * The notice for what brokers observe of their clients.
 * @param {{ unreached: number[], more?: number }} list @param {string} plural
 */
export function observationNotice({ unreached, more = 0 }, plural) {
  const sentences = [
    unreached.length > 0 && `The ${plural} of ${brokerNames(unreached)} are missing: no response, `
      + "or started without --diagnoses or --ui.",
    more > 0 && `A limit leaves out ${digits(more)} of the ${plural}.`,
  ].filter(Boolean);
  return sentences.length > 0 && notice(`This list is incomplete. ${sentences.join(" ")}`);
}
