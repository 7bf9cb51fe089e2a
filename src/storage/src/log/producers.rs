//! The state of the producers that write to a partition (`ProducerStateManager`, `ProducerAppendInfo`): the sequences
//! of each one's last five batches, open transactions, and the producer snapshots (`.snapshot`).
//!
//! Owned by the log. An append first works on copies (`Pending`) which are put in place after the bytes have been
//! written, so a failed write changes nothing.

mod checks;
mod pending;
mod restore;
mod snapshots;
mod window;

pub(crate) use snapshots::{decode_snapshot, encode_snapshot, snapshot_offsets};

pub(crate) use self::pending::Pending;
use self::window::Window;
use super::error::AppendError;
use super::files::LogFiles;
use super::txn_verification::{Producer, TxnCheck, Verifications};
use checks::{check_epoch, check_sequence, check_verified, end_txn};
use ottla_base::wire::{Reader, Source};
pub use ottla_record::batch::AppendOrigin;
use ottla_record::batch::{BatchHeader, NO_PRODUCER_EPOCH, NO_SEQUENCE, decrement_sequence};
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// The number of recent batches per producer that are kept to detect duplicates.
pub(crate) const NUM_BATCHES_TO_RETAIN: usize = 5;

/// How long a producer is kept after its last write, however old its timestamps are. This is longer than clients retry
/// by default, and short enough that a restarted broker, or a replica that copies a week's records, does not keep all
/// producers for a day.
const KEPT_AFTER_WRITE_MS: i64 = 3_600_000;

/// A placeholder for the write time of a producer that was loaded from a file.
const UNDATED: i64 = i64::MIN;

/// One batch of a producer (`BatchMetadata`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchMetadata {
    /// Sequence of its last record.
    pub last_seq: i32,
    /// Offset of its last record.
    pub last_offset: i64,
    /// Last offset minus first offset.
    pub offset_delta: i32,
    /// The batch's maximum timestamp.
    pub timestamp: i64,
}

impl BatchMetadata {
    /// Returns the sequence of its first record.
    pub(crate) fn first_seq(&self) -> i32 {
        decrement_sequence(self.last_seq, self.offset_delta)
    }

    /// Returns the offset of its first record.
    pub(crate) fn first_offset(&self) -> i64 {
        self.last_offset - i64::from(self.offset_delta)
    }
}

/// State of one producer (`ProducerStateEntry`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerStateEntry {
    pub producer_id: i64,
    /// The producer's current epoch, or -1 before its first batch.
    pub producer_epoch: i16,
    /// The epoch of the coordinator that wrote the last marker; -1 if none.
    pub coordinator_epoch: i32,
    /// The timestamp of the last batch or marker.
    pub last_timestamp: i64,
    /// The first offset of the producer's open transaction.
    pub current_txn_first_offset: Option<i64>,
    batches: Window,
    /// Whether the last batch came from another leader, or from the log at startup.
    is_replicated: bool,
    /// The last batches before this broker began to take the producer's writes. A client limits the requests on each
    /// connection, so it can send five new batches here while these still wait for a response from the old leader.
    taken_over: Option<Arc<Window>>,
    /// When this broker last appended a batch of this producer. Expiry cannot rely on record timestamps alone, because
    /// a producer may write records that are years old.
    written_ms: i64,
    /// The producer's batches below this offset are known only from a snapshot; 0 if it was not loaded from one.
    unread_below: i64,
}

impl ProducerStateEntry {
    fn empty(producer_id: i64) -> ProducerStateEntry {
        ProducerStateEntry {
            producer_id,
            producer_epoch: NO_PRODUCER_EPOCH,
            coordinator_epoch: -1,
            last_timestamp: -1,
            current_txn_first_offset: None,
            batches: Window::EMPTY,
            is_replicated: false,
            taken_over: None,
            written_ms: UNDATED,
            unread_below: 0,
        }
    }

    /// Returns the batches that are kept to detect duplicates, oldest first.
    #[cfg(test)]
    pub(crate) fn batches(&self) -> &[BatchMetadata] {
        &self.batches
    }

    /// Returns the sequence of the last record; -1 if none is known.
    pub fn last_seq(&self) -> i32 {
        self.batches.last().map_or(NO_SEQUENCE, |b| b.last_seq)
    }

    /// Returns the offset of the last record; -1 if none is known.
    pub fn last_data_offset(&self) -> i64 {
        self.batches.last().map_or(-1, |b| b.last_offset)
    }

    /// Whether a transaction of this epoch is open. An older epoch than the last one is rejected.
    fn is_ongoing(&self, epoch: i16) -> Result<bool, AppendError> {
        if epoch < self.producer_epoch {
            return Err(AppendError::InvalidProducerEpoch(format!(
                "Epoch of producer {} is {epoch}, which is smaller than the last seen epoch {}",
                self.producer_id, self.producer_epoch
            )));
        }
        Ok(self.current_txn_first_offset.is_some() && epoch == self.producer_epoch)
    }

    fn set_epoch(&mut self, epoch: i16) {
        if self.producer_epoch != epoch {
            self.batches = Window::EMPTY;
            self.taken_over = None;
            self.unread_below = 0;
            self.producer_epoch = epoch;
        }
    }

    fn add_batch(&mut self, epoch: i16, batch: BatchMetadata, origin: AppendOrigin) {
        self.set_epoch(epoch);
        if self.is_replicated && origin == AppendOrigin::Client {
            self.taken_over = Some(Arc::new(self.batches));
        }
        self.is_replicated = origin == AppendOrigin::Replication;
        self.batches.push(batch);
        self.last_timestamp = batch.timestamp;
    }

    /// Whether the last batch was written to a deleted topic, so that the next may have any sequence.
    fn is_inherited(&self, inherited_end: i64) -> bool {
        (0..inherited_end).contains(&self.last_data_offset())
    }

    fn find_duplicate(&self, header: &BatchHeader, inherited_end: i64) -> Option<BatchMetadata> {
        if header.producer_epoch != self.producer_epoch {
            return None;
        }
        let last_seq = header.last_sequence();
        // Only its timestamp distinguishes the retry of an inherited batch from a new one that reuses its sequences.
        let may_be_retried = |b: &&BatchMetadata| b.last_offset >= inherited_end || b.timestamp == header.max_timestamp;
        let has_sequences = |b: &&BatchMetadata| b.last_seq == last_seq && b.first_seq() == header.base_sequence;
        // Sequences advance no faster than offsets, so they have neither wrapped around nor restarted since then.
        let oldest = inherited_end.max(self.last_data_offset() - i64::from(i32::MAX / 2));
        let is_recent = |b: &&BatchMetadata| b.last_offset >= oldest;
        let earlier = self.taken_over.iter().flat_map(|it| it.iter()).filter(|b| has_sequences(b) && is_recent(b));
        self.batches.iter().filter(has_sequences).chain(earlier).find(may_be_retried).copied()
    }
}

/// The marker that ends a transaction, read from a control batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EndTxnMarker {
    pub abort: bool,
    pub coordinator_epoch: i32,
    pub timestamp: i64,
}

impl EndTxnMarker {
    /// Reads the first record of a control batch. `Ok(None)` for an empty batch (all of the transaction was compacted
    /// away) and for control records of other kinds.
    pub(crate) fn read(header: &BatchHeader, records: &[u8]) -> Result<Option<EndTxnMarker>, AppendError> {
        if header.record_count == 0 {
            return Ok(None);
        }
        let parse = || -> Result<Option<EndTxnMarker>, ottla_base::wire::WireError> {
            let mut r = Reader::new(records);
            r.get_varint()?;
            r.get_i8()?;
            let timestamp_delta = r.get_varlong()?;
            r.get_varint()?;
            let key_len = usize::try_from(r.get_varint()?).unwrap_or(0);
            let mut key = Reader::new(r.take(key_len)?);
            key.get_i16()?;
            let kind = key.get_i16()?;
            if kind != 0 && kind != 1 {
                return Ok(None);
            }
            let value_len = usize::try_from(r.get_varint()?).unwrap_or(0);
            let mut value = Reader::new(r.take(value_len)?);
            value.get_i16()?;
            let coordinator_epoch = value.get_i32()?;
            let timestamp = header.record_timestamp(timestamp_delta);
            Ok(Some(EndTxnMarker { abort: kind == 0, coordinator_epoch, timestamp }))
        };
        parse().map_err(|e| AppendError::Corrupt(format!("control record at offset {}: {e}", header.base_offset)))
    }
}

/// A transaction that a marker has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompletedTxn {
    pub producer_id: i64,
    pub first_offset: i64,
    /// The offset of the marker.
    pub last_offset: i64,
    pub aborted: bool,
}

/// How strictly and on whose behalf batches are checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Check<'a> {
    pub origin: AppendOrigin,
    pub txn: TxnCheck,
    /// The partition's name, for error messages.
    pub partition: &'a str,
}

/// The result of checking a batch that has a producer id.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Checked {
    New,
    /// The batch is already in the log.
    Duplicate(BatchMetadata),
}

/// All producers of a partition.
#[derive(Debug, Default)]
pub(crate) struct ProducerStateManager {
    /// The producers by id. Entries are boxed to save memory, because ascending ids leave the tree's nodes half empty.
    producers: BTreeMap<i64, Box<ProducerStateEntry>>,
    /// Open transactions: first offset → producer.
    ongoing: BTreeMap<i64, i64>,
    /// Ended transactions whose marker the high watermark has not passed: first offset → last offset.
    unreplicated: BTreeMap<i64, i64>,
    verifications: Verifications,
    /// Offsets of snapshot files.
    snapshots: BTreeSet<i64>,
    last_map_offset: i64,
    /// The log start offset, as last reported by the log.
    start_offset: i64,
    /// See [`Self::take_last_gap_end`].
    last_gap_end: i64,
    /// The base offset and size of the last segment when the state was restored. `None` once the batches before that
    /// position have been read; see `last_batches`.
    pub restored_end: Option<(i64, u64)>,
    expiration_ms: i64,
    /// The batches below this offset were written to a deleted topic. Their producers may continue with any sequence,
    /// because some clients start again for a new topic and others do not.
    pub inherited_end: i64,
}

impl ProducerStateManager {
    /// Starts without producers. `snapshots` are the offsets of the snapshot files in the directory.
    pub(crate) fn new(snapshots: BTreeSet<i64>, expiration_ms: i64) -> ProducerStateManager {
        ProducerStateManager { snapshots, expiration_ms, ..ProducerStateManager::default() }
    }

    /// Whether this producer's next batch is accepted with any sequence; see [`Self::inherited_end`].
    pub(crate) fn accepts_any_sequence(&self, producer_id: i64) -> bool {
        self.inherited_end > 0 && self.get(producer_id).is_some_and(|entry| entry.is_inherited(self.inherited_end))
    }

    pub(crate) fn expiration_ms(&self) -> i64 {
        self.expiration_ms
    }

    pub(crate) fn set_expiration_ms(&mut self, expiration_ms: i64) {
        self.expiration_ms = expiration_ms;
    }

    pub(crate) fn producers(&self) -> impl ExactSizeIterator<Item = &ProducerStateEntry> {
        self.producers.values().map(Box::as_ref)
    }

    pub(crate) fn get(&self, producer_id: i64) -> Option<&ProducerStateEntry> {
        self.producers.get(&producer_id).map(Box::as_ref)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.producers.is_empty() && self.unreplicated.is_empty()
    }

    pub(crate) fn map_end_offset(&self) -> i64 {
        self.last_map_offset
    }

    pub(crate) fn set_map_end_offset(&mut self, offset: i64) {
        self.last_map_offset = offset;
    }

    /// Returns the first offset that a read_committed reader must not pass.
    pub(crate) fn first_unstable_offset(&self) -> Option<i64> {
        let ongoing = self.ongoing.first_key_value().map(|(offset, _)| *offset);
        let unreplicated = self.unreplicated.first_key_value().map(|(offset, _)| *offset);
        match (ongoing, unreplicated) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        }
    }

    /// Returns the first offset and the producer of each open transaction, by offset.
    pub(crate) fn ongoing(&self) -> impl DoubleEndedIterator<Item = (i64, i64)> {
        self.ongoing.iter().map(|(first, id)| (*first, *id))
    }

    pub(crate) fn on_high_watermark(&mut self, high_watermark: i64) {
        if !self.unreplicated.is_empty() {
            self.unreplicated.retain(|_, last| *last >= high_watermark);
        }
    }

    pub(crate) fn on_log_start_incremented(&mut self, log_start_offset: i64) {
        self.unreplicated.retain(|_, last| *last >= log_start_offset);
        self.last_map_offset = self.last_map_offset.max(log_start_offset);
        self.start_offset = log_start_offset;
    }

    fn is_expired(&self, entry: &ProducerStateEntry, now_ms: i64) -> bool {
        entry.current_txn_first_offset.is_none()
            && now_ms.saturating_sub(entry.last_timestamp) >= self.expiration_ms
            && now_ms.saturating_sub(entry.written_ms) >= self.expiration_ms.min(KEPT_AFTER_WRITE_MS)
    }

    /// Forgets producers that have been inactive for `producer.id.expiration.ms`, never one with an open transaction.
    pub(crate) fn remove_expired(&mut self, now_ms: i64) {
        let expired: Vec<i64> =
            self.producers.values().filter(|e| self.is_expired(e, now_ms)).map(|e| e.producer_id).collect();
        for id in expired {
            self.producers.remove(&id);
        }
        self.verifications.remove_until(now_ms.saturating_sub(self.expiration_ms));
    }

    /// See [`super::Log::forget_producers_beyond`].
    pub(crate) fn forget_beyond(&mut self, kept: usize) {
        let idle = self.producers().filter(|e| e.current_txn_first_offset.is_none());
        let mut idle: Vec<_> = idle.map(|e| (e.written_ms, e.last_data_offset(), e.producer_id)).collect();
        idle.sort_unstable();
        for (.., id) in idle.into_iter().take(self.producers.len().saturating_sub(kept)) {
            self.producers.remove(&id);
        }
    }

    /// See [`super::Log::start_verification`].
    pub(crate) fn start_verification(
        &mut self,
        producer: Producer,
        sequence: i32,
        bumps_epoch: bool,
        wall_ms: i64,
    ) -> Result<TxnCheck, AppendError> {
        if self.producers.get(&producer.id).map_or(Ok(false), |entry| entry.is_ongoing(producer.epoch))? {
            return Ok(TxnCheck::Ongoing);
        }
        Ok(TxnCheck::Guarded(self.verifications.start(producer, sequence, bumps_epoch, self.last_map_offset, wall_ms)))
    }

    /// Validates a batch of the current append, and writes its producer's new state to `work`. After an error, `work` must
    /// be rolled back or dropped. Precondition: the batch has a producer id. `records` is its payload, needed for control
    /// batches only.
    pub(crate) fn analyze(
        &self,
        work: &mut Pending,
        header: &BatchHeader,
        records: &[u8],
        check: Check<'_>,
    ) -> Result<Checked, AppendError> {
        let id = header.producer_id;
        let committed = self.get(id);
        let original = work.find_accepted(id).or(committed);
        if check.origin == AppendOrigin::Client
            && let Some(duplicate) = original.and_then(|e| e.find_duplicate(header, self.inherited_end))
        {
            return Ok(Checked::Duplicate(duplicate));
        }
        let original_epoch = original.map_or(NO_PRODUCER_EPOCH, |e| e.producer_epoch);
        let at = work.working_copy(id, committed);
        let entry = &mut work.producers[at];
        let verification = self.verifications.get(id).filter(|_| !work.verified.contains(&id));
        check_verified(entry, verification, header, check)?;
        if verification.is_some_and(|verification| !verification.outlasts(header)) {
            work.verified.push(id);
        }
        if header.is_control() {
            if let Some(marker) = EndTxnMarker::read(header, records)? {
                let completed = end_txn(entry, header, marker, check)?;
                work.completed.extend(completed);
            } else if header.record_count == 0 && header.producer_epoch > entry.producer_epoch {
                // Compaction keeps an emptied marker because its epoch fences older producers.
                entry.set_epoch(header.producer_epoch);
                entry.last_timestamp = header.max_timestamp;
            }
        } else {
            check_epoch(entry, header.producer_epoch, header.base_offset, check, 0)?;
            if check.origin == AppendOrigin::Client && !entry.is_inherited(self.inherited_end) {
                check_sequence(entry, original_epoch, header, check)?;
            }
            entry.add_batch(
                header.producer_epoch,
                BatchMetadata {
                    last_seq: header.last_sequence(),
                    last_offset: header.last_offset(),
                    offset_delta: header.last_offset_delta,
                    timestamp: header.max_timestamp,
                },
                check.origin,
            );
            match (entry.current_txn_first_offset, header.is_transactional()) {
                (Some(_), false) => {
                    return Err(AppendError::InvalidTxnState(format!(
                        "Expected transactional write from producer {id} at offset {} in partition {}",
                        header.base_offset, check.partition
                    )));
                }
                (None, true) => {
                    entry.current_txn_first_offset = Some(header.base_offset);
                    work.started.push((header.base_offset, id));
                }
                _ => {}
            }
        }
        Ok(Checked::New)
    }

    /// Applies the pending changes after their batches have been written. Returns the completed transactions, each with
    /// the resulting last stable offset. The caller indexes the aborted ones.
    pub(crate) fn commit(
        &mut self,
        pending: &Pending,
        end_offset: i64,
        wall_ms: i64,
    ) -> SmallVec<(CompletedTxn, i64), 1> {
        for entry in &pending.producers {
            let entry = ProducerStateEntry { written_ms: wall_ms, ..entry.clone() };
            match self.producers.get_mut(&entry.producer_id) {
                Some(known) => **known = entry,
                None => drop(self.producers.insert(entry.producer_id, Box::new(entry))),
            }
        }
        self.ongoing.extend(pending.started.iter().copied());
        pending.verified.iter().for_each(|id| self.verifications.remove(*id));
        let mut ended = SmallVec::new();
        for &txn in &pending.completed {
            self.ongoing.remove(&txn.first_offset);
            // `ongoing` already includes transactions that begin after the marker in the same write.
            let next = self.ongoing.range(..txn.last_offset).next();
            let last_stable_offset = next.map_or(txn.last_offset + 1, |(first, _)| *first);
            self.unreplicated.insert(txn.first_offset, txn.last_offset);
            ended.push((txn, last_stable_offset));
        }
        self.last_map_offset = end_offset;
        ended
    }

    /// Replays one batch of the log without validation. Precondition: it has a producer id.
    pub(crate) fn replay(
        &mut self,
        header: &BatchHeader,
        records: &[u8],
        partition: &str,
    ) -> Result<Option<(CompletedTxn, i64)>, AppendError> {
        let check = Check { origin: AppendOrigin::Replication, txn: TxnCheck::None, partition };
        let mut work = Pending::default();
        self.analyze(&mut work, header, records, check)?;
        if header.is_control() && header.record_count == 0 {
            self.last_gap_end = header.base_offset;
        }
        Ok(self.commit(&work, header.next_offset(), UNDATED).into_iter().next())
    }

    fn clear(&mut self) {
        self.producers.clear();
        self.ongoing.clear();
        self.unreplicated.clear();
        self.last_gap_end = 0;
        self.verifications.remove_until(i64::MAX);
    }

    /// Drops all producers and snapshots; the log restarts at `offset`.
    pub(crate) fn truncate_fully_and_start_at(&mut self, files: &LogFiles, offset: i64) -> io::Result<()> {
        self.clear();
        self.remove_snapshots(files, ..)?;
        self.start_offset = 0;
        self.restored_end = None;
        self.last_map_offset = offset;
        Ok(())
    }
}
