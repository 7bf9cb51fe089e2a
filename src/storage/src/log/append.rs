//! Appending: offsets and epochs are stamped into copied headers, producers are checked, and everything that fits the
//! segment goes out in one vectored write (`write`).

mod write;

pub use super::compaction_history::removed_offsets;

use super::epochs::EpochCache;
use super::error::{AppendError, StorageError};
use super::producers::{AppendOrigin, Check, Checked, Pending};
use super::{Log, TxnCheck};
use crate::checksum::with_checksum;
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_record::batch::{
    BatchError, BatchHeader, BatchPatch, NO_PARTITION_LEADER_EPOCH, RECORD_BATCH_OVERHEAD, RECORDS_OFFSET,
    TimestampType, verify_stored_crc,
};
use smallvec::SmallVec;
use std::sync::Arc;

/// A validated batch to be appended: its header (timestamps, codec and CRC final; offset and epoch are set here) and
/// the untouched bytes after the header.
#[derive(Clone, Debug)]
pub struct AppendBatch {
    pub header: BatchHeader,
    /// The bytes after the header.
    pub records: Bytes,
    /// The bytes of memory that `records` keeps allocated, which is the entire request frame that it is a slice of.
    pub pinned: usize,
}

impl AppendBatch {
    /// Splits a complete batch into header and records. The caller has validated it.
    pub fn new(batch: &Bytes) -> Result<AppendBatch, ottla_record::batch::BatchError> {
        let header = BatchHeader::parse(batch)?;
        let records = batch.slice(RECORDS_OFFSET..header.size_in_bytes().min(batch.len()));
        Ok(AppendBatch { header, pinned: records.len(), records })
    }

    fn size(&self) -> u64 {
        (RECORD_BATCH_OVERHEAD + self.records.len()) as u64
    }
}

/// Batches that succeed or fail together.
#[derive(Clone, Debug)]
pub struct AppendRequest<'a> {
    /// There must be at least one batch.
    pub batches: &'a [AppendBatch],
    pub origin: AppendOrigin,
    pub txn: TxnCheck,
}

/// The offsets and timestamps that an append was assigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendInfo {
    pub first_offset: i64,
    pub last_offset: i64,
    /// Largest timestamp of its batches.
    pub max_timestamp: i64,
    /// -1 unless the topic uses `LogAppendTime`. For a duplicate this is the original batch's timestamp, as in Kafka.
    pub log_append_time: i64,
    pub log_start_offset: i64,
    /// Whether the batch was already in the log, so that nothing was written.
    pub duplicate: bool,
}

#[derive(Debug)]
pub(super) struct StagedBatch {
    pub header: BatchHeader,
    /// The entire batch if it is replicated, and otherwise the payload after the header.
    bytes: Bytes,
    /// See [`AppendBatch::pinned`]. `None` for a replicated batch.
    pinned: Option<usize>,
}

impl StagedBatch {
    fn has_header(&self) -> bool {
        self.pinned.is_none()
    }

    fn size(&self) -> u64 {
        self.header.size_in_bytes() as u64
    }
}

/// Appends that wait for one write.
#[derive(Debug, Default)]
pub(super) struct Stage {
    batches: SmallVec<StagedBatch, 1>,
    pub(super) bytes: u64,
    end_offset: i64,
    pending: Pending,
    /// The indexes of the staged requests.
    requests: SmallVec<usize, 4>,
}

impl Stage {
    pub(super) fn len(&self) -> usize {
        self.batches.len()
    }

    /// Returns the maximum timestamp of the first batch.
    pub(super) fn first_timestamp(&self) -> Option<i64> {
        self.batches.first().map(|batch| batch.header.max_timestamp)
    }
}

impl Log {
    /// Appends `batches` as the leader of `leader_epoch`; they get the next offsets.
    pub fn append_as_leader(
        &mut self,
        batches: &[AppendBatch],
        origin: AppendOrigin,
        leader_epoch: i32,
        now: Now,
    ) -> Result<AppendInfo, AppendError> {
        let request = AppendRequest { batches, origin, txn: TxnCheck::None };
        let mut results = self.append_group(&[request], leader_epoch, now);
        results.pop().unwrap_or_else(|| Err(StorageError::Offline { path: self.files.dir() }.into()))
    }

    /// Appends several requests with as few writes as possible, and returns their results in order. A rejected request
    /// changes nothing and does not affect the others, except that a storage error also fails all later requests.
    pub fn append_group(
        &mut self,
        requests: &[AppendRequest<'_>],
        leader_epoch: i32,
        now: Now,
    ) -> SmallVec<Result<AppendInfo, AppendError>, 1> {
        let mut results: SmallVec<Result<AppendInfo, AppendError>, 1> = SmallVec::with_capacity(requests.len());
        let mut stage = self.new_stage();
        for (index, request) in requests.iter().enumerate() {
            // Later appends must not overtake one that failed with a storage error, because the log accepts any first
            // sequence from an unknown producer.
            let staged = match results.last() {
                Some(Err(AppendError::Storage(error))) => Err(error.duplicate().into()),
                _ => self.stage_request(&mut stage, index, request, leader_epoch, now, &mut results),
            };
            results.push(staged);
        }
        // The affected requests get the error in their results.
        let _ = self.write_stage(&stage, now, &mut results);
        results
    }

    /// Appends batches whose offsets the leader or the metadata quorum has assigned. Batches above `leader_epoch` and a
    /// partial batch at the end are skipped. Returns `None` if nothing remains. After an error, some batches may have
    /// been appended.
    pub fn append_as_follower(
        &mut self,
        bytes: &Bytes,
        leader_epoch: i32,
        now: Now,
    ) -> Result<Option<AppendInfo>, AppendError> {
        self.check_online()?;
        let batches = self.verified_batches(bytes, leader_epoch)?;
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return Ok(None) };
        let first_offset = first.header.base_offset;
        let last_offset = last.header.last_offset();
        if first_offset < self.log_end_offset {
            return Err(AppendError::UnexpectedAppendOffset {
                dir: self.label.clone(),
                first_offset,
                last_offset,
                log_end_offset: self.log_end_offset,
            });
        }
        let max_timestamp = batches.iter().map(|b| b.header.max_timestamp).fold(-1, i64::max);
        // The leader's segments, and even a single batch, may be larger than the current `segment.bytes`.
        let limit = u64::from(self.config.segment_bytes);
        let mut batches = batches.into_iter().peekable();
        while batches.peek().is_some() {
            let mut stage = self.new_stage();
            while let Some(batch) = batches.next_if(|next| stage.bytes == 0 || stage.bytes + next.size() <= limit) {
                stage.bytes += batch.size();
                stage.batches.push(batch);
            }
            self.append_replicated(stage, now)?;
        }
        Ok(Some(AppendInfo {
            first_offset,
            last_offset,
            max_timestamp,
            log_append_time: -1,
            log_start_offset: self.log_start_offset,
            duplicate: false,
        }))
    }

    /// Splits a leader's response into batches and verifies them. The batches before a corrupt one are accepted, so
    /// that the next response begins with the corrupt one.
    pub(super) fn verified_batches(&self, bytes: &Bytes, leader_epoch: i32) -> Result<Vec<StagedBatch>, AppendError> {
        let mut batches = Vec::new();
        let mut at = 0;
        let mut last_offset = -1;
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let header = match BatchHeader::parse_stored(rest) {
                Err(BatchError::Truncated { .. }) => break,
                Err(_) if !batches.is_empty() => break,
                parsed => parsed.map_err(|e| self.corrupt(&e.to_string()))?,
            };
            let size = header.size_in_bytes();
            if size > rest.len() {
                break;
            }
            if header.partition_leader_epoch != NO_PARTITION_LEADER_EPOCH
                && header.partition_leader_epoch > leader_epoch
            {
                break;
            }
            match verify_stored_crc(rest) {
                Err(_) if !batches.is_empty() => break,
                verified => verified.map_err(|e| self.corrupt(&e.to_string()))?,
            }
            if header.base_offset < 0 || header.last_offset_delta < 0 || header.last_offset() < header.base_offset {
                return Err(self.corrupt("offsets are not valid"));
            }
            self.end_after(header.base_offset, header.last_offset_delta)?;
            if header.base_offset <= last_offset {
                return Err(AppendError::OffsetsOutOfOrder {
                    dir: self.label.clone(),
                    previous: last_offset,
                    next: header.last_offset(),
                });
            }
            last_offset = header.last_offset();
            batches.push(StagedBatch { header, bytes: bytes.slice(at..at + size), pinned: None });
            at += size;
        }
        Ok(batches)
    }

    /// Writes replicated batches, all into one segment.
    fn append_replicated(&mut self, mut stage: Stage, now: Now) -> Result<(), AppendError> {
        let (Some(first), Some(last)) = (stage.batches.first(), stage.batches.last()) else { return Ok(()) };
        let first_offset = first.header.base_offset;
        let last_offset = last.header.last_offset();
        let max_timestamp = stage.batches.iter().map(|b| b.header.max_timestamp).fold(-1, i64::max);
        if self.should_roll(stage.bytes, &Stage::default(), max_timestamp, last_offset, now)? == Some(true) {
            // A gap from the leader's compaction must lie within the new segment. Between two segments it would look
            // like a loss.
            let too_far = last_offset - self.log_end_offset > i64::from(i32::MAX);
            self.roll(too_far.then_some(first_offset), now)?;
        }
        let check = Check { origin: AppendOrigin::Replication, txn: TxnCheck::None, partition: &self.label };
        for batch in stage.batches.iter().filter(|b| b.header.has_producer_id()) {
            let payload = batch.bytes.get(RECORDS_OFFSET..).unwrap_or(&[]);
            self.producers.analyze(&mut stage.pending, &batch.header, payload, check)?;
        }
        self.inherit_history(stage.batches.iter().map(|batch| &batch.header))?;
        self.list_copied_gap(stage.batches.iter().map(|batch| &batch.header));
        stage.end_offset = last_offset + 1;
        self.write_stage(&stage, now, &mut [])?;
        Ok(())
    }

    fn corrupt(&self, reason: &str) -> AppendError {
        AppendError::Corrupt(format!("{reason} in topic partition {}.", self.label))
    }

    fn new_stage(&self) -> Stage {
        Stage { end_offset: self.log_end_offset, ..Stage::default() }
    }

    fn check_segment_size(&self, size: u64) -> Result<(), AppendError> {
        let limit = u64::from(self.config.segment_bytes);
        if size > limit {
            return Err(AppendError::RecordBatchTooLarge { dir: self.label.clone(), size, limit });
        }
        Ok(())
    }

    fn stage_request(
        &mut self,
        stage: &mut Stage,
        index: usize,
        request: &AppendRequest<'_>,
        leader_epoch: i32,
        now: Now,
        results: &mut [Result<AppendInfo, AppendError>],
    ) -> Result<AppendInfo, AppendError> {
        self.check_online()?;
        let size: u64 = request.batches.iter().map(AppendBatch::size).sum();
        // A marker may exceed a tiny segment. If it were rejected, its transaction would never end.
        if !matches!(request.batches, [only] if only.header.is_control() && only.header.is_transactional()) {
            self.check_segment_size(size)?;
        }
        let mut headers = SmallVec::new();
        let info = self.plan_append(request.batches, stage.end_offset, now, &mut headers)?;
        self.roll_if_needed(stage, size, &info, now, results)?;
        let staged_before = stage.batches.len();
        let checked = self.stage_batches(stage, request, &headers, info.first_offset, leader_epoch);
        if !matches!(checked, Ok(Checked::New)) {
            stage.batches.truncate(staged_before);
            stage.pending.roll_back();
        }
        match checked? {
            Checked::New => {
                stage.pending.accept();
                stage.bytes += size;
                stage.end_offset = info.last_offset + 1;
                stage.requests.push(index);
                Ok(AppendInfo { log_start_offset: self.log_start_offset, ..info })
            }
            Checked::Duplicate(duplicate) => {
                // If the original batch is staged for the same write, the duplicate must fail when that write fails.
                stage.requests.push(index);
                Ok(AppendInfo {
                    first_offset: duplicate.first_offset(),
                    last_offset: duplicate.last_offset,
                    max_timestamp: duplicate.timestamp,
                    log_append_time: duplicate.timestamp,
                    log_start_offset: self.log_start_offset,
                    duplicate: true,
                })
            }
        }
    }

    /// Returns the offsets and timestamps that `batches` get if they are appended at `first_offset`. Their headers,
    /// with the final timestamps, are added to `headers`.
    fn plan_append(
        &self,
        batches: &[AppendBatch],
        first_offset: i64,
        now: Now,
        headers: &mut SmallVec<BatchHeader, 1>,
    ) -> Result<AppendInfo, AppendError> {
        let mut next_offset = first_offset;
        let mut max_timestamp = -1;
        let mut log_append_time = -1;
        for batch in batches {
            if batch.header.last_offset_delta < 0 || batch.header.size_in_bytes() as u64 != batch.size() {
                return Err(self.corrupt("a batch's header does not match its size or offsets"));
            }
            next_offset = self.end_after(next_offset, batch.header.last_offset_delta)?;
            let header = with_append_time(batch, now)?;
            max_timestamp = header.max_timestamp.max(max_timestamp);
            if header.timestamp_type() == TimestampType::LogAppendTime {
                log_append_time = header.max_timestamp;
            }
            headers.push(header);
        }
        if next_offset == first_offset {
            return Err(self.corrupt("nothing to append"));
        }
        Ok(AppendInfo {
            first_offset,
            last_offset: next_offset - 1,
            max_timestamp,
            log_append_time,
            log_start_offset: self.log_start_offset,
            duplicate: false,
        })
    }

    /// Rolls the active segment if the `next` append, of `size` bytes, needs a new one. The staged batches belong to
    /// the old segment, so they are written first.
    fn roll_if_needed(
        &mut self,
        stage: &mut Stage,
        size: u64,
        next: &AppendInfo,
        now: Now,
        results: &mut [Result<AppendInfo, AppendError>],
    ) -> Result<(), AppendError> {
        let mut rolls = self.should_roll(size, stage, next.max_timestamp, next.last_offset, now)?;
        if rolls != Some(false) {
            let written = self.write_stage(stage, now, results);
            *stage = self.new_stage();
            written?;
        }
        if rolls.is_none() {
            rolls = self.should_roll(size, stage, next.max_timestamp, next.last_offset, now)?;
        }
        if rolls == Some(true) {
            self.roll(Some(next.first_offset), now)?;
        }
        Ok(())
    }

    /// Adds the batches of `request` to `stage`, and stops at one that is rejected or a duplicate. The caller must then
    /// roll the stage back.
    fn stage_batches(
        &mut self,
        stage: &mut Stage,
        request: &AppendRequest<'_>,
        headers: &[BatchHeader],
        first_offset: i64,
        leader_epoch: i32,
    ) -> Result<Checked, AppendError> {
        let mut offset = first_offset;
        for (batch, mut header) in request.batches.iter().zip(headers.iter().copied()) {
            header.base_offset = offset;
            header.partition_leader_epoch = leader_epoch;
            offset = header.next_offset();
            if header.has_producer_id() {
                // No rejection would start the search below, and an older batch would be written twice.
                if request.origin == AppendOrigin::Client
                    && self.producers.accepts_any_sequence(header.producer_id)
                    && let Some(original) = self.last_batches().find_retried(&header)?
                {
                    return Ok(Checked::Duplicate(original));
                }
                let check = Check { origin: request.origin, txn: request.txn, partition: &self.label };
                let checked = match self.producers.analyze(&mut stage.pending, &header, &batch.records, check) {
                    Err(rejection) if request.origin == AppendOrigin::Client => {
                        self.last_batches().find_retried(&header)?.map(Checked::Duplicate).ok_or(rejection)?
                    }
                    checked => checked?,
                };
                if matches!(checked, Checked::Duplicate(_)) {
                    return Ok(checked);
                }
            }
            stage.batches.push(StagedBatch { header, bytes: batch.records.clone(), pinned: Some(batch.pinned) });
        }
        Ok(Checked::New)
    }

    /// Adds the batches' epochs to the cache. The checkpoint is written only before the recovery point passes the data,
    /// since everything above it is reread after a crash. (Kafka writes it before the data, so producers wait when many
    /// partitions change their leader.)
    fn assign_epochs<'a>(&mut self, headers: impl Iterator<Item = &'a BatchHeader>) {
        for header in headers {
            let epoch = header.partition_leader_epoch;
            if epoch >= 0 && self.epochs.latest_epoch() != Some(epoch) {
                self.durability.epochs_unwritten |= Arc::make_mut(&mut self.epochs).assign(epoch, header.base_offset);
            }
        }
    }

    /// Records that the leader of `epoch` begins at `start_offset` (`assignEpochStartOffset`). The checkpoint is
    /// written by the next flush.
    pub fn assign_epoch_start_offset(&mut self, epoch: i32, start_offset: i64) -> Result<(), StorageError> {
        self.check_online()?;
        if Arc::make_mut(&mut self.epochs).assign(epoch, start_offset) {
            self.snapshot = None;
            self.durability.epochs_unwritten = true;
            self.check_after_change();
        }
        Ok(())
    }

    pub(super) fn write_epochs(&mut self) -> Result<(), StorageError> {
        let text = with_checksum(&EpochCache::encode(&self.epochs));
        self.durability.epochs_unwritten = true;
        self.durability.unsynced.replace_file(&self.files, super::files::LEADER_EPOCH_CHECKPOINT, text.as_bytes())?;
        self.durability.epochs_unwritten = false;
        self.durability.epochs_start_unwritten = false;
        Ok(())
    }

    /// Writes and syncs the epoch checkpoint, for an epoch that no batch of this log will show.
    pub(super) fn write_epochs_durably(&mut self) -> Result<(), StorageError> {
        let name = super::files::LEADER_EPOCH_CHECKPOINT;
        let text = with_checksum(&EpochCache::encode(&self.epochs));
        self.files.replace_synced(name, text.as_bytes()).map_err(|e| self.files.error(name, e))?;
        self.durability.epochs_unwritten = false;
        self.durability.epochs_start_unwritten = false;
        Ok(())
    }

    /// Writes the epoch checkpoint if it begins below the log start offset.
    pub(super) fn write_epochs_start(&mut self) -> Result<(), StorageError> {
        if self.durability.epochs_start_unwritten { self.write_epochs_unless_disk_full() } else { Ok(()) }
    }

    /// Writes the epoch checkpoint while no data depends on it. On a full disk, the next flush or a clean shutdown
    /// writes it.
    pub(super) fn write_epochs_unless_disk_full(&mut self) -> Result<(), StorageError> {
        match self.write_epochs() {
            Err(error) if error.is_disk_full() => Ok(()),
            other => other,
        }
    }
}

/// Returns the header with a fresh `LogAppendTime`. The batch may have waited since its validation, and append times
/// must follow the order of offsets.
fn with_append_time(batch: &AppendBatch, now: Now) -> Result<BatchHeader, AppendError> {
    if batch.header.timestamp_type() != TimestampType::LogAppendTime {
        return Ok(batch.header);
    }
    let mut patch = BatchPatch::from_header(&batch.header);
    patch.max_timestamp(TimestampType::LogAppendTime, now.wall_ms, &batch.records);
    patch.header().map_err(|e| AppendError::Corrupt(e.to_string()))
}
