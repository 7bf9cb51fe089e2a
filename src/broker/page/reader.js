// Which records of a topic are on the page: those between two offsets in each partition. A page grows at one of these
// edges, and the pages on either side begin at them, so no record is skipped or repeated.

import { ask } from "./api.js";

const PAGE_ROWS = 50;
const ROWS_MAX = 200;
// After so many calls in a row that did not reach the end, following jumps there.
const CATCH_UP_CALLS_MAX = 10;
const PENDING_PARTITIONS_MAX = 8;
// A search asks before it goes on beyond so many records.
const SEARCHED_MAX = 1_000_000;

/** @param {KafkaRecord} record */
export const place = (record) => `${record.partition}-${record.offset}`;

export class Reader {
  /** Oldest first. @type {KafkaRecord[]} */
  rows = [];
  /** The older edge and the newer one. @type {{ before: Cursor, cursor: Cursor } | null} */
  edges = null;
  /** How many offsets lie beyond each edge. */
  left = { older: 0, newer: 0 };
  /** The partitions that the last call on each side could not read. @type {Record<"older" | "newer", number[]>} */
  failed = { older: [], newer: [] };
  /** Why the last call could not read a partition, if its data is the reason. */
  failure = "";
  scanned = 0;
  /** Whether the next step should come at once. */
  isBusy = false;
  hasSkipped = false;
  #scannedMax = SEARCHED_MAX;
  #callsBehind = 0;
  /** A row that is shown beyond the older edge. @type {string | null} */
  #spared = null;

  /**
   * @param {Selected} selected @param {From} from
   * @param {number[]} [unplaced] partitions that had no leader for an earlier page, so that `from` lacks their offsets
   */
  constructor(selected, from, unplaced = []) {
    this.unplaced = unplaced;
    this.selected = selected;
    this.from = from;
    this.isSearch = Boolean(selected.search || selected.filter);
    /** The side on which the page is filled. @type {"older" | "newer"} */
    this.side = from === "latest" || (typeof from === "object" && "before" in from) ? "older" : "newer";
  }

  get unavailable() {
    return [...this.failed.older, ...this.failed.newer];
  }

  get #isShort() {
    return !this.edges || (this.left[this.side] > 0 && this.rows.length < PAGE_ROWS);
  }

  /** Whether a search has stopped before the page was full. */
  get isPaused() {
    return this.isSearch && this.#isShort && this.scanned >= this.#scannedMax;
  }

  get isFilling() {
    return this.#isShort && !this.isPaused;
  }

  pause() {
    this.#scannedMax = this.scanned;
  }

  resume() {
    this.#scannedMax = this.scanned + SEARCHED_MAX;
  }

  /** Reads on, if there is something to read. @param {"follow" | "stay"} mode @param {AbortSignal} signal */
  async step(mode, signal) {
    await this.#settlePending(signal);
    this.isBusy = false;
    if (!this.#isShort && this.failed[this.side].length && this.rows.length < PAGE_ROWS) {
      await this.#read(this.side, PAGE_ROWS - this.rows.length, signal);
    }
    if (this.isFilling) {
      const scanned = await this.#read(this.side, PAGE_ROWS - this.rows.length, signal);
      this.isBusy = scanned > 0 && this.isFilling;
    } else if (mode === "follow" && this.#callsBehind >= CATCH_UP_CALLS_MAX && !this.isSearch) {
      this.edges = null;
      this.#callsBehind = 0;
      this.hasSkipped = true;
      await this.#read("older", PAGE_ROWS, signal);
    } else if (mode === "follow") {
      const scanned = await this.#read("newer", ROWS_MAX, signal);
      this.isBusy = scanned > 0 && this.left.newer > 0;
      this.#callsBehind = this.isBusy ? this.#callsBehind + 1 : 0;
    }
  }

  /** @param {"older" | "newer"} side @param {number} limit @param {AbortSignal} signal */
  async #read(side, limit, signal) {
    const { edges } = this;
    const answer = await ask("records", { ...this.selected, from: this.#beyond(side), limit }, signal);
    if (signal.aborted) return 0;
    const { records, before, cursor, older, newer } = answer;
    // A partition that had no leader at first has no place between the edges, so the page is read anew.
    if (edges && this.unavailable.some((it) => it in cursor && !(it in edges.cursor))) {
      this.edges = null;
      this.scanned = 0;
      return 0;
    }
    if (!edges) {
      this.failed = { older: [], newer: [] };
      this.rows = records;
      this.edges = { before, cursor };
      this.left = { older, newer };
    } else if (side === "older") {
      this.rows = [...records, ...this.rows];
      edges.before = before;
      this.left.older = older;
    } else {
      this.rows = [...this.rows, ...records];
      edges.cursor = cursor;
      this.left.newer = newer;
    }
    this.failed[side] = answer.unavailable;
    this.failure = answer.failure ?? "";
    this.scanned += answer.scanned;
    return answer.scanned;
  }

  /** @param {"older" | "newer"} side @returns {From} */
  #beyond(side) {
    if (!this.edges) return this.from;
    return side === "older" ? { before: this.edges.before } : { cursor: this.edges.cursor };
  }

  /** The page beside this one. @param {"older" | "newer"} side */
  turn(side) {
    const unplaced = this.unavailable.filter((it) => !(it in (this.edges?.cursor ?? {})));
    return new Reader(this.selected, this.#beyond(side), [...new Set([...this.unplaced, ...unplaced])]);
  }

  /**
   * Leaves the oldest rows of those that are followed to the older page.
   * @param {string | null | undefined} spared the place of one that stays
   */
  trim(spared) {
    const dropped = this.rows.splice(0, Math.max(0, this.rows.length - ROWS_MAX));
    for (const record of dropped.filter((it) => place(it) !== this.#spared)) {
      if (!this.edges) break;
      const { before } = this.edges;
      before[record.partition] = Math.max(before[record.partition] ?? 0, record.offset + 1);
      this.left.older++;
    }
    const kept = dropped.find((record) => place(record) === spared);
    if (kept) this.rows.unshift(kept);
    this.#spared = kept ? place(kept) : null;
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
        { ...this.selected, partition, from: { offset }, limit: ROWS_MAX }, signal);
      const again = new Map(records.map((record) => [place(record), record]));
      this.rows = this.rows.map((record) => again.get(place(record)) ?? record);
    }
  }
}
