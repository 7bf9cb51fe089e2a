//! A reference model of a partition's contents, against which the real partition is checked.

use super::{Run, ensure, violation};
use bytes::Bytes;
use ottla_record::batch::{
    BatchError, BatchHeader, RecordView, for_each_record, increment_sequence, verify_stored_crc,
};
use ottla_storage::log::{LogSnapshot, ReadError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The bytes from the CRC onward, which identify a batch regardless of its offset and leader epoch.
const IDENTITY: usize = 17;

/// A batch as it is in the log.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub base: i64,
    pub last: i64,
    pub epoch: i32,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub first_seq: i32,
    pub last_seq: i32,
    pub max_timestamp: i64,
    pub is_transactional: bool,
    pub is_control: bool,
    /// A hash that identifies the payload.
    pub key: u64,
    pub bytes: Bytes,
}

impl Batch {
    /// Parses the first batch or legacy message in `bytes`, and checks its CRC.
    pub(crate) fn parse(bytes: &Bytes) -> Result<Batch, String> {
        let header = BatchHeader::parse_stored(bytes).map_err(|e| e.to_string())?;
        let size = header.size_in_bytes();
        let complete = (bytes.len() >= size).then(|| bytes.slice(..size)).ok_or("a cut batch")?;
        verify_stored_crc(&complete).map_err(|e| e.to_string())?;
        let mut batch = Batch {
            base: header.base_offset,
            last: header.last_offset(),
            epoch: header.partition_leader_epoch,
            producer_id: header.producer_id,
            producer_epoch: header.producer_epoch,
            first_seq: header.base_sequence,
            last_seq: header.last_sequence(),
            max_timestamp: header.max_timestamp,
            is_transactional: header.is_transactional(),
            is_control: header.is_control(),
            key: key_of(&complete),
            bytes: complete,
        };
        if header.is_legacy() {
            batch.base = batch.times()?.first().map_or(batch.base, |(offset, _)| *offset);
        }
        Ok(batch)
    }

    /// Whether this batch can be the result of compacting `original`.
    pub(crate) fn is_compacted_from(&self, original: &Batch) -> bool {
        let head = |it: &Batch| {
            (
                it.base,
                it.last,
                it.epoch,
                it.producer_id,
                it.producer_epoch,
                it.first_seq,
                it.is_transactional,
                it.is_control,
            )
        };
        let (Ok(left), Ok(all)) = (self.key_values(), original.key_values()) else { return false };
        head(self) == head(original) && left.iter().all(|record| all.contains(record))
    }

    /// (offset, timestamp) of each record.
    pub(crate) fn times(&self) -> Result<Vec<(i64, i64)>, String> {
        self.each(|header, record| {
            (header.record_offset(record.offset_delta), header.record_timestamp(record.timestamp_delta))
        })
    }

    /// (offset, key, value) of each record.
    pub(crate) fn key_values(&self) -> Result<Vec<KeyValue>, String> {
        self.each(|header, record| {
            let offset = header.record_offset(record.offset_delta);
            (offset, record.key.unwrap_or_default().to_vec(), record.value.map(<[u8]>::to_vec))
        })
    }

    fn each<T>(&self, what: impl Fn(&BatchHeader, RecordView<'_>) -> T) -> Result<Vec<T>, String> {
        let mut out = Vec::new();
        for_each_record::<BatchError>(&self.bytes, 1 << 20, |header, record| {
            out.push(what(header, record));
            Ok(())
        })
        .map_err(|e| e.to_string())?;
        Ok(out)
    }
}

/// Offset, key, value.
pub(crate) type KeyValue = (i64, Vec<u8>, Option<Vec<u8>>);

/// Returns a hash that identifies the payload of a complete batch.
pub(crate) fn key_of(batch: &[u8]) -> u64 {
    hash(batch.get(IDENTITY..).unwrap_or(&[]))
}

/// FNV-1a.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |h, b| (h ^ u64::from(*b)).wrapping_mul(0x0100_0000_01b3))
}

/// Reads whole batches from the one that holds `from` up to `to`, in reads of about `max_bytes`.
pub(crate) fn read_batches(snapshot: &LogSnapshot, mut from: i64, to: i64, max_bytes: u32) -> Run<Vec<Batch>> {
    let mut out = Vec::new();
    while from < to {
        let bytes = snapshot.read(from, max_bytes, to, true).map_err(read_error)?.read_all()?;
        let mut at = 0;
        while at < bytes.len() {
            let rest = bytes.slice(at..);
            let batch = match Batch::parse(&rest) {
                Ok(batch) => batch,
                // The size limit truncates the last batch of a read.
                Err(_)
                    if at > 0 && BatchHeader::parse_stored(&rest).map_or(true, |h| h.size_in_bytes() > rest.len()) =>
                {
                    break;
                }
                Err(error) => return violation(format!("a read at {from} returns a bad batch: {error}")),
            };
            at += batch.bytes.len();
            out.push(batch);
        }
        let Some(last) = out.last().filter(|last| last.last >= from) else {
            // The end of a log may be a hole (see `ModelLog::adopt`).
            break;
        };
        from = last.last + 1;
    }
    Ok(out)
}

/// A read error is either a disk failure or an invariant violation.
pub(crate) fn read_error(error: ReadError) -> super::Stop {
    match error {
        ReadError::Storage(error) => error.into(),
        other => super::Stop::Violation(format!("a read fails: {other}")),
    }
}

/// Which replicas an acknowledgement covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Promise {
    /// Only the leader acknowledged the batch. A leader change loses it unless it was replicated.
    Leader,
    /// All in-sync replicas acknowledged the batch.
    All,
}

/// What is known of one partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct ModelLog {
    /// The batches that the log held when it was last read, by base offset.
    pub batches: BTreeMap<i64, Arc<Batch>>,
    /// One past the last offset.
    pub end: i64,
    /// First offset that may be read.
    pub start: i64,
    /// The highest possible log start offset after an interrupted operation that advances it.
    pub start_max: i64,
    /// Batches below this offset were deleted once, though a kill may have brought them back. Their producers may have
    /// been forgotten meanwhile, as in Kafka, and have sent them again.
    deleted_below: i64,
    /// All records below this offset are synced to disk.
    pub flushed: i64,
    /// The leader epoch in which the high watermark was observed.
    pub leader_epoch: i32,
    /// The high watermark that was last observed in `leader_epoch`.
    pub high_watermark: i64,
    /// Acknowledged batches: base offset → payload.
    pub acked: BTreeMap<i64, (u64, Promise)>,
    /// Payloads that were ever offered to the log.
    pub offered: BTreeSet<u64>,
    /// (producer, epoch, first sequence) → base offset.
    pub sequences: BTreeMap<(i64, i16, i32), i64>,
    /// Whether the power has failed since the model was last compared with the log.
    pub lossy: bool,
    /// The number of batches that power failures and truncations have removed.
    pub losses: u64,
    /// Whether a power failure has lost records or undone a truncation. The reader of this flag resets it.
    pub lost: bool,
    /// Base offsets and payloads that were missing after a restart. They must never reappear.
    gone: BTreeSet<(i64, u64)>,
    /// Batches removed by a truncation. A power failure restores them if the truncation was not flushed.
    truncated: BTreeSet<(i64, u64)>,
    /// Whether the log is compacted and may have offset gaps from a power failure.
    pub holes: bool,
    /// A truncation to this offset may have happened.
    pub maybe_truncated: Option<i64>,
}

impl ModelLog {
    /// Records an attempt to append this payload.
    pub(crate) fn offer(&mut self, batch: &[u8]) {
        let key = key_of(batch);
        self.offered.insert(key);
        self.gone.retain(|(_, gone)| *gone != key);
    }

    /// The batch that holds `offset`.
    pub(crate) fn holding(&self, offset: i64) -> Option<&Arc<Batch>> {
        self.batches.range(..=offset).next_back().map(|(_, b)| b).filter(|b| b.last >= offset)
    }

    /// Checks newly appended batches and adds them to the model.
    pub(crate) fn extend(&mut self, new: Vec<Batch>) -> Run {
        for batch in new {
            self.check_next(&batch)?;
            self.end = batch.last + 1;
            self.batches.insert(batch.base, Arc::new(batch));
        }
        Ok(())
    }

    fn check_next(&mut self, batch: &Batch) -> Run {
        ensure!(batch.base == self.end, "a batch at {} where {} comes next", batch.base, self.end);
        self.check_known(batch)
    }

    fn check_known(&mut self, batch: &Batch) -> Run {
        ensure!(self.offered.contains(&batch.key), "the batch at {} was never sent", batch.base);
        if batch.producer_id >= 0 {
            let name = (batch.producer_id, batch.producer_epoch, batch.first_seq);
            let before = self.sequences.insert(name, batch.base);
            // A duplicate is allowed if the original was deleted, because the log may then have forgotten its producer.
            ensure!(
                before.is_none_or(|base| base < self.start.max(self.deleted_below)),
                "{name:?} is in the log twice, at {before:?} and {}",
                batch.base
            );
        }
        Ok(())
    }

    /// Checks the log's contents after a restart against docs/run/guarantees.md, and then adopts them as the model. A
    /// compacted log may have holes where it was not flushed: nothing distinguishes them from those of compaction.
    pub(crate) fn adopt(&mut self, found: Vec<Batch>, start: i64, end: i64, compacted: bool) -> Run {
        let holes = compacted && (self.lossy || self.holes);
        self.holes = holes;
        let mut next = found.first().map_or(end, |b| b.base);
        ensure!(next <= start || found.is_empty() || holes, "the log starts at {start}, its first batch at {next}");
        let mut epoch = -1;
        for batch in &found {
            let follows = batch.base == next || (holes && batch.base > next);
            ensure!(follows, "after the start: a batch at {} where {next} comes next", batch.base);
            ensure!(batch.epoch >= epoch, "after the start: epoch {} at {} after {epoch}", batch.epoch, batch.base);
            (next, epoch) = (batch.last + 1, batch.epoch);
        }
        ensure!(next == end || (holes && next < end), "after the start: batches end at {next}, the log at {end}");
        let latest = self.start.max(self.start_max);
        ensure!(start <= latest, "after the start: the log starts at {start}, later than {latest}");

        let held: BTreeMap<i64, Arc<Batch>> = found.into_iter().map(|b| (b.base, Arc::new(b))).collect();
        let same = |base: i64, key: u64| held.get(&base).is_some_and(|b| b.key == key);
        let strict = !self.lossy;
        for batch in self.batches.values().filter(|b| b.last >= start && b.last >= self.start) {
            let cut = self.maybe_truncated.is_some_and(|to| batch.last >= to);
            let must = (strict && !cut) || batch.last < self.flushed;
            if must && held.get(&batch.base).is_none_or(|b| b.bytes != batch.bytes) {
                let why = if strict { "a killed process" } else { "a power cut after its flush" };
                return violation(format!(
                    "the batch at {}..={} is lost or changed by {why}; flushed {}, the log is {start}..{end}",
                    batch.base, batch.last, self.flushed
                ));
            }
        }
        for (base, (key, _)) in &self.acked {
            if *base >= self.start && *base >= start && !same(*base, *key) {
                ensure!(!strict, "the acknowledged batch at {base} is lost by a killed process");
                ensure!(*base >= self.flushed, "the acknowledged batch at {base} is lost although it was flushed");
            }
        }
        for batch in held.values().filter(|b| self.batches.get(&b.base).is_none_or(|known| known.key != b.key)) {
            let name = (batch.base, batch.key);
            ensure!(!self.gone.contains(&name), "the batch at {} is back, which an earlier start had lost", batch.base);
            self.lost |= self.truncated.contains(&name);
        }
        let gone = |b: &&Arc<Batch>| b.last >= start && !same(b.base, b.key);
        let gone: Vec<(i64, u64)> = self.batches.values().filter(gone).map(|b| (b.base, b.key)).collect();
        self.losses += gone.len() as u64;
        self.lost |= !gone.is_empty();
        // A killed process loses only what it was about to truncate.
        if strict {
            self.truncated.extend(gone)
        } else {
            self.gone.extend(gone)
        }
        let acked = self.acked.len();
        self.acked.retain(|base, (key, _)| *base < start || same(*base, *key));
        self.losses += (acked - self.acked.len()) as u64;
        // Additional batches in the log are unacknowledged writes. The model forgets batches that the log no longer
        // has.
        self.batches.retain(|_, b| b.last < start);
        self.sequences.clear();
        for batch in held.values() {
            self.check_known(batch)?;
        }
        self.batches.extend(held);
        self.end = end;
        self.deleted_below = self.deleted_below.max(self.start).min(end);
        self.start = start;
        self.flushed = self.flushed.min(end);
        self.lossy = false;
        self.start_max = 0;
        self.maybe_truncated = None;
        Ok(())
    }

    /// Prepares for a truncation to `offset`, and checks that it removes no batch acknowledged with acks=all.
    pub(crate) fn will_truncate(&mut self, offset: i64) -> Run {
        let last = |base: i64| self.batches.get(&base).map_or(base, |b| b.last);
        let gone: Vec<i64> = self.acked.keys().copied().filter(|base| last(*base) >= offset).collect();
        for base in gone {
            if let Some((_, promise)) = self.acked.remove(&base) {
                ensure!(promise == Promise::Leader, "a truncation takes {base}, which all replicas acknowledged");
            }
        }
        self.flushed = self.flushed.min(offset);
        self.maybe_truncated = Some(offset);
        Ok(())
    }

    /// Records a completed truncation to `offset`.
    pub(crate) fn truncated(&mut self, offset: i64) {
        let cut = self.batches.split_off(&offset);
        self.losses += cut.len() as u64;
        self.truncated.extend(cut.values().map(|b| (b.base, b.key)));
        self.sequences.retain(|_, base| *base < offset);
        self.end = self.end.min(offset);
        self.deleted_below = self.deleted_below.min(offset);
        self.maybe_truncated = None;
    }

    /// Records that a producer's batch was acknowledged.
    pub(crate) fn acknowledge(&mut self, base: i64, key: u64, promise: Promise) {
        self.acked.insert(base, (key, promise));
    }

    /// Batches that can be read, oldest first.
    pub(crate) fn readable(&self) -> impl Iterator<Item = &Arc<Batch>> {
        self.batches.values().filter(|b| b.last >= self.start)
    }

    /// A producer's state according to the batches that are in the log: (epoch, last sequence, last offset).
    pub(crate) fn producer(&self, producer_id: i64) -> Option<(i16, i32, i64)> {
        let last = self.readable().filter(|b| b.producer_id == producer_id).last()?;
        Some((last.producer_epoch, last.last_seq, last.last))
    }

    /// Checks that the sequences of each (producer, epoch) have no gaps, and that leader epochs never decrease.
    pub(crate) fn check_order(&self) -> Run {
        let mut next: BTreeMap<(i64, i16), i32> = BTreeMap::new();
        let mut epoch = -1;
        for batch in self.readable() {
            ensure!(batch.epoch >= epoch, "epoch {} at {} after {epoch}", batch.epoch, batch.base);
            epoch = batch.epoch;
            if batch.producer_id >= 0 && batch.last >= self.deleted_below {
                let name = (batch.producer_id, batch.producer_epoch);
                if let Some(expected) = next.insert(name, increment_sequence(batch.last_seq, 1)) {
                    ensure!(
                        batch.first_seq == expected,
                        "{name:?} has sequence {} at {} where {expected} comes next",
                        batch.first_seq,
                        batch.base
                    );
                }
            }
        }
        Ok(())
    }
}
