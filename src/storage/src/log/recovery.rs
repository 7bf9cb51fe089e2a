//! Recovers segments that may be torn or damaged: checks them batch by batch, rebuilds indexes, epochs and producer
//! state, and truncates a torn write ([`super::load`] says when).
//!
//! A batch is intact if its CRC is right. The CRC covers neither its offset nor its leader epoch, which are checked
//! against the neighbouring batches ([`super::walk`]).

use super::EpochCache;
use super::damage::{copy_aside, has_unwritten_sector, header_at, rename_aside};
use super::damaged_markers::{end_transactions, was_marker};
use super::error::{LogError, StorageError, log_error_of_read};
use super::files::{
    DELETED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, SNAPSHOT_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, file_name,
    rename_if_exists,
};
use super::index_check::{index_is_sane, index_is_whole};
use super::load::Loader;
use super::producers::{EndTxnMarker, ProducerStateManager};
use super::reader::Next;
use super::replay::{finish_segment, replay_up_to, snapshot_error};
use super::segment::{BatchPosition, Segment, SegmentEnd};
use super::txn_index::AbortedTxn;
use super::walk::Walk;
use ottla_record::batch::{BatchHeader, RECORDS_OFFSET};
use std::ops::Range;
use std::sync::Arc;

impl Loader<'_> {
    /// Checks and rebuilds what has to be: after an unclean stop every segment from the recovery point on, always those
    /// whose indexes are missing or not sane. `producers` is left with what was replayed for that.
    pub(super) fn recover(
        &mut self,
        segments: &mut Vec<Arc<Segment>>,
        epochs: &mut EpochCache,
        producers: &mut ProducerStateManager,
    ) -> Result<(), LogError> {
        let recovery_point = self.params.recovery_point;
        let unflushed = self.first_unflushed(segments);
        if !self.params.clean_shutdown
            && let Some(first) = segments.get(unflushed)
        {
            // The checkpoint may be older or newer than what the disk kept; the batches know.
            epochs.truncate_from_end(first.base_offset);
        }
        let mut index = 0;
        while index < segments.len() {
            let Some(segment) = segments.get(index).cloned() else { break };
            // The segment before a recovery point that is its end may have been sealed without a sync.
            let next = segments.get(index + 1).map(|s| s.base_offset);
            let at_edge = !self.params.clean_shutdown && next == Some(recovery_point);
            let must = index >= unflushed
                || !index_is_sane(&segment, next)?
                || (at_edge && !index_is_whole(&segment, recovery_point)?);
            if must || at_edge {
                // The process that stopped may have left it to the page cache, sound as it is now.
                let suffixes = [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX];
                self.unsynced.extend(suffixes.map(|suffix| file_name(segment.base_offset, suffix)));
            }
            if must {
                self.suspect_by_index(&segment, next)?;
                self.recover_at(segments, index, index >= unflushed, producers, epochs)?;
            }
            index += 1;
        }
        Ok(())
    }

    /// Recovers one segment, between the producer states at its base and at its end. If it is cut, later segments go.
    fn recover_at(
        &mut self,
        segments: &mut Vec<Arc<Segment>>,
        index: usize,
        unflushed: bool,
        producers: &mut ProducerStateManager,
        epochs: &mut EpochCache,
    ) -> Result<(), LogError> {
        let Some(segment) = segments.get(index).cloned() else { return Ok(()) };
        let files = Arc::clone(&self.files);
        let failed = |source| snapshot_error(&files, source);
        if unflushed {
            // They may tell of batches that the disk has lost.
            producers.remove_snapshots(&files, segment.base_offset + 1..).map_err(failed)?;
        }
        replay_up_to(producers, &files, segments, segment.base_offset)?;
        producers.take_snapshot(&files).map_err(failed)?;
        let next = segments.get(index + 1).map(|s| s.base_offset);
        let mut last_epoch = epochs.epoch_for_offset(segment.base_offset).unwrap_or(-1);
        if unflushed {
            // A batch with a lower epoch ends the log. A wrong number in the checkpoint must not decide that.
            last_epoch = last_epoch.min(epoch_of_last_batch(&segments[..index])?);
        }
        let around = (last_epoch, epoch_of_first_batch(&segments[index + 1..])?);
        let cut = self.recover_segment(&segment, next, unflushed, around, producers, epochs)?;
        let end = next.filter(|_| !cut).unwrap_or(producers.map_end_offset());
        if cut {
            for later in segments.split_off(index + 1) {
                self.set_aside(&later)?;
            }
            producers.remove_snapshots(&files, end.max(segment.base_offset + 1)..).map_err(failed)?;
        }
        finish_segment(producers, segments, end)?;
        if end > segment.base_offset && producers.has_snapshot(end) {
            // Prefer the existing snapshot: it still has what compaction or damage removed from the segment.
            producers.invalidate();
        } else {
            producers.take_snapshot(&files).map_err(failed)?;
        }
        Ok(())
    }

    /// Takes a segment out of the log, and keeps its records.
    pub(super) fn set_aside(&mut self, segment: &Segment) -> Result<(), LogError> {
        if segment.size() > 0 {
            rename_aside(&self.files, segment.base_offset)?;
        }
        self.drop_segment(segment)
    }

    fn drop_segment(&mut self, segment: &Segment) -> Result<(), LogError> {
        for suffix in [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, SNAPSHOT_SUFFIX] {
            let name = file_name(segment.base_offset, suffix);
            let to = self.files.path(&format!("{name}{DELETED_SUFFIX}"));
            let renamed = rename_if_exists(self.files.storage.as_ref(), &self.files.path(&name), &to);
            if renamed.map_err(|e| self.io(&name, e))? {
                self.removed.push(to);
            }
        }
        self.gave_up = true;
        Ok(())
    }

    /// A segment that was not flushed may be short although the next one was kept. Logs that are compacted, or have
    /// been, have holes of their own between segments. Within a segment a hole is never a loss: a replica has it from a
    /// leader that compacted.
    fn hole(&self, next_offset: i64, next_segment: Option<i64>) -> Option<String> {
        let next_segment = next_segment.filter(|base| *base > next_offset)?;
        // More than a segment can lose.
        let too_far = next_segment - next_offset > i64::from(i32::MAX);
        // The cleaner makes holes only below a recovery point that is written down. Kafka's may be ahead of it, so a
        // sole replica is not cut; one of several must be, or it would count as in sync without these records.
        let is_uncleaned = self.params.is_replicated && self.knows_recovery_point() && !self.was_flushed(next_offset);
        ((!self.config.compact || is_uncleaned) && next_offset >= self.params.cleaned_offset && !too_far)
            .then(|| format!("offset {next_offset} is missing before {next_segment}"))
    }

    /// After a crash nothing behind a log's last batch confirms its offset. One behind a gap is not believed if the log
    /// was synced beyond the gap, or if it has no gaps by nature and a leader can send the batch again.
    fn doubts_last_batch(&self, header: &BatchHeader, next_offset: i64) -> bool {
        let is_doubtful = match self.was_flushed(next_offset) {
            true => header.last_offset() >= self.params.recovery_point,
            false => self.has_no_gaps(),
        };
        !self.params.clean_shutdown && header.base_offset > next_offset && is_doubtful
    }

    /// Whether a gap in the log is a sign of corruption, and a leader can send the batch after it again.
    pub(super) fn has_no_gaps(&self) -> bool {
        self.params.is_replicated && !self.config.compact
    }

    /// Whether the data at `next_offset` had been synced.
    pub(super) fn was_flushed(&self, next_offset: i64) -> bool {
        self.params.clean_shutdown || (self.knows_recovery_point() && next_offset < self.params.recovery_point)
    }

    /// Whether other replicas have `offset`, and readers may have seen it.
    pub(super) fn was_committed(&self, offset: i64) -> bool {
        self.params.is_replicated && offset < self.params.high_watermark
    }

    /// Whether the bad batch at the walk's position is corruption amid committed records, and not a torn write. It is
    /// repaired then. Truncating would also drop the records after it, which may be corrupt on the other replicas.
    fn is_corrupt_commit(&self, segment: &Segment, walk: &Walk<'_>, is_closed: bool) -> Result<bool, StorageError> {
        let position = walk.reader.position();
        if !self.was_committed(walk.next_offset) {
            return Ok(false);
        }
        let size = segment.size();
        let header = header_at(walk.file.as_ref(), position, size).map_err(|e| segment.error(e))?;
        let ends_segment = is_closed && header.is_some_and(|it| position + it.size_in_bytes() as u64 == size);
        let Some(end) = walk.next_whole(position)?.or(ends_segment.then_some(size)) else { return Ok(false) };
        // An intact batch starts with the zeros of its base offset, and often ends with one.
        let telling = position + u64::from(walk.next_offset.leading_zeros() / 8)..end.saturating_sub(1);
        Ok(!has_unwritten_sector(walk.file.as_ref(), telling).map_err(|e| segment.error(e))?)
    }

    /// Whether the recovery point is meaningful. One at the log's start is not: its checkpoint may be lost, and
    /// deleting records raises it without a flush.
    fn knows_recovery_point(&self) -> bool {
        self.params.recovery_point > self.params.log_start_offset
    }

    /// Where a segment ends whose headers cannot be trusted: every batch is read. The log was closed at `log_end`.
    pub(super) fn end_by_batches(&self, segment: &Segment, log_end: i64) -> Result<SegmentEnd, LogError> {
        let mut walk = Walk::new(segment, Some(log_end))?;
        let mut is_damaged = false;
        loop {
            let found = match walk.next()? {
                Next::End => break,
                Next::Bad(_) => None,
                Next::Batch(found) => {
                    // Without the recovery point, nothing confirms the offset of the last batch.
                    let is_last = walk.reader.end_of_current() == Some(segment.size());
                    let follows_gap = !is_damaged && found.header.base_offset > walk.next_offset;
                    let is_unconfirmed = is_last && follows_gap && found.header.next_offset() != log_end;
                    (!(is_unconfirmed && self.has_no_gaps()) && walk.misplaced(&found)?.is_none()).then_some(found)
                }
            };
            is_damaged = found.is_none();
            match found {
                Some(found) => walk.accept(&found.header),
                None if !walk.step_over()? => break,
                None => {}
            }
        }
        Ok(SegmentEnd { next_offset: walk.next_offset, is_damaged, last: None })
    }

    /// Walks all batches of a segment, rebuilding indexes, epochs and producer state; cuts a torn tail. True when
    /// something was cut. It is told the leader epochs before and behind the segment.
    fn recover_segment(
        &mut self,
        segment: &Segment,
        next_segment: Option<i64>,
        unflushed: bool,
        (mut last_epoch, following_epoch): (i32, Option<i32>),
        producers: &mut ProducerStateManager,
        epochs: &mut EpochCache,
    ) -> Result<bool, LogError> {
        let indexed = segment.with_indexes(|indexes, files| indexes.reset(files).and(indexes.txn.salvage(files)))?;
        let mut aborts = Aborts { indexed, ..Aborts::default() };
        let log_end = self.params.clean_shutdown.then_some(self.params.recovery_point);
        let mut walk = Walk::new(segment, next_segment.or(log_end))?;
        let mut last_index_entry = 0;
        let mut overlap = false;
        let mut is_damaged = false;
        let mut is_doubted = false;
        let path = self.files.path(&segment.log_name());
        let next_epoch = |walk: &mut Walk<'_>| match walk.reader.end_of_current() == Some(segment.size()) {
            true => Ok(following_epoch),
            false => walk.next_epoch(),
        };
        let bad = loop {
            let next_offset = walk.next_offset;
            let is_flushed = self.was_flushed(next_offset);
            // No torn write leaves a batch with a valid CRC and a wrong leader epoch.
            let keeps_epoch = is_flushed || self.was_committed(next_offset);
            let found = match walk.next()? {
                Next::End if unflushed && !is_damaged => break self.hole(next_offset, next_segment),
                Next::End => break None,
                Next::Bad(reason) => Err(reason),
                Next::Batch(found) => {
                    let header = &found.header;
                    let belongs_to_next = next_segment.is_some_and(|base| header.base_offset >= base);
                    // In a log without gaps, a batch behind one has a damaged offset, and what it stood for is missing.
                    // In a compacted log that may be so if offsets are left before the next segment.
                    let may_be_missing = !self.config.compact || next_segment > Some(next_offset);
                    let is_shifted = header.base_offset > next_offset && self.params.is_replicated && may_be_missing;
                    if belongs_to_next && !is_flushed && !is_shifted {
                        // A truncation that the disk has forgotten: the next segment is the newer one.
                        overlap = true;
                        break None;
                    }
                    let epoch = header.partition_leader_epoch;
                    // A torn write after it does not confirm its offset. Corruption right before it explains its gap.
                    let is_doubtful = next_segment.is_none()
                        && !is_damaged
                        && self.doubts_last_batch(header, next_offset)
                        && walk.next_whole(found.position)?.is_none();
                    match walk.misplaced(&found)? {
                        Some(reason) => Err(reason),
                        None if is_doubtful => {
                            is_doubted = true;
                            Err(format!("offset {} where {next_offset} was expected", header.base_offset))
                        }
                        // A damaged epoch would make this log the best of its partition, although all behind it is cut.
                        None if self.params.is_replicated
                            && !keeps_epoch
                            && next_epoch(&mut walk)?
                                .is_some_and(|next| (last_epoch.max(0)..epoch).contains(&next)) =>
                        {
                            Err(format!("leader epoch {epoch} before a lower one"))
                        }
                        None if belongs_to_next => {
                            Err(format!("offset {} belongs to the next segment", header.base_offset))
                        }
                        // What a truncation had cut away may be back behind what was written after it.
                        None if (0..last_epoch).contains(&epoch) && !keeps_epoch => {
                            Err(format!("leader epoch {epoch} after {last_epoch}"))
                        }
                        None => Ok(found),
                    }
                }
            };
            let BatchPosition { header, position } = match found {
                Ok(found) => found,
                Err(reason) => {
                    if !is_flushed && !self.is_corrupt_commit(segment, &walk, next_segment.is_some())? {
                        break Some(reason);
                    }
                    let position = walk.reader.position();
                    if walk.step_over()? {
                        aborts.damage.push(position);
                        self.suspicion.add(next_offset..next_offset + 1);
                        tracing::error!(
                            "Found invalid messages in log segment {} at byte offset {position}: {reason}. Offset \
                             {next_offset} cannot be read on this replica, and recovery continues at byte offset {}. \
                             Check the disk.",
                            path.display(),
                            walk.reader.position()
                        );
                        is_damaged = true;
                        continue;
                    }
                    // Only where more of the log follows, or the stop was clean, is it certain to be more than a torn
                    // tail. But a marker is not cut: no coordinator would write it again.
                    let later = next_segment.is_some_and(|base| base <= self.params.recovery_point || !is_flushed);
                    if !later
                        && !self.params.clean_shutdown
                        && !was_marker(segment, position, next_offset, &aborts.indexed)?
                    {
                        break Some(reason);
                    }
                    aborts.damage.push(position);
                    self.suspicion.add(next_offset..next_offset + 1);
                    tracing::error!(
                        "Found invalid messages in log segment {} at byte offset {position}: {reason}. The rest of the \
                         segment, from offset {next_offset} on, cannot be read on this replica. Check the disk.",
                        path.display()
                    );
                    is_damaged = true;
                    walk.reader.go_to(segment.size());
                    break None;
                }
            };
            // Epochs do not go back, so one that is above that of the next batch is damaged.
            let is_epoch_damaged = keeps_epoch
                && next_epoch(&mut walk)?
                    .is_some_and(|next| (last_epoch..header.partition_leader_epoch).contains(&next));
            let goes_back = header.partition_leader_epoch < last_epoch && !header.is_legacy();
            if is_epoch_damaged || goes_back && keeps_epoch {
                self.suspicion.add(header.base_offset..header.next_offset());
            }
            if !is_epoch_damaged && header.partition_leader_epoch > last_epoch {
                last_epoch = header.partition_leader_epoch;
                if epochs.latest_epoch().is_none_or(|latest| last_epoch > latest) {
                    epochs.assign(last_epoch, header.base_offset);
                }
            }
            let add_entry = position - last_index_entry > u64::from(self.config.index_interval_bytes);
            segment.with_indexes(|indexes, files| {
                indexes.observe(files, segment.base_offset, &header)?;
                if add_entry {
                    indexes.add(files, segment.base_offset, header.last_offset(), position)?;
                }
                Ok(())
            })?;
            if add_entry {
                last_index_entry = position;
            }
            if is_damaged {
                self.suspicion.add(next_offset..header.base_offset);
            }
            aborts.pass_damage(producers, segment, next_offset..header.base_offset)?;
            producers.replay_reaches(header.base_offset);
            if header.has_producer_id() {
                let payload = walk.reader.batch().get(RECORDS_OFFSET..).unwrap_or(&[]);
                match producers.replay(&header, payload, self.label) {
                    Ok(ended) => ended.and_then(AbortedTxn::of).into_iter().for_each(|txn| aborts.add(txn)),
                    Err(error) if !is_flushed => break Some(error.to_string()),
                    Err(error) => tracing::error!(
                        "Cannot rebuild the producer state from the batch at offset {} in {}: {error}. The batch stays \
                         in the log, but the state of its producer may be wrong. Check the segment with \
                         kafka-dump-log.",
                        header.base_offset,
                        path.display()
                    ),
                }
            }
            walk.accept(&header);
            is_damaged = false;
            producers.set_map_end_offset(walk.next_offset);
            if unflushed && next_segment.is_some_and(|base| base < walk.next_offset) {
                break Some(format!("the next segment starts below {}", walk.next_offset));
            }
        };
        let valid = walk.reader.position();
        let next_offset = walk.next_offset;
        producers.set_map_end_offset(next_offset);
        let behind = next_segment.unwrap_or(self.params.recovery_point).max(next_offset + 1);
        if is_damaged && bad.is_none() {
            self.suspicion.add(next_offset..behind);
        }
        aborts.pass_damage(producers, segment, next_offset..behind)?;
        let cut = bad.is_some();
        if let Some(reason) = bad {
            tracing::warn!(
                "Found invalid messages in log segment {} at byte offset {valid}: {reason}. Truncating to offset \
                 {next_offset}. This is expected if a crash interrupted a write; otherwise check the disk.",
                path.display()
            );
        }
        let size = segment.size();
        if (cut || overlap) && valid < size {
            if overlap || is_doubted || walk.next_whole(valid)?.is_some() {
                copy_aside(&self.files, walk.file.as_ref(), valid, size, next_offset)?;
            }
            walk.file.set_len(valid).map_err(|e| segment.error(e))?;
            segment.set_size(valid);
            // Sync the truncation before anything is written after it.
            walk.file.sync().map_err(|e| segment.error(e))?;
        }
        if self.config.tiering.is_some() {
            // No local batch shows that a transaction began in remote storage, and the snapshot that does may be lost.
            // An entry that was not flushed may be torn.
            let began_before = |txn: &&AbortedTxn| {
                txn.first_offset < segment.base_offset && (segment.base_offset..next_offset).contains(&txn.last_offset)
            };
            for known in aborts.indexed.iter().filter(began_before).filter(|txn| self.was_flushed(txn.last_offset)) {
                match aborts.found.binary_search_by_key(&known.last_offset, |txn| txn.last_offset) {
                    Ok(at) if aborts.found[at].producer_id == known.producer_id => aborts.found[at] = *known,
                    Err(at) if is_abort_of(segment, known)? => aborts.found.insert(at, *known),
                    Ok(_) | Err(_) => {}
                }
            }
        }
        segment.with_indexes(|indexes, _| {
            indexes.txn.replace(aborts.found);
            Ok(())
        })?;
        if !unflushed {
            self.sync_aborted(segment)?;
        }
        segment.with_indexes(|indexes, files| indexes.seal_if_room(files, segment.base_offset))?;
        let end = SegmentEnd { next_offset, is_damaged, last: None };
        self.recovered = Some((segment.base_offset, end));
        Ok(cut)
    }

    /// Syncs the transaction index. No later start checks a flushed segment that has an offset index, so this must come
    /// first.
    fn sync_aborted(&self, segment: &Segment) -> Result<(), StorageError> {
        match segment.with_indexes(|indexes, files| indexes.txn.write_out(files)) {
            Ok(true) => {}
            Err(error) if !error.is_disk_full() => return Err(error),
            _ => return Ok(()),
        }
        let file = segment.with_indexes(|indexes, files| indexes.txn.file_to_sync(files))?;
        let path = self.files.dir();
        let synced = file.map_or(Ok(()), |file| file.sync()).and_then(|()| self.files.storage.sync_dir(&path));
        synced.map_err(|source| StorageError::Io { path, source })
    }
}

/// The leader epoch that these segments begin with, if their first batch has a header.
fn epoch_of_first_batch(segments: &[Arc<Segment>]) -> Result<Option<i32>, StorageError> {
    let Some(segment) = segments.iter().find(|s| s.size() > 0) else { return Ok(None) };
    let header = segment.log_file().and_then(|file| header_at(file.as_ref(), 0, segment.size()));
    Ok(header.map_err(|e| segment.error(e))?.map(|header| header.partition_leader_epoch))
}

/// The leader epoch that these segments end with; -1 if they have no batch.
fn epoch_of_last_batch(segments: &[Arc<Segment>]) -> Result<i32, LogError> {
    let Some(segment) = segments.iter().rfind(|s| s.size() > 0) else { return Ok(-1) };
    let last = segment.read_end().map_err(log_error_of_read)?.last;
    Ok(last.map_or(-1, |batch| batch.header.partition_leader_epoch))
}

/// The aborted transactions of a segment that is being recovered.
#[derive(Default)]
struct Aborts {
    /// The entries that the index had.
    indexed: Vec<AbortedTxn>,
    found: Vec<AbortedTxn>,
    /// Positions of damage since the last whole batch.
    damage: Vec<u64>,
    /// Where the last damage ended; 0 before the first.
    damage_end_offset: i64,
}

impl Aborts {
    /// The walk goes on behind `lost`, which are the offsets of the damage, if there was any.
    fn pass_damage(
        &mut self,
        producers: &mut ProducerStateManager,
        segment: &Segment,
        lost: Range<i64>,
    ) -> Result<(), StorageError> {
        if !self.damage.is_empty() {
            self.damage_end_offset = lost.end;
            let ended = end_transactions(producers, segment, &std::mem::take(&mut self.damage), lost, &self.indexed)?;
            ended.into_iter().for_each(|txn| self.add(txn));
        }
        Ok(())
    }

    fn add(&mut self, mut txn: AbortedTxn) {
        // The damage may have hidden a commit of the same producer. The index knows where the next transaction began.
        let is_same = |old: &&AbortedTxn| (old.producer_id, old.last_offset) == (txn.producer_id, txn.last_offset);
        if txn.first_offset < self.damage_end_offset
            && let Some(old) = self.indexed.iter().find(is_same)
        {
            txn.first_offset = old.first_offset;
        }
        self.found.push(txn);
    }
}

/// Whether the segment has the marker that an entry of its index names: a truncation may have left the entry of other
/// batches.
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
