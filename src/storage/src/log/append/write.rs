//! Writes staged batches to the active segment, and then updates the indexes, the tail cache and the producers.
//!
//! A full disk fails only the append. A failure after the batches are written takes the log offline.

use super::{AppendInfo, Stage, StagedBatch};
use crate::log::error::{AppendError, StorageError};
use crate::log::files::lock;
use crate::log::flush::FlushScope;
use crate::log::segment::Segment;
use crate::log::tail::{Contents, TailBatch};
use crate::log::txn_index::AbortedTxn;
use crate::log::{Log, LogEffect};
use ottla_base::clock::Now;
use ottla_disk::File;
use ottla_record::batch::RECORD_BATCH_OVERHEAD;
use smallvec::SmallVec;
use std::io::{self, IoSlice};
use std::sync::Arc;

impl Log {
    /// Writes the staged batches and updates the log's state. On failure, the staged requests get the error and the log
    /// is unchanged. The stage must not be used again.
    pub(super) fn write_stage(
        &mut self,
        stage: &Stage,
        now: Now,
        results: &mut [Result<AppendInfo, AppendError>],
    ) -> Result<(), StorageError> {
        if stage.batches.is_empty() {
            return Ok(());
        }
        let epochs = Arc::clone(&self.epochs);
        let written = self.try_write_stage(stage, now);
        if let Err(error) = &written {
            if epochs != self.epochs {
                // Roll the epochs back. Otherwise an epoch that is already in the log would start again with the next
                // append.
                self.epochs = epochs;
                self.durability.epochs_unwritten = true;
            }
            for &index in &stage.requests {
                if let Some(slot) = results.get_mut(index) {
                    *slot = Err(AppendError::Storage(error.duplicate()));
                }
            }
        }
        written
    }

    fn try_write_stage(&mut self, stage: &Stage, now: Now) -> Result<(), StorageError> {
        self.sync_truncation()?;
        let file = self.active_file()?;
        let segment = self.active_segment()?;
        self.assign_epochs(stage.batches.iter().map(|b| &b.header));
        self.open_files_for(stage, &segment)?;
        segment.keep_times_at_opening();
        let start = self.active.size;
        let mut headers = SmallVec::<[u8; RECORD_BATCH_OVERHEAD], 8>::new();
        for batch in stage.batches.iter().filter(|b| !b.has_header()) {
            headers.push(batch.header.to_bytes());
        }
        self.write_batches(stage, &headers, &segment, file.as_ref())?;
        self.index_batches(stage, &segment)?;
        if self.active.rolling_based_timestamp.is_none() && start == 0 {
            self.active.rolling_based_timestamp = stage.batches.first().map(|b| b.header.max_timestamp);
        }
        let end = start + stage.bytes;
        self.active.size = end;
        segment.set_size(end);
        segment.set_written(now);
        self.active.first_written_ms.get_or_insert(now.wall_ms);
        self.cache_batches(stage, &headers, segment.base_offset, start);
        let has_transaction = stage.batches.iter().any(|it| it.header.is_transactional() || it.header.is_control());
        lock(&self.unread).on_append(self.log_end_offset..stage.end_offset, has_transaction, now.wall_ms);
        self.log_end_offset = stage.end_offset;
        self.snapshot = None;
        let ended = self.producers.commit(&stage.pending, stage.end_offset, now.wall_ms);
        for txn in ended.iter().copied().filter_map(AbortedTxn::of) {
            if let Err(error) = segment.with_indexes(|indexes, files| indexes.txn.append(files, txn)) {
                // Readers would see aborted records as committed, so the log stays offline until a restart rebuilds the
                // index.
                self.health.is_offline = true;
                return Err(error);
            }
        }
        self.start_flush_if_due()?;
        self.check_after_change();
        self.check_online()
    }

    /// Opens and reads everything needed after `stage` is written, so that a lack of file descriptors can still fail
    /// the append.
    fn open_files_for(&mut self, stage: &Stage, segment: &Segment) -> Result<(), StorageError> {
        let ends_aborted = stage.pending.completed.iter().any(|txn| txn.aborted);
        let is_max_timestamp_confirmed = segment.with_indexes(|indexes, files| {
            indexes.load_last(files, segment.base_offset)?;
            if ends_aborted {
                indexes.txn.prepare(files)?;
            }
            Ok(indexes.is_max_timestamp_confirmed())
        })?;
        if !is_max_timestamp_confirmed {
            let confirmed = segment.confirm_max_timestamp();
            // A partition with few writes would keep the index files open for a long time without using them.
            segment.with_indexes(|indexes, _| {
                indexes.offset.close();
                indexes.time.close();
                Ok(())
            })?;
            confirmed?;
        }
        if self.is_flush_due(stage.end_offset) {
            if self.durability.epochs_unwritten {
                self.write_epochs_unless_disk_full()?;
            }
            self.files_to_sync(stage.end_offset, FlushScope::Records)?;
        }
        Ok(())
    }

    /// Writes the batches at the end of the active segment, with one call. `headers` are those of the produced batches.
    fn write_batches(
        &mut self,
        stage: &Stage,
        headers: &[[u8; RECORD_BATCH_OVERHEAD]],
        segment: &Segment,
        file: &dyn File,
    ) -> Result<(), StorageError> {
        let start = self.active.size;
        // Reserve index space first: a full disk must reject the marker, since a written one needs its index entry.
        let aborts = stage.pending.completed.iter().filter(|txn| txn.aborted).count();
        let reserved = if aborts == 0 {
            Ok(())
        } else {
            segment.with_indexes(|indexes, files| indexes.txn.reserve(files, aborts))
        };
        let written = reserved.and_then(|()| {
            let mut heads = headers.iter().map(|header| header.as_slice());
            let mut parts: SmallVec<IoSlice<'_>, 8> = SmallVec::new();
            for batch in &stage.batches {
                if !batch.has_header() {
                    parts.push(IoSlice::new(heads.next().unwrap_or(&[])));
                }
                parts.push(IoSlice::new(&batch.bytes));
            }
            file.write_vectored_at(&parts, start).map_err(|source| segment.error(source))
        });
        let Err(mut error) = written else { return Ok(()) };
        if aborts > 0 {
            self.health.is_offline |= segment.with_indexes(|indexes, files| indexes.txn.unreserve(files)).is_err();
        }
        if error.is_disk_full()
            && let Err(source) = self.remove_partial_write(stage, segment, file, start)
        {
            error = segment.error(source);
        }
        self.health.is_offline |= !error.is_disk_full();
        Err(error)
    }

    /// Truncates the file to `start`, so that the next startup does not read a failed write as batches.
    fn remove_partial_write(
        &mut self,
        stage: &Stage,
        segment: &Segment,
        file: &dyn File,
        start: u64,
    ) -> io::Result<()> {
        let len = file.len()?;
        file.set_len(start)?;
        // Recovery discards a partial batch but would accept a complete one, so the removal of a complete batch must be
        // synced.
        self.durability.truncation_unsynced |= len >= start + stage.batches.first().map_or(0, StagedBatch::size);
        // Sync the file even if all its records are flushed, because the startup after a clean shutdown does not check
        // it.
        self.note_change(Some(segment.log_name()));
        Ok(())
    }

    /// Adds the written batches to the offset and time indexes. The active segment's size must not include them yet.
    fn index_batches(&mut self, stage: &Stage, segment: &Segment) -> Result<(), StorageError> {
        let base = segment.base_offset;
        let interval = u64::from(self.config.index_interval_bytes);
        let mut position = self.active.size;
        let mut since = self.active.bytes_since_last_index_entry;
        let indexed = segment.with_indexes(|indexes, files| {
            for batch in &stage.batches {
                let header = &batch.header;
                indexes.observe(files, base, header)?;
                if since > interval {
                    indexes.add(files, base, header.last_offset(), position)?;
                    since = 0;
                }
                let size = header.size_in_bytes() as u64;
                position += size;
                since += size;
            }
            Ok(())
        });
        if let Err(error) = indexed {
            // The batches are written; a restart rebuilds the index.
            self.health.is_offline = true;
            return Err(error);
        }
        self.active.bytes_since_last_index_entry = since;
        Ok(())
    }

    /// Adds the written batches to the tail cache. They begin at position `start` of the segment `base`.
    fn cache_batches(&mut self, stage: &Stage, headers: &[[u8; RECORD_BATCH_OVERHEAD]], base: i64, start: u64) {
        let mut at = start;
        let mut heads = headers.iter();
        for batch in &stage.batches {
            let header = &batch.header;
            let size = header.size_in_bytes() as u64;
            let contents = match batch.pinned.and_then(|pinned| Some((heads.next()?, pinned))) {
                Some((header, pinned)) => Contents::Produced { header, payload: &batch.bytes, pinned },
                None => Contents::Replicated(&batch.bytes),
            };
            let kept = TailBatch {
                base_offset: header.base_offset,
                last_offset: header.last_offset(),
                segment: base,
                position: at,
                size: u32::try_from(size).unwrap_or(u32::MAX),
            };
            self.tail.push(&self.cache, kept, contents);
            at += size;
        }
    }

    fn start_flush_if_due(&mut self) -> Result<(), StorageError> {
        if self.is_flush_due(self.log_end_offset) {
            let request = self.flush_request_for(self.log_end_offset, FlushScope::Records).inspect_err(|error| {
                // The batches are written. Go offline, so that no append waits for a sync that never comes.
                tracing::error!(
                    "Cannot start a flush of {}: {error}. The log goes offline, because its appends cannot be synced. \
                     Check the disk and the limit of open files, and restart the node.",
                    self.label
                );
                self.health.is_offline = true;
            })?;
            self.effects.extend(request.map(LogEffect::Flush));
        }
        Ok(())
    }

    /// Whether `flush.messages` requires a flush when the log ends at `end`.
    fn is_flush_due(&self, end: i64) -> bool {
        end.saturating_sub(self.durability.flushed_end_offset) >= self.config.flush_messages
    }
}
