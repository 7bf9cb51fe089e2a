//! Recovers one segment: verifies each batch, rebuilds the indexes, leader epochs and producer state, and truncates a
//! torn write. [`super::log_recovery`] chooses the segments.
//!
//! A batch is intact if its CRC is valid. The CRC covers neither its offset nor its leader epoch, so those are checked
//! against the neighbouring batches ([`crate::log::integrity::walk`]).

use super::corrupt_markers::{end_transactions, was_marker};
use super::load_context::LoadContext;
use crate::log::epochs::EpochCache;
use crate::log::error::{LogError, StorageError, log_error_of_read};
use crate::log::integrity::gaps::{GapAfter, NewestGap};
use crate::log::integrity::lost_offsets::LostOffsets;
use crate::log::integrity::salvage::{copy_aside, has_unwritten_sector, header_at, intact_batch_at};
use crate::log::integrity::walk::Walk;
use crate::log::producers::{EndTxnMarker, ProducerStateManager};
use crate::log::reader::{BatchPosition, Next};
use crate::log::segment::{Segment, SegmentEnd};
use crate::log::txn_index::AbortedTxn;
use ottla_record::batch::{BatchHeader, RECORDS_OFFSET};
use std::ops::Range;
use std::path::PathBuf;

/// Where a segment lies in its log.
#[derive(Clone, Copy)]
pub(super) struct Place {
    /// The base offset of the next segment.
    pub next_base: Option<i64>,
    /// What a gap before the next segment would mean.
    pub gap_after: GapAfter,
    /// Whether the shutdown was unclean, and the segment holds the recovery point or follows it.
    pub is_unflushed: bool,
    /// The leader epoch before the segment's first batch, or -1.
    pub epoch_before: i32,
    /// The leader epoch of the first batch after the segment.
    pub epoch_after: Option<i32>,
}

/// The state of the entire log, to which the recovery of each segment adds.
pub(super) struct Rebuilt<'a> {
    pub producers: &'a mut ProducerStateManager,
    pub epochs: &'a mut EpochCache,
    /// Offsets that may be lost. They are checked once the log is open.
    pub suspect: &'a mut LostOffsets,
    pub gap: &'a mut NewestGap,
}

/// The result of [`recover_segment`].
pub(super) struct Recovered {
    pub end: SegmentEnd,
    /// Whether the log ends in this segment, so all later segments must be removed.
    pub truncates_log: bool,
}

/// Why the scan of a segment has stopped.
#[derive(PartialEq, Eq)]
enum Stop {
    /// The scan has reached the end of the file.
    End,
    /// The remaining batches belong to the next segment. They are left from a truncation that was not synced.
    Overlap,
    /// The log must be truncated here, for this reason.
    Invalid(String),
}

pub(super) fn recover_segment<'a>(
    context: &'a LoadContext<'a>,
    segment: &'a Segment,
    place: Place,
    log: Rebuilt<'a>,
) -> Result<Recovered, LogError> {
    let indexed = segment.with_indexes(|indexes, files| indexes.reset(files).and(indexes.txn.salvage(files)))?;
    let log_end = context.params.clean_shutdown.then_some(context.params.recovery_point);
    let mut recovery = SegmentRecovery {
        context,
        segment,
        place,
        log,
        walk: segment.walk(place.next_base.or(log_end))?,
        path: context.files.path(&segment.log_name()),
        aborts: Aborts { indexed, ..Aborts::default() },
        last_epoch: place.epoch_before,
        last_indexed_position: 0,
        follows_corruption: false,
        has_unconfirmed_batch: false,
    };
    loop {
        if let Some(stop) = recovery.step()? {
            return recovery.finish(&stop);
        }
    }
}

struct SegmentRecovery<'a> {
    context: &'a LoadContext<'a>,
    segment: &'a Segment,
    place: Place,
    log: Rebuilt<'a>,
    walk: Walk<'a>,
    path: PathBuf,
    aborts: Aborts,
    last_epoch: i32,
    last_indexed_position: u64,
    /// Whether corrupt bytes were skipped since the last accepted batch.
    follows_corruption: bool,
    /// Whether an intact batch was rejected because nothing confirms its offset.
    has_unconfirmed_batch: bool,
}

impl SegmentRecovery<'_> {
    /// Handles the next batch or corrupt range. Returns `None` if the scan continues.
    fn step(&mut self) -> Result<Option<Stop>, LogError> {
        match self.walk.next()? {
            Next::End if self.place.is_unflushed && !self.follows_corruption => Ok(Some(self.check_end())),
            Next::End => Ok(Some(Stop::End)),
            Next::Bad(reason) => self.skip_or_stop(reason),
            Next::Batch(found) if self.is_left_from_truncation(&found.header) => Ok(Some(Stop::Overlap)),
            Next::Batch(found) => match self.reason_to_reject(&found)? {
                Some(reason) => self.skip_or_stop(reason),
                None if self.is_unconfirmed_before_torn_write(&found)? => {
                    self.has_unconfirmed_batch = true;
                    Ok(Some(Stop::Invalid(format!("offset {} before a torn write", found.header.base_offset))))
                }
                None => self.accept(&found),
            },
        }
    }

    /// Decides whether the log continues after this unflushed segment, whose batches are all accepted.
    fn check_end(&mut self) -> Stop {
        let next_offset = self.walk.next_offset;
        let Some(gap) = self.unexplained_gap(next_offset) else { return Stop::End };
        match self.place.gap_after {
            GapAfter::Accepted => {}
            GapAfter::Unsynced => return Stop::Invalid(format!("offset {next_offset} is missing before {}", gap.end)),
            // The leader either has these records, or confirms the gap.
            GapAfter::Unknown if self.context.params.is_replicated => self.log.suspect.add(gap.clone()),
            GapAfter::Unknown => tracing::warn!(
                "Offsets {next_offset} to {} are missing after log segment {}, and neither the manifest nor a recovery \
                 point shows why. The later records are kept. This is expected if the topic was compacted or a segment \
                 was removed; otherwise check the disk.",
                gap.end - 1,
                self.path.display()
            ),
        }
        self.log.gap.accept(gap);
        Stop::End
    }

    /// Whether the data at the current position had been synced.
    fn is_flushed(&self) -> bool {
        self.context.was_flushed(self.walk.next_offset)
    }

    /// Whether the current batch stays even if its leader epoch is wrong. In flushed or committed data that is
    /// corruption, because no torn write leaves a valid CRC with a wrong epoch.
    fn keeps_wrong_epoch(&self) -> bool {
        self.is_flushed() || self.context.was_committed(self.walk.next_offset)
    }

    fn belongs_to_next_segment(&self, header: &BatchHeader) -> bool {
        self.place.next_base.is_some_and(|base| header.base_offset >= base)
    }

    /// Returns the leader epoch of the batch after the current one, which may be in a later segment.
    fn next_epoch(&mut self) -> Result<Option<i32>, StorageError> {
        let is_last = self.walk.reader.end_of_current() == Some(self.segment.size());
        if is_last { Ok(self.place.epoch_after) } else { self.walk.next_epoch() }
    }

    /// Whether a crash has undone the truncation of this batch, so that the next segment has newer data.
    fn is_left_from_truncation(&self, header: &BatchHeader) -> bool {
        let next_offset = self.walk.next_offset;
        // In a log without gaps, a batch after a gap has a corrupt offset, and its real offsets are missing. In a
        // compacted log this is possible if unused offsets remain before the next segment.
        let may_be_missing = !self.context.config.compact || self.place.next_base > Some(next_offset);
        let is_shifted = header.base_offset > next_offset && self.context.params.is_replicated && may_be_missing;
        self.belongs_to_next_segment(header) && !self.is_flushed() && !is_shifted
    }

    /// Checks the offset and the leader epoch of a batch whose CRC is valid.
    fn reason_to_reject(&mut self, found: &BatchPosition) -> Result<Option<String>, StorageError> {
        let header = &found.header;
        let next_offset = self.walk.next_offset;
        // Only a later intact batch confirms an offset after a gap. No confirmation is needed directly after
        // corruption, which explains the gap.
        let is_unconfirmed = self.place.next_base.is_none()
            && !self.follows_corruption
            && self.distrusts_last_batch(header, next_offset)
            && self.walk.next_intact(found.position)?.is_none();
        let zeroed = || self.walk.zeroed_offset(header, Some(self.context.params.recovery_point));
        if let Some(reason) = self.walk.misplaced(found)?.or_else(zeroed) {
            return Ok(Some(reason));
        }
        if is_unconfirmed {
            self.has_unconfirmed_batch = true;
            return Ok(Some(format!("offset {} where {next_offset} was expected", header.base_offset)));
        }
        let epoch = header.partition_leader_epoch;
        let last_epoch = self.last_epoch;
        // A corrupt, high epoch would make this replica look the most recent, although all later batches are truncated.
        if self.context.params.is_replicated
            && !self.keeps_wrong_epoch()
            && self.next_epoch()?.is_some_and(|next| (last_epoch.max(0)..epoch).contains(&next))
        {
            return Ok(Some(format!("leader epoch {epoch} before a lower one")));
        }
        if self.belongs_to_next_segment(header) {
            return Ok(Some(format!("offset {} belongs to the next segment", header.base_offset)));
        }
        // After a crash, truncated batches may reappear after those that were written later.
        let is_stale = (0..last_epoch).contains(&epoch) && !self.keeps_wrong_epoch();
        Ok(is_stale.then(|| format!("leader epoch {epoch} after {last_epoch}")))
    }

    /// Whether this batch follows an unexpected gap, and the log would be truncated directly after it. The batches that
    /// seem to confirm its offset would be truncated too.
    fn is_unconfirmed_before_torn_write(&self, found: &BatchPosition) -> Result<bool, StorageError> {
        let SegmentRecovery { segment, walk, .. } = self;
        let is_doubtful = self.context.has_no_gaps() && self.distrusts_last_batch(&found.header, walk.next_offset);
        if self.follows_corruption || !is_doubtful {
            return Ok(false);
        }
        let (end, next_offset) = (found.position + found.header.size_in_bytes() as u64, found.header.next_offset());
        if end >= segment.size() {
            return Ok(self.place.gap_after == GapAfter::Unsynced && self.unexplained_gap(next_offset).is_some());
        }
        let next =
            intact_batch_at(walk.file.as_ref(), end, segment.size(), next_offset).map_err(|e| segment.error(e))?;
        Ok(next.is_none() && !self.is_committed_corruption(end, next_offset)?)
    }

    /// Skips invalid bytes if they are corruption, and stops the scan if they may be a torn write.
    fn skip_or_stop(&mut self, reason: String) -> Result<Option<Stop>, LogError> {
        let is_flushed = self.is_flushed();
        let next_offset = self.walk.next_offset;
        let position = self.walk.reader.position();
        if !is_flushed && !self.is_committed_corruption(position, next_offset)? {
            return Ok(Some(Stop::Invalid(reason)));
        }
        if self.walk.step_over()? {
            self.note_corruption(position);
            tracing::error!(
                "Found invalid messages in log segment {} at byte offset {position}: {reason}. Offset \
                 {next_offset} cannot be read on this replica, and recovery continues at byte offset {}. \
                 Check the disk.",
                self.path.display(),
                self.walk.reader.position()
            );
            return Ok(None);
        }
        // A torn write is ruled out only if more of the log follows, or if the shutdown was clean. But a transaction
        // marker is never truncated, because no coordinator would write it again.
        let params = self.context.params;
        let log_continues = self.place.next_base.is_some_and(|base| base <= params.recovery_point || !is_flushed);
        if !log_continues
            && !params.clean_shutdown
            && !was_marker(self.segment, position, next_offset, &self.aborts.indexed)?
        {
            return Ok(Some(Stop::Invalid(reason)));
        }
        self.note_corruption(position);
        tracing::error!(
            "Found invalid messages in log segment {} at byte offset {position}: {reason}. The rest of the \
             segment, from offset {next_offset} on, cannot be read on this replica. Check the disk.",
            self.path.display()
        );
        self.walk.reader.go_to(self.segment.size());
        Ok(Some(Stop::End))
    }

    fn note_corruption(&mut self, position: u64) {
        self.aborts.corruption.push(position);
        self.log.suspect.add(self.walk.next_offset..self.walk.next_offset + 1);
        self.follows_corruption = true;
    }

    /// Adds a batch to the leader epochs, the indexes and the producer state, and advances past it.
    fn accept(&mut self, found: &BatchPosition) -> Result<Option<Stop>, LogError> {
        let header = &found.header;
        self.add_epoch(header)?;
        self.add_to_indexes(found)?;
        let gap = self.walk.next_offset..header.base_offset;
        if self.follows_corruption {
            self.log.suspect.add(gap.clone());
        }
        self.aborts.pass_corruption(self.log.producers, self.segment, gap)?;
        if let Some(stop) = self.replay(header) {
            return Ok(Some(stop));
        }
        self.walk.accept(header);
        self.follows_corruption = false;
        let next_offset = self.walk.next_offset;
        self.log.producers.set_map_end_offset(next_offset);
        let overlaps = self.place.is_unflushed && self.place.next_base.is_some_and(|base| base < next_offset);
        Ok(overlaps.then(|| Stop::Invalid(format!("the next segment starts below {next_offset}"))))
    }

    fn add_epoch(&mut self, header: &BatchHeader) -> Result<(), StorageError> {
        let epoch = header.partition_leader_epoch;
        // Epochs never decrease, so an epoch above that of the next batch is corrupt.
        let is_too_high =
            self.keeps_wrong_epoch() && self.next_epoch()?.is_some_and(|next| (self.last_epoch..epoch).contains(&next));
        let is_too_low = self.keeps_wrong_epoch() && epoch < self.last_epoch && !header.is_legacy();
        if is_too_high || is_too_low {
            self.log.suspect.add(header.base_offset..header.next_offset());
        }
        if !is_too_high && epoch > self.last_epoch {
            self.last_epoch = epoch;
            if self.log.epochs.latest_epoch().is_none_or(|latest| epoch > latest) {
                self.log.epochs.assign(epoch, header.base_offset);
            }
        }
        Ok(())
    }

    fn add_to_indexes(&mut self, found: &BatchPosition) -> Result<(), StorageError> {
        let segment = self.segment;
        segment.with_indexes(|indexes, files| {
            indexes.observe(files, segment.base_offset, &found.header)?;
            if found.position - self.last_indexed_position > u64::from(self.context.config.index_interval_bytes) {
                indexes.add(files, segment.base_offset, found.header.last_offset(), found.position)?;
                self.last_indexed_position = found.position;
            }
            Ok(())
        })
    }

    /// Applies a batch to the producer state. An unflushed batch that does not fit that state ends the log.
    fn replay(&mut self, header: &BatchHeader) -> Option<Stop> {
        self.log.producers.replay_reaches(header.base_offset);
        if !header.has_producer_id() {
            return None;
        }
        // Only the payload of a marker is read, and that is small.
        let payload = self.walk.reader.small_batch().and_then(|batch| batch.get(RECORDS_OFFSET..)).unwrap_or(&[]);
        match self.log.producers.replay(header, payload, self.context.label) {
            Ok(ended) => ended.and_then(AbortedTxn::of).into_iter().for_each(|txn| self.aborts.add(txn)),
            Err(error) if !self.is_flushed() => return Some(Stop::Invalid(error.to_string())),
            Err(error) => tracing::error!(
                "Cannot rebuild the producer state from the batch at offset {} in {}: {error}. The batch stays \
                 in the log, but the state of its producer may be wrong. Check the segment with \
                 kafka-dump-log.",
                header.base_offset,
                self.path.display()
            ),
        }
        None
    }

    /// Truncates the segment if necessary, and writes its indexes.
    fn finish(mut self, stop: &Stop) -> Result<Recovered, LogError> {
        let segment = self.segment;
        let next_offset = self.walk.next_offset;
        let truncates_log = matches!(stop, Stop::Invalid(_));
        self.log.producers.set_map_end_offset(next_offset);
        let rest = next_offset..self.place.next_base.unwrap_or(self.context.params.recovery_point).max(next_offset + 1);
        if self.follows_corruption && !truncates_log {
            self.log.suspect.add(rest.clone());
        }
        self.aborts.pass_corruption(self.log.producers, segment, rest)?;
        self.truncate(stop)?;
        if self.context.config.tiering.is_some() {
            self.keep_remote_aborts()?;
        }
        segment.with_indexes(|indexes, _| {
            indexes.txn.replace(std::mem::take(&mut self.aborts.found));
            Ok(())
        })?;
        if !self.place.is_unflushed {
            self.sync_aborted()?;
        }
        segment.with_indexes(|indexes, files| indexes.seal_unless_disk_full(files, segment.base_offset))?;
        let end = SegmentEnd { next_offset, is_corrupt: self.follows_corruption, last: None };
        Ok(Recovered { end, truncates_log })
    }

    /// Truncates the file where the scan stopped. If that removes an intact batch, the bytes are copied aside first.
    fn truncate(&self, stop: &Stop) -> Result<(), StorageError> {
        let SegmentRecovery { segment, walk, .. } = self;
        let valid = walk.reader.position();
        let next_offset = walk.next_offset;
        if let Stop::Invalid(reason) = stop {
            tracing::warn!(
                "Found invalid messages in log segment {} at byte offset {valid}: {reason}. Truncating to offset \
                 {next_offset}. This is expected if a crash interrupted a write; otherwise check the disk.",
                self.path.display()
            );
        }
        let size = segment.size();
        if *stop == Stop::End || valid >= size {
            return Ok(());
        }
        if *stop == Stop::Overlap || self.has_unconfirmed_batch || walk.next_intact(valid)?.is_some() {
            copy_aside(&self.context.files, walk.file.as_ref(), valid, size, next_offset)?;
        }
        walk.file.set_len(valid).map_err(|e| segment.error(e))?;
        segment.set_size(valid);
        // Sync the truncation before anything is written after it.
        segment.sync_file(&*walk.file).map_err(|e| segment.error(e))
    }

    /// Keeps the old index entries of transactions that may have begun in remote storage. No local batch shows their
    /// start, and the producer snapshot that does may be lost. Unflushed entries are ignored, because they may be torn.
    fn keep_remote_aborts(&mut self) -> Result<(), LogError> {
        let SegmentRecovery { context, segment, aborts, .. } = self;
        let next_offset = self.walk.next_offset;
        let began_before = |txn: &&AbortedTxn| {
            txn.first_offset < segment.base_offset && (segment.base_offset..next_offset).contains(&txn.last_offset)
        };
        for known in aborts.indexed.iter().filter(began_before).filter(|txn| context.was_flushed(txn.last_offset)) {
            match aborts.found.binary_search_by_key(&known.last_offset, |txn| txn.last_offset) {
                Ok(at) if aborts.found[at].producer_id == known.producer_id => aborts.found[at] = *known,
                Err(at) if is_abort_of(segment, known)? => aborts.found.insert(at, *known),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Returns the offsets that are missing before the next segment, unless the cleanup policy or a checkpoint explains
    /// them. A crash may shorten an unflushed segment and keep the next one. A gap within a segment is never a loss,
    /// because a follower copies it from a leader that has compacted.
    fn unexplained_gap(&self, next_offset: i64) -> Option<Range<i64>> {
        let next_segment = self.place.next_base.filter(|base| *base > next_offset)?;
        // A gap that is larger than any segment's offset range cannot come from a shortened segment.
        let too_far = next_segment - next_offset > i64::from(i32::MAX);
        // Ottla's cleaner leaves gaps only below the checkpointed recovery point. Kafka's cleaner may pass it, so a
        // sole replica is not truncated. A replicated log must be truncated or repaired, or it would count as in sync
        // without these records.
        let is_uncleaned = self.context.params.is_replicated
            && self.context.knows_recovery_point()
            && !self.context.was_flushed(next_offset);
        ((!self.context.config.compact || is_uncleaned)
            && next_offset >= self.context.params.cleaned_offset
            && !too_far)
            .then_some(next_offset..next_segment)
    }

    /// Whether to distrust the offset of the log's last batch, which no later batch confirms after a crash. An offset
    /// after an unrecorded gap is distrusted if the log was synced beyond the gap, or if the log should have no gaps
    /// and the leader can resend the batch.
    fn distrusts_last_batch(&self, header: &BatchHeader, next_offset: i64) -> bool {
        let is_doubtful = match self.context.was_flushed(next_offset) {
            true => header.last_offset() >= self.context.params.recovery_point,
            false => self.context.has_no_gaps(),
        };
        !self.context.params.clean_shutdown
            && header.base_offset > next_offset
            && is_doubtful
            && !self.log.gap.explains(header)
    }

    /// Whether the bad batch at `position` is corruption amid committed records, and not a torn write. It is
    /// repaired then. Truncating would also drop the records after it, which may be corrupt on the other replicas.
    fn is_committed_corruption(&self, position: u64, next_offset: i64) -> Result<bool, StorageError> {
        let SegmentRecovery { segment, walk, .. } = self;
        let is_closed = self.place.next_base.is_some();
        if !self.context.was_committed(next_offset) {
            return Ok(false);
        }
        let size = segment.size();
        let header = header_at(walk.file.as_ref(), position, size).map_err(|e| segment.error(e))?;
        let ends_segment = is_closed && header.is_some_and(|it| position + it.size_in_bytes() as u64 == size);
        let Some(end) = walk.next_intact(position)?.or(ends_segment.then_some(size)) else { return Ok(false) };
        // Exclude bytes that are zero in an intact batch too: the leading bytes of the base offset, and often the last
        // byte.
        let nonzero = position + u64::from(next_offset.leading_zeros() / 8)..end.saturating_sub(1);
        Ok(!has_unwritten_sector(walk.file.as_ref(), nonzero).map_err(|e| segment.error(e))?)
    }

    /// Syncs the transaction index. No later startup checks a flushed segment that has an offset index, so this must
    /// happen before the offset index is written.
    fn sync_aborted(&self) -> Result<(), StorageError> {
        let segment = self.segment;
        match segment.with_indexes(|indexes, files| indexes.txn.write_out(files)) {
            Ok(true) => {}
            Err(error) if !error.is_disk_full() => return Err(error),
            _ => return Ok(()),
        }
        let file = segment.with_indexes(|indexes, files| indexes.txn.file_to_sync(files))?;
        let path = self.context.files.dir();
        let synced = file.map_or(Ok(()), |file| segment.sync_file(&*file)).and_then(|()| self.context.files.sync_dir());
        synced.map_err(|source| StorageError::Io { path, source })
    }
}

/// The aborted transactions of a segment that is being recovered.
#[derive(Default)]
struct Aborts {
    /// The entries that the index had.
    indexed: Vec<AbortedTxn>,
    found: Vec<AbortedTxn>,
    /// The positions of the corrupt ranges since the last intact batch.
    corruption: Vec<u64>,
    /// The end offset of the last corrupt range, or 0.
    corruption_end_offset: i64,
}

impl Aborts {
    /// If corrupt ranges were just skipped, ends the transactions whose markers were among the `lost` offsets.
    fn pass_corruption(
        &mut self,
        producers: &mut ProducerStateManager,
        segment: &Segment,
        lost: Range<i64>,
    ) -> Result<(), StorageError> {
        if !self.corruption.is_empty() {
            self.corruption_end_offset = lost.end;
            let ended =
                end_transactions(producers, segment, &std::mem::take(&mut self.corruption), lost, &self.indexed)?;
            ended.into_iter().for_each(|txn| self.add(txn));
        }
        Ok(())
    }

    fn add(&mut self, mut txn: AbortedTxn) {
        // The corruption may have hidden a commit of the same producer. The index records where the next transaction
        // began.
        let is_same = |old: &&AbortedTxn| (old.producer_id, old.last_offset) == (txn.producer_id, txn.last_offset);
        if txn.first_offset < self.corruption_end_offset
            && let Some(old) = self.indexed.iter().find(is_same)
        {
            txn.first_offset = old.first_offset;
        }
        self.found.push(txn);
    }
}

/// Whether the segment has the marker that an entry of its index names. The entry may be left over from batches that
/// were truncated.
fn is_abort_of(segment: &Segment, txn: &AbortedTxn) -> Result<bool, LogError> {
    let mut scan = segment.scan(0, segment.size()).map_err(log_error_of_read)?;
    while let Ok(Some((header, batch))) = scan.next_with_marker() {
        if header.base_offset == txn.last_offset {
            let marker =
                header.is_control().then(|| EndTxnMarker::read(&header, batch.get(RECORDS_OFFSET..).unwrap_or(&[])));
            return Ok(header.producer_id == txn.producer_id
                && matches!(marker, Some(Ok(Some(EndTxnMarker { abort: true, .. })))));
        }
    }
    Ok(false)
}
