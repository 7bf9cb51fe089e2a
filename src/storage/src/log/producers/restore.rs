//! Restores the producer state at startup or after a truncation, from a snapshot and the batches after it.
//!
//! A snapshot is incomplete: it holds only one batch per producer, and not the time at which the broker wrote it. It
//! may also list a transaction that compaction has since removed, together with its marker. A producer's *window* is
//! its last five batches, among which duplicates are detected.

use super::super::files::{LogFiles, SNAPSHOT_SUFFIX, file_name};
use super::snapshots::{decode_snapshot, remove_snapshot};
use super::{
    BatchMetadata, CompletedTxn, NUM_BATCHES_TO_RETAIN, Pending, ProducerStateEntry, ProducerStateManager, UNDATED,
};
use ottla_disk::Failure;
use ottla_record::batch::BatchHeader;
use std::io;
use std::ops::{Range, RangeBounds};

impl ProducerStateEntry {
    /// Whether the log may hold batches that are missing from this producer's window.
    fn is_short(&self) -> bool {
        self.unread_below > 0
            && self.batches.len() < NUM_BATCHES_TO_RETAIN
            && self.batches.first().is_some_and(|b| b.first_seq() != 0)
    }
}

impl ProducerStateManager {
    pub(crate) fn has_snapshot(&self, offset: i64) -> bool {
        self.snapshots.contains(&offset)
    }

    /// Registers a snapshot file that was written elsewhere.
    pub(crate) fn add_snapshot(&mut self, offset: i64) {
        self.snapshots.insert(offset);
    }

    pub(crate) fn remove_snapshots(&mut self, files: &LogFiles, offsets: impl RangeBounds<i64>) -> io::Result<()> {
        while let Some(offset) = self.snapshots.range((offsets.start_bound(), offsets.end_bound())).next().copied() {
            self.snapshots.remove(&offset);
            remove_snapshot(files, offset)?;
        }
        Ok(())
    }

    /// Takes the state of another copy of the log, except for what refers to its files. `end` is the base offset and
    /// the size of this copy's last segment.
    pub(crate) fn take_over(&mut self, other: &mut ProducerStateManager, end: Option<(i64, u64)>) {
        std::mem::swap(self, other);
        std::mem::swap(&mut self.snapshots, &mut other.snapshots);
        self.restored_end = self.restored_end.and(end);
    }

    /// Takes the pending verifications from the state that the log had before it was reopened.
    pub(crate) fn take_verifications(&mut self, earlier: &mut ProducerStateManager) {
        self.verifications = std::mem::take(&mut earlier.verifications);
    }

    /// Makes the next [`Self::reload`] discard the current state.
    pub(crate) fn invalidate(&mut self) {
        self.last_map_offset = -1;
    }

    /// Takes the newest state between `first_base_offset` and `end_offset`: the present one, or that of a snapshot.
    /// The caller replays the log from [`Self::map_end_offset`].
    pub(crate) fn reload(&mut self, files: &LogFiles, first_base_offset: i64, end_offset: i64) -> io::Result<()> {
        let is_usable = (first_base_offset..=end_offset).contains(&self.last_map_offset);
        let lowest = if is_usable { self.last_map_offset + 1 } else { first_base_offset };
        while let Some(offset) = self.snapshots.range(..=end_offset).next_back().copied().filter(|s| *s >= lowest) {
            let path = files.path(&file_name(offset, SNAPSHOT_SUFFIX));
            let bytes = match files.storage.read(&path) {
                // The error is transient, so keep the file. It may hold producers whose records are all deleted.
                Err(error) if Failure::of(&error).passes() => return Err(error),
                read => read.ok(),
            };
            if let Some(entries) = bytes.and_then(|b| decode_snapshot(&b)) {
                self.start_from(offset, entries);
                return Ok(());
            }
            tracing::warn!(
                "Failed to load producer snapshot from '{}'. It is deleted, and the producer state is rebuilt from the \
                 log. If this happens without a crash, check the disk.",
                path.display()
            );
            self.remove_snapshots(files, offset..=offset)?;
        }
        if !is_usable {
            self.start_from(first_base_offset, Vec::new());
            self.start_offset = first_base_offset;
        }
        Ok(())
    }

    pub(crate) fn start_from(&mut self, offset: i64, entries: Vec<ProducerStateEntry>) {
        self.clear();
        for mut entry in entries {
            entry.unread_below = entry.batches.first().map_or(0, BatchMetadata::first_offset);
            self.ongoing.extend(entry.current_txn_first_offset.map(|first| (first, entry.producer_id)));
            self.producers.insert(entry.producer_id, Box::new(entry));
        }
        self.last_map_offset = offset;
    }

    /// Forgets the producers that have expired. One that was read from files counts as having written now, unless its
    /// segment is older than the expiration. `modified_ms` returns when the segment of an offset was last written.
    pub(crate) fn set_write_times_and_expire(&mut self, modified_ms: impl Fn(i64) -> i64, now_ms: i64) {
        let expired_ms = now_ms.saturating_sub(self.expiration_ms);
        for entry in self.producers.values_mut() {
            if entry.written_ms == UNDATED && modified_ms(entry.last_data_offset()) > expired_ms {
                entry.written_ms = now_ms;
            }
        }
        self.remove_expired(now_ms);
    }

    /// Records that a replay has reached `offset`, where a batch or a segment begins.
    pub(crate) fn replay_reaches(&mut self, offset: i64) {
        if offset > self.last_map_offset {
            self.last_gap_end = offset;
        }
        self.last_map_offset = offset;
    }

    /// Returns the end of the last offset gap that a replay has passed since the previous call, or 0.
    pub(crate) fn take_last_gap_end(&mut self) -> i64 {
        std::mem::take(&mut self.last_gap_end)
    }

    /// Returns the first offsets and producers of the open transactions that begin within `offsets`.
    pub(crate) fn open_transactions(&self, offsets: Range<i64>) -> Vec<(i64, i64)> {
        self.ongoing.iter().filter(|(first, _)| offsets.contains(first)).map(|(first, id)| (*first, *id)).collect()
    }

    /// Moves the start of an open transaction from `first_offset` to `new_first_offset`. `None` removes the
    /// transaction.
    pub(crate) fn move_transaction(&mut self, first_offset: i64, new_first_offset: Option<i64>) {
        let Some(entry) = self.ongoing.remove(&first_offset).and_then(|id| self.producers.get_mut(&id)) else { return };
        entry.current_txn_first_offset = new_first_offset;
        self.ongoing.extend(new_first_offset.map(|first| (first, entry.producer_id)));
    }

    /// Ends a producer's open transaction, if it has one, for a marker at `offset` that cannot be read. Returns the
    /// transaction and the resulting last stable offset.
    pub(crate) fn end_with_unreadable_marker(
        &mut self,
        producer_id: i64,
        offset: i64,
        aborted: bool,
    ) -> Option<(CompletedTxn, i64)> {
        let first_offset = self.producers.get_mut(&producer_id)?.current_txn_first_offset.take()?;
        let mut pending = Pending::default();
        pending.completed.push(CompletedTxn { producer_id, first_offset, last_offset: offset, aborted });
        self.commit(&pending, self.last_map_offset, UNDATED).into_iter().next()
    }

    /// Whether some producer's window can take a batch older than those that it holds.
    pub(crate) fn has_incomplete_window(&self) -> bool {
        self.producers().any(ProducerStateEntry::is_short)
    }

    /// Returns the offset below which to search, if `header` may be a retry of a batch that is missing from its
    /// producer's window.
    pub(crate) fn unread_below(&self, header: &BatchHeader) -> Option<i64> {
        let entry = self.producers.get(&header.producer_id)?;
        // Sequences wrap around.
        let distance = entry.batches.first()?.first_seq().wrapping_sub(header.base_sequence) & i32::MAX;
        let is_older = entry.producer_epoch == header.producer_epoch && (1..i32::MAX / 2).contains(&distance);
        (is_older && entry.is_short()).then_some(entry.unread_below)
    }

    /// Records that all of a producer's batches from `offset` on have been given to [`Self::add_older`].
    pub(crate) fn note_read_from(&mut self, producer_id: i64, offset: i64) {
        if let Some(entry) = self.producers.get_mut(&producer_id) {
            entry.unread_below = entry.unread_below.min(offset);
        }
    }

    /// Puts a batch that was read from the log below the batches that its producer's window holds, if it belongs there.
    /// Batches come newest first.
    pub(crate) fn add_older(&mut self, header: &BatchHeader) {
        let Some(entry) = self.producers.get_mut(&header.producer_id).filter(|_| !header.is_control()) else { return };
        let below = entry.batches.first().is_some_and(|b| header.last_offset() < b.first_offset());
        if below && entry.is_short() && entry.producer_epoch == header.producer_epoch {
            let batch = BatchMetadata {
                last_seq: header.last_sequence(),
                last_offset: header.last_offset(),
                offset_delta: header.last_offset_delta,
                timestamp: header.max_timestamp,
            };
            entry.batches.push_older(batch);
            entry.unread_below = entry.unread_below.min(header.base_offset);
        }
    }

    /// Returns the batch of its producer's window that `header` repeats.
    pub(crate) fn find_duplicate(&self, header: &BatchHeader) -> Option<BatchMetadata> {
        self.producers.get(&header.producer_id)?.find_duplicate(header, self.inherited_end)
    }
}
