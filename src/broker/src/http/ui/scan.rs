//! Merges the partitions of a topic by time, towards newer or older records. It runs on the blocking pool.
//!
//! Timestamps need not rise with offsets. So a record is ranked by the latest timestamp up to it in its partition, as
//! in Kafka's time index, and a partition's records keep their order. Kafka cannot fetch backwards, so older records
//! are read in windows, each of which is one fetch that must reach the cursor.
//!
//! Invariant: a cursor passes a record only once the record is shown, or is not selected. So the pages on either side
//! of a cursor neither skip nor repeat a record, whatever the timestamps are.

use super::allowance::Allowance;
use super::batches::{Copied, DECOMPRESSED_BYTES_MAX, Readable, Stored, Unreadable, batches};
use super::content::Content;
use super::shown::Shown;
use ottla_base::work_memory::{self, Reservation};
use ottla_net::time::Instant;
use ottla_protocol::messages::fetch_response::PartitionData;
use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

/// No more records are added to a response once it uses this much memory, or less on a small node.
const SHOWN_BYTES_MAX: usize = 4 << 20;
/// The maximum number of partitions in one round of fetches.
const PARTITIONS_PER_ROUND_MAX: usize = 128;
/// How many records of a window a search keeps. The others are left to the next window.
const WINDOW_RECORDS_MAX: usize = 20_000;
/// How much memory those records may take, unless there is only one.
const WINDOW_KEPT_BYTES_MAX: usize = 4 << 20;
/// The next window is made larger if the last one had fewer bytes than this.
const WINDOW_BYTES: usize = 256 << 10;
/// After a record with an unknown schema, this many more are read, so that their schemas are looked up together.
const LOOKAHEAD_RECORDS: usize = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Newer,
    Older,
}

impl Direction {
    /// Converts a timestamp, partition or offset to a rank. The scan visits lower ranks first.
    fn rank(self, number: i64) -> i64 {
        match self {
            Direction::Newer => number,
            Direction::Older => !number,
        }
    }
}

/// A query's position in one partition.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cursor {
    /// The cursor is between this offset and the one before it.
    pub at: i64,
    pub start: i64,
    /// The last stable offset.
    pub stable: i64,
    pub end: i64,
    pub has_failed: bool,
    /// Whether a fetch's size limit was too small for a complete batch.
    pub needs_larger_fetch: bool,
    /// How many offsets the next window has.
    span: i64,
    /// A lower bound for the rank of the partition's unread records, or `None` until a record has been read.
    frontier: Option<i64>,
    last_found: Option<i64>,
    /// Whether the partition is finished, because its next matching record does not fit into the response.
    is_done: bool,
}

impl Cursor {
    pub(super) fn new(at: i64, start: i64, stable: i64, end: i64) -> Cursor {
        Cursor { at: at.clamp(start, end), start, stable, end, ..Cursor::default() }
    }

    /// Returns how many offsets lie beyond the cursor.
    pub(super) fn left(&self, direction: Direction) -> i64 {
        match direction {
            Direction::Newer => self.end - self.at,
            Direction::Older => self.at - self.start,
        }
    }

    /// Returns the offset of the next fetch. Only a `read_committed` fetch reports aborted transactions, and it ends at
    /// the last stable offset, so a window never spans that offset.
    pub(super) fn fetch_offset(&self, direction: Direction) -> i64 {
        let lowest = if self.at > self.stable { self.stable.max(self.start) } else { self.start };
        match direction {
            Direction::Newer => self.at,
            Direction::Older => self.at.saturating_sub(self.span).max(lowest),
        }
    }

    pub(crate) fn is_decided(&self, direction: Direction) -> bool {
        self.fetch_offset(direction) < self.stable
    }

    fn reach(&mut self, rank: i64) -> i64 {
        *self.frontier.insert(self.frontier.map_or(rank, |frontier| frontier.max(rank)))
    }
}

/// The ranks of a record's time, partition and offset.
type SortKey = (i64, i64, i64);

#[derive(Debug)]
struct Found {
    partition: i32,
    record: Shown,
}

/// The limits of one walk through a partition. They are checked after each record, because decoding one can be slow.
struct Turn {
    share: Duration,
    /// The end of the query.
    deadline: Instant,
    /// The end of the share, which begins with the first check. Skipping to the cursor does not count.
    until: Option<Instant>,
    /// In a first turn, the fraction of the response at which the walk is paused for the other partitions.
    fill_max: Option<f64>,
    is_paused: bool,
}

impl Turn {
    fn is_over(&mut self) -> bool {
        let now = Instant::now();
        now >= self.deadline.min(*self.until.get_or_insert(now + self.share))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    First,
    AfterLookups,
}

/// The newest records of a window, oldest first.
struct Window {
    records: VecDeque<Copied>,
    /// The offset from which on no record of the window is missing in `records`.
    lowest: i64,
    memory: Reservation,
    bytes: usize,
}

impl Window {
    fn push(&mut self, stored: &Stored<'_>, count_max: usize) -> Readable<()> {
        let bytes = Copied::bytes_for(stored);
        while !self.records.is_empty()
            && (self.records.len() >= count_max || self.bytes + bytes > WINDOW_KEPT_BYTES_MAX)
        {
            self.drop_oldest();
        }
        if self.bytes + bytes > self.memory.bytes() {
            self.memory.grow_to((self.bytes + bytes).next_multiple_of(64 << 10))?;
        }
        let copied = Copied::new(stored);
        self.bytes += copied.bytes();
        self.records.push_back(copied);
        Ok(())
    }

    fn drop_oldest(&mut self) {
        if let Some(dropped) = self.records.pop_front() {
            self.bytes -= dropped.bytes();
            self.lowest = dropped.offset + 1;
        }
    }
}

#[derive(Debug)]
pub(super) struct Scan {
    pub cursors: BTreeMap<i32, Cursor>,
    pub direction: Direction,
    pub content: Content,
    pub allowance: Allowance,
    /// The first partition that has failed for its data, and the reason.
    pub failure: Option<(i32, Unreadable)>,
    /// The memory of the records at which the response is full.
    pub weight_max: usize,
    limit: usize,
    found: BTreeMap<SortKey, Found>,
    weight: usize,
    /// No later record can be added: this is the last one of a full response, or the first that was too large for it.
    bound: Option<SortKey>,
}

impl Scan {
    pub(super) fn new(
        mut cursors: BTreeMap<i32, Cursor>,
        direction: Direction,
        content: Content,
        limit: usize,
        allowance: Allowance,
    ) -> Scan {
        cursors.values_mut().for_each(|cursor| cursor.span = limit as i64);
        Scan {
            cursors,
            direction,
            content,
            allowance,
            failure: None,
            weight_max: SHOWN_BYTES_MAX.min(allowance.shown_bytes_max()),
            limit,
            found: BTreeMap::new(),
            weight: 0,
            bound: None,
        }
    }

    /// Returns the partitions that may still contribute a record, with the ranks of their frontier and their index.
    fn unfinished(&self) -> impl Iterator<Item = (Option<i64>, i64, i32)> {
        let is_unfinished = |it: &Cursor| !it.has_failed && !it.is_done && it.left(self.direction) > 0;
        let unfinished = self.cursors.iter().filter(move |(_, cursor)| is_unfinished(cursor));
        unfinished.map(|(index, cursor)| (cursor.frontier, self.direction.rank((*index).into()), *index))
    }

    pub(crate) fn has_read_each(&self) -> bool {
        self.unfinished().all(|(frontier, ..)| frontier.is_some())
    }

    /// Returns the partitions to fetch next, the one that is furthest behind first. A partition waits while it has a
    /// record that is ahead of another partition.
    pub(super) fn wanted(&self) -> Vec<i32> {
        let mut wanted: Vec<_> = self.unfinished().collect();
        wanted.sort_unstable();
        let floor = wanted.first().and_then(|(frontier, ..)| *frontier);
        wanted.retain(|(frontier, rank, index)| {
            let is_in_bound = self.bound.is_none_or(|bound| (*frontier, *rank) < (Some(bound.0), bound.1));
            is_in_bound && self.cursors[index].last_found <= floor
        });
        wanted.into_iter().map(|(.., index)| index).take(PARTITIONS_PER_ROUND_MAX).collect()
    }

    /// Returns the records, oldest first. Those that another partition may still precede are left to the next query.
    pub(super) fn finish(&mut self) -> Vec<Shown> {
        let floor = self.unfinished().filter_map(|(frontier, rank, _)| Some((frontier?, rank, i64::MAX))).min();
        while self.found.last_key_value().zip(floor).is_some_and(|((last, _), floor)| *last > floor) {
            self.discard_last_and_rewind();
        }
        let mut records: Vec<_> = std::mem::take(&mut self.found).into_values().map(|it| it.record).collect();
        if self.direction == Direction::Older {
            records.reverse();
        }
        records
    }

    /// Scans the responses for the partitions in `asked`. Each turn gets an equal share of `time`, and none is started after
    /// `deadline`. Returns false if no partition returned records or an error.
    ///
    /// Towards newer records and without a selection, each partition first fills only its share of the response, and
    /// continues after the others. Otherwise the first would fill all of it, with records that the others then displace.
    pub(super) fn consume(
        &mut self,
        asked: &[i32],
        fetched: Vec<PartitionData>,
        time: Duration,
        deadline: Instant,
    ) -> bool {
        let fetched: BTreeMap<_, _> = fetched.into_iter().map(|it| (it.partition_index, it)).collect();
        let share = time / asked.len().max(1) as u32;
        let is_shared = asked.len() > 1 && self.content.selects_all() && self.found.is_empty();
        let mut has_moved = false;
        let mut turns = asked.to_vec();
        for at in 0.. {
            let Some(&index) = turns.get(at).filter(|_| !has_moved || Instant::now() < deadline) else { break };
            if self.cursor(index).is_done {
                has_moved = true;
                continue;
            }
            let is_first = at < asked.len();
            let fill_max = (is_shared && is_first).then(|| (at + 1) as f64 / asked.len() as f64);
            let mut turn = Turn { share, deadline, until: None, fill_max, is_paused: false };
            let data = fetched.get(&index).filter(|data| data.error_code == 0);
            let walked = data.and_then(|data| self.walk(data, &mut turn).map_err(|why| self.fail(index, why)).ok());
            turns.extend(walked.filter(|_| turn.is_paused).map(|_| index));
            let cursor = self.cursor(index);
            cursor.has_failed = walked.is_none();
            // A paused walk may have ended with the last record of its response.
            cursor.needs_larger_fetch |= walked == Some(false) && is_first;
            has_moved |= walked != Some(false);
        }
        self.content.decoder.release();
        has_moved
    }

    pub(super) fn fail(&mut self, index: i32, why: Unreadable) {
        self.cursor(index).has_failed = true;
        self.failure.get_or_insert((index, why));
    }

    pub(super) fn give_up(&mut self, indexes: &[i32]) {
        indexes.iter().for_each(|index| self.cursor(*index).has_failed = true);
    }

    fn cursor(&mut self, index: i32) -> &mut Cursor {
        self.cursors.entry(index).or_default()
    }

    /// Scans a fetch response, and looks up the schemas that its records need. Returns whether it had anything to scan.
    fn walk(&mut self, data: &PartitionData, turn: &mut Turn) -> Readable<bool> {
        let mut attempt = Attempt::First;
        loop {
            let walked = work_memory::for_request(|| match self.direction {
                Direction::Newer => self.walk_forward(data, turn),
                Direction::Older => self.walk_back(data, turn, attempt),
            });
            // A walk that has failed may have noted schemas too, which must not precede those of the next partition.
            let has_looked_up = self.content.decoder.look_up(turn.deadline);
            let has_moved = walked??;
            if !has_looked_up {
                return Ok(has_moved);
            }
            attempt = Attempt::AfterLookups;
        }
    }

    /// Scans towards newer records, up to one with an unknown schema. Returns whether the cursor has advanced. A
    /// `read_committed` fetch ends at the last stable offset, so the cursor stays on its side of it between attempts.
    fn walk_forward(&mut self, data: &PartitionData, turn: &mut Turn) -> Readable<bool> {
        let index = data.partition_index;
        let before = *self.cursor(index);
        let mut bytes = 0;
        let mut unscanned = 0;
        for batch in batches(data, before.is_decided(Direction::Newer)) {
            let batch = batch?;
            let next_offset = batch.info.header.next_offset();
            if next_offset <= before.at {
                continue;
            }
            let flow = batch.for_each(index, |stored| {
                bytes += stored.record.size_in_bytes;
                if !(before.at..before.end).contains(&stored.offset) {
                    return Ok(Continue(()));
                } else if unscanned > 0 || !self.content.decoder.knows(&stored.record) {
                    self.content.decoder.want(&stored.record);
                    unscanned += 1;
                    return Ok(if unscanned > LOOKAHEAD_RECORDS { Break(()) } else { Continue(()) });
                }
                let is_selected = self.content.selects(stored)?;
                let cursor = self.cursor(index);
                let rank = cursor.reach(stored.timestamp);
                cursor.at = stored.offset + 1;
                let is_last = cursor.at == before.end;
                let is_rejected = is_selected && !self.offer(rank, stored)?;
                if is_last || is_rejected || turn.is_over() {
                    return Ok(Break(()));
                }
                let is_first = stored.offset == before.at;
                turn.is_paused =
                    turn.fill_max.is_some_and(|max| self.fill() >= max || (is_first && self.ends_with(index)));
                Ok(if turn.is_paused { Break(()) } else { Continue(()) })
            })?;
            if flow.is_break() || unscanned > 0 {
                return Ok(true);
            }
            // Compaction may have removed the last records of the batch.
            let cursor = self.cursor(index);
            cursor.at = cursor.at.max(next_offset.min(before.end));
            if cursor.at == before.end || bytes >= DECOMPRESSED_BYTES_MAX {
                break;
            }
        }
        Ok(self.cursor(index).at > before.at)
    }

    /// Scans towards older records. Returns whether the response contained a batch.
    fn walk_back(&mut self, data: &PartitionData, turn: &mut Turn, attempt: Attempt) -> Readable<bool> {
        let index = data.partition_index;
        let before = *self.cursor(index);
        let from = before.fetch_offset(Direction::Older);
        let count_max = if self.content.selects_all() { self.limit } else { WINDOW_RECORDS_MAX };
        let mut window = Window { records: VecDeque::new(), lowest: from, memory: Reservation::default(), bytes: 0 };
        let (mut first_offset, mut reached, mut bytes) = (None, from, 0);
        for batch in batches(data, before.is_decided(Direction::Older)) {
            let batch = batch?;
            let header = batch.info.header;
            if first_offset.is_none() {
                // The entire first batch is unpacked anyway, so including its earlier records is free.
                window.lowest = from.min(header.base_offset).max(before.start);
                first_offset = Some(header.base_offset);
            }
            _ = batch.for_each(index, |stored| {
                bytes += stored.record.size_in_bytes;
                if (before.start..before.at).contains(&stored.offset) {
                    window.push(stored, count_max)?;
                }
                Ok(if stored.offset + 1 >= before.at { Break(()) } else { Continue(()) })
            })?;
            reached = header.next_offset();
            if reached >= before.at || bytes >= DECOMPRESSED_BYTES_MAX {
                break;
            }
        }
        let Some(first_offset) = first_offset.filter(|_| reached > from) else { return Ok(false) };
        let span = before.at - from;
        if reached < before.at {
            self.cursor(index).span = (reached - from).min(span / 2).max(1);
            return Ok(true);
        }
        if self.keep_known(index, &mut window, attempt)? {
            let is_light = bytes < WINDOW_BYTES || first_offset >= before.at;
            self.cursor(index).span = if is_light { before.span.saturating_mul(4) } else { before.span };
            self.take_window(index, &window, turn)?;
        }
        Ok(true)
    }

    /// Returns whether the window can be scanned now. If it has unknown schemas, the first attempt only notes them. The
    /// next one keeps the newest records whose schemas are known by then.
    fn keep_known(&mut self, index: i32, window: &mut Window, attempt: Attempt) -> Readable<bool> {
        let decoder = &mut self.content.decoder;
        let mut known = 0;
        for copied in window.records.iter().rev() {
            if !decoder.knows(&copied.stored(index)?.record) {
                break;
            }
            known += 1;
        }
        if known < window.records.len() && attempt == Attempt::First {
            for copied in window.records.iter().rev() {
                decoder.want(&copied.stored(index)?.record);
            }
            return Ok(false);
        }
        (known..window.records.len()).for_each(|_| window.drop_oldest());
        Ok(true)
    }

    /// Scans backwards from the cursor, until time runs out or the response is full.
    fn take_window(&mut self, index: i32, window: &Window, turn: &mut Turn) -> Readable<()> {
        let mut lowest = window.lowest;
        let mut selected = Vec::new();
        let mut oldest = None;
        for copied in window.records.iter().rev() {
            let stored = copied.stored(index)?;
            oldest = Some(stored.timestamp);
            if self.content.selects(&stored)? {
                selected.push((stored.timestamp, stored));
            }
            if selected.len() == self.limit || (!self.content.selects_all() && turn.is_over()) {
                lowest = copied.offset;
                break;
            }
        }
        let mut latest = i64::MIN;
        for (time, _) in selected.iter_mut().rev() {
            latest = latest.max(*time);
            *time = latest;
        }
        for (time, stored) in selected {
            let cursor = self.cursor(index);
            let rank = cursor.reach(Direction::Older.rank(time));
            cursor.at = stored.offset;
            if !self.offer(rank, &stored)? || Instant::now() >= turn.deadline {
                return Ok(());
            }
        }
        let cursor = self.cursor(index);
        cursor.at = lowest;
        if let Some(time) = oldest {
            cursor.reach(Direction::Older.rank(time));
        }
        Ok(())
    }

    /// Returns the fraction of the response that is full.
    fn fill(&self) -> f64 {
        (self.found.len() as f64 / self.limit as f64).max(self.weight as f64 / self.weight_max as f64)
    }

    /// Whether the response has several records, and the last is from this partition. Other partitions may displace that.
    fn ends_with(&self, index: i32) -> bool {
        self.found.len() > 1 && self.found.last_key_value().is_some_and(|(_, last)| last.partition == index)
    }

    /// Adds a record that its cursor has just passed. Returns whether the partition may contribute more.
    fn offer(&mut self, rank: i64, stored: &Stored<'_>) -> Readable<bool> {
        let Stored { partition, offset, .. } = *stored;
        let place = (rank, self.direction.rank(partition.into()), self.direction.rank(offset));
        if self.bound.is_some_and(|bound| place > bound) {
            self.stop_at(partition, offset);
            return Ok(false);
        }
        let record = self.content.show(stored).inspect_err(|_| self.stop_at(partition, offset))?;
        self.weight += record.weight;
        self.found.insert(place, Found { partition, record });
        self.cursor(partition).last_found = Some(rank);
        while self.found.len() >= self.limit || self.weight > self.weight_max {
            self.bound = self.found.last_key_value().map(|(place, _)| *place);
            if self.found.len() <= 1 || (self.found.len() <= self.limit && self.weight <= self.weight_max) {
                break;
            }
            self.discard_last_and_rewind();
        }
        Ok(!self.cursor(partition).is_done)
    }

    fn discard_last_and_rewind(&mut self) {
        if let Some((_, last)) = self.found.pop_last() {
            self.weight -= last.record.weight;
            self.stop_at(last.partition, last.record.offset);
        }
    }

    /// Rewinds a cursor, so that the next query begins with this record.
    fn stop_at(&mut self, partition: i32, offset: i64) {
        let at = offset + i64::from(self.direction == Direction::Older);
        let cursor = self.cursor(partition);
        cursor.at = at;
        cursor.is_done = true;
    }
}
