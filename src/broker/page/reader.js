// Which records of a topic are on the page: the newest ones, which may be followed, or a page from a position on.

import { ask } from "./api.js";

const PAGE_ROWS = 50;
const ROWS_MAX = 200;
// After so many calls in a row that did not reach the end, following jumps there.
const CATCH_UP_CALLS_MAX = 10;
const PENDING_PARTITIONS_MAX = 8;

/** @param {KafkaRecord} record */
export const place = (record) => `${record.partition}-${record.offset}`;

export class Reader {
  /** Newest first if it began at "latest", else oldest first. @type {KafkaRecord[]} */
  rows = [];
  /** @type {Cursor | null} */
  cursor = null;
  /** @type {number[]} */
  unavailable = [];
  scanned = 0;
  more = true;
  /** Whether the next step should come at once. */
  isBusy = false;
  hasSkipped = false;
  #callsBehind = 0;

  /** @param {{ topic: string, partition?: number, search?: string }} filter @param {From} from */
  constructor(filter, from) {
    this.filter = filter;
    this.from = from;
  }

  /** Reads on, if there is something to read. @param {"follow" | "stay"} mode @param {AbortSignal} signal */
  async step(mode, signal) {
    await this.#settlePending(signal);
    const isPageOpen = () => this.from !== "latest" && this.more && this.rows.length < PAGE_ROWS;
    if (this.cursor && mode === "stay" && !isPageOpen()) {
      this.isBusy = false;
      return;
    }
    const jumps = mode === "follow" && this.#callsBehind >= CATCH_UP_CALLS_MAX && !this.filter.search;
    const from = this.cursor && !jumps ? { cursor: this.cursor } : this.from;
    const limit = this.cursor && mode === "follow" ? ROWS_MAX : PAGE_ROWS;
    const answer = await ask("records", { ...this.filter, from, limit }, signal);
    if (signal.aborted) return;
    const known = new Set(this.rows.map(place));
    const fresh = answer.records.filter((record) => !known.has(place(record)));
    this.rows = this.from === "latest" ? [...fresh.reverse(), ...this.rows] : [...this.rows, ...fresh];
    ({ cursor: this.cursor, more: this.more, unavailable: this.unavailable } = answer);
    this.scanned += answer.scanned;
    this.hasSkipped ||= jumps;
    this.#callsBehind = answer.more && !jumps ? this.#callsBehind + 1 : 0;
    this.isBusy = answer.scanned > 0 && (mode === "follow" ? answer.more : isPageOpen());
  }

  /** The page after this one. */
  next() {
    return new Reader(this.filter, this.cursor ? { cursor: this.cursor } : this.from);
  }

  /**
   * Drops the oldest rows of those that are followed. What a page has too many, one of each of thousands of partitions,
   * is left to the next page.
   * @param {string | null | undefined} spared the place of one that stays
   */
  trim(spared) {
    if (this.from === "latest") {
      this.rows = this.rows.filter((record, at) => at < ROWS_MAX || place(record) === spared);
    } else if (this.cursor) {
      for (const { partition, offset } of this.rows.splice(ROWS_MAX)) {
        this.cursor[partition] = Math.min(this.cursor[partition], offset);
        this.more = true;
      }
    }
  }

  /** Records of open transactions are read again, until they are committed or aborted. @param {AbortSignal} signal */
  async #settlePending(signal) {
    /** @type {Map<number, number>} */
    const first = new Map();
    for (const { transaction, partition, offset } of this.rows) {
      if (transaction === "pending") first.set(partition, Math.min(offset, first.get(partition) ?? offset));
    }
    for (const [partition, offset] of [...first].slice(0, PENDING_PARTITIONS_MAX)) {
      const { records } = await ask("records",
        { ...this.filter, partition, from: { offset }, limit: ROWS_MAX }, signal);
      const again = new Map(records.map((record) => [place(record), record]));
      this.rows = this.rows.map((record) => again.get(place(record)) ?? record);
    }
  }
}
