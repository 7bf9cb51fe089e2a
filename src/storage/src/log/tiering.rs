//! The local side of a tiered log (KIP-405): its local start, the data of an upload, and a restart after the remote
//! segments.
//!
//! Invariants
//! - The leader epochs reach back to the log start offset. They determine which remote segments belong to this log.
//! - While copying is on, retention deletes local segments only below the offset of [`Log::set_copied_end`].

use super::error::{LogError, ReadError, StorageError, log_error_of_read};
use super::files::{SNAPSHOT_SUFFIX, file_name};
use super::moving::CHUNK_BYTES;
use super::producers::{ProducerStateManager, decode_snapshot, encode_snapshot};
use super::recovery::replay::replay_segment;
use super::segment::Segment;
use super::{EpochCache, EpochEntry, Log, LogSnapshot};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_config::topic::Tiering;
use ottla_disk::{File, OpenMode};
use ottla_record::batch::{stored_batches, verify_stored_crc};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::Arc;

/// A local segment that nothing is appended to.
#[derive(Clone, Debug)]
pub struct ClosedSegment {
    segment: Arc<Segment>,
    /// The range ends at the base offset of the next segment.
    pub offsets: Range<i64>,
    pub size: u64,
}

impl ClosedSegment {
    /// Returns the largest timestamp of the records, or the file's modification time if they have none.
    pub fn max_timestamp(&self) -> Result<i64, StorageError> {
        self.segment.confirm_max_timestamp_unless_lost()?;
        // Remote retention would wait for ever for a timestamp that no record of this segment can have had.
        if self.segment.has_only_upper_bound() && !self.offsets.contains(&self.segment.max_timestamp()?.offset) {
            self.segment.discard_upper_bound()?;
        }
        self.segment.largest_timestamp()
    }
}

/// The data that a copy uploads (`LogSegmentData`). The indexes have the format of their files.
#[derive(Clone, Debug)]
pub struct SegmentData {
    pub log: Arc<dyn File>,
    pub offset_index: Bytes,
    pub time_index: Bytes,
    /// The transaction index, which is empty if the segment has no abort marker.
    pub txn_index: Bytes,
    /// The snapshot at the base offset of the next segment.
    pub producer_snapshot: Bytes,
    /// All leader epochs up to the segment's end.
    pub leader_epochs: Bytes,
}

impl Log {
    /// Returns the first offset that may be read from the local segments.
    pub fn local_start_offset(&self) -> i64 {
        let first = self.segments.first().filter(|_| self.config.tiering.is_some());
        // A segment that was lost before it was copied is not in remote storage.
        let first = first.map_or(0, |first| self.end_without_loss(first.base_offset).min(self.log_end_offset));
        self.log_start_offset.max(first)
    }

    /// Lets retention delete below `offset`: the copies from the local start up to there are recorded, and were
    /// confirmed to exist.
    pub fn set_copied_end(&mut self, offset: i64) {
        self.copied_end = offset;
        if let Some(first) = self.segments.first() {
            self.forget_lost(0..offset.min(first.base_offset));
        }
    }

    /// Returns the lost offsets that are not known to be in remote storage.
    pub fn lost_without_copy(&self) -> super::LostOffsets {
        let mut lost = self.lost().clone();
        lost.remove(0..self.copied_end);
        lost
    }

    /// Prepends leader epochs that were lost with their checkpoint, and that are older than the local batches.
    pub fn restore_epochs(&mut self, older: &[EpochEntry]) -> Result<(), StorageError> {
        self.check_online()?;
        let mut epochs = EpochCache::default();
        for entry in older.iter().chain(self.epochs.entries()) {
            epochs.assign(entry.epoch, entry.start_offset);
        }
        epochs.truncate_from_start(self.log_start_offset);
        self.epochs = Arc::new(epochs);
        self.snapshot = None;
        self.write_epochs_unless_disk_full()
    }

    /// Deletes all local records, and continues after the offsets `remote` with these epochs and producers
    /// (`TierStateMachine`). A crash leaves either that log, or one that has to be restarted again.
    pub fn start_after_remote(
        &mut self,
        remote: Range<i64>,
        mut epochs: EpochCache,
        producer_snapshot: &[u8],
        now: Now,
    ) -> Result<(), LogError> {
        if decode_snapshot(producer_snapshot).is_none() {
            return Err(LogError::Rejected(format!("the producer snapshot at offset {} is corrupt", remote.end)));
        }
        epochs.truncate_from_end(remote.end);
        epochs.truncate_from_start(remote.start);
        tracing::info!(
            "[UnifiedLog partition={}] Restarting the local log at offset {}, after the segments in remote storage",
            self.label,
            remote.end
        );
        self.truncate_fully(remote.end, Some(remote.start), Some((epochs, producer_snapshot)), now)
    }

    /// Makes the producer snapshot at `base_offset` durable if a transaction is open there. It must run before older
    /// segments are deleted: otherwise a recovery would not know that the transaction has remote records, and readers
    /// would get them although it is aborted.
    pub(super) fn keep_open_transactions(&mut self, base_offset: i64) -> Result<(), LogError> {
        let snapshot = self.snapshot().producers_at(base_offset).map_err(log_error_of_read)?;
        if decode_snapshot(&snapshot).into_iter().flatten().any(|producer| producer.current_txn_first_offset.is_some())
        {
            let name = file_name(base_offset, SNAPSHOT_SUFFIX);
            let storage = &self.files.storage;
            let path = self.files.path(&name);
            let kept = if storage.read(&path).is_ok_and(|stored| stored == snapshot) {
                // Sync the existing file: the disk may be full.
                let file = self.files.open(&name, OpenMode::Read);
                file.and_then(|file| self.files.sync(&*file)).and_then(|()| self.files.sync_dir())
            } else {
                self.files.replace_synced(&name, &snapshot)
            };
            kept.map_err(|error| self.files.error(&name, error))?;
            self.producers.add_snapshot(base_offset);
        }
        Ok(())
    }

    /// Starts the log at its first local segment and forgets all copies. Runs when tiering is switched on or off.
    pub(super) fn give_up_remote(&mut self) {
        self.copied_end = 0;
        if let Err(error) = self.increment_log_start_offset(self.local_start_offset()) {
            tracing::error!(
                "Cannot raise the log start offset of {} to its first local segment after tiered storage was switched \
                 on or off: {error}. Reads below that segment may fail. If they do, raise the offset with \
                 kafka-delete-records.",
                self.label
            );
        }
    }
}

impl LogSnapshot {
    /// Returns the closed segments that end beyond `offset`, in order, up to the first lost offset.
    pub fn closed_segments(&self, offset: i64) -> impl Iterator<Item = ClosedSegment> {
        let first = self.segments.partition_point(|s| s.base_offset <= offset).saturating_sub(1);
        let lost_from = self.lost.first_from(offset).map_or(i64::MAX, |lost| lost.start);
        self.segments[first..].windows(2).take_while(move |pair| pair[1].base_offset <= lost_from).map(|pair| {
            ClosedSegment {
                segment: Arc::clone(&pair[0]),
                offsets: pair[0].base_offset..pair[1].base_offset,
                size: pair[0].size(),
            }
        })
    }

    /// Returns the offset below which retention would delete the closed segments now, if all were copied. The result
    /// must cover every segment that [`Log::delete_old_segments`] would delete, or such a segment would stay for ever.
    /// This call may block.
    pub fn local_retention_end(&self, tiering: &Tiering, wall_ms: i64) -> i64 {
        let lost_end = self.lost.ranges().last().map_or(0, |lost| lost.end);
        let bytes_max = u64::try_from(tiering.local_retention_bytes).ok();
        let is_old = |segment: &Segment| segment.is_older_than(tiering.local_retention_ms, wall_ms).unwrap_or(false);
        let mut later_bytes = self.size_from(0);
        let mut end = lost_end;
        for (index, pair) in self.segments.windows(2).enumerate() {
            later_bytes = later_bytes.saturating_sub(self.size_of(index));
            let is_due = pair[1].base_offset <= self.log_start_offset
                || pair[0].base_offset < lost_end
                || bytes_max.is_some_and(|bytes_max| later_bytes >= bytes_max)
                || (tiering.local_retention_ms >= 0 && is_old(&pair[0]));
            if !is_due {
                break;
            }
            end = end.max(pair[1].base_offset);
        }
        end
    }

    /// Returns the bytes of the segments that begin at `offset` or later.
    pub(crate) fn size_from(&self, offset: i64) -> u64 {
        let first = self.segments.partition_point(|s| s.base_offset < offset);
        (first..self.segments.len()).map(|index| self.size_of(index)).sum()
    }

    /// Reads an entire closed segment, and returns the offset of its first corrupt batch.
    pub fn first_corruption(&self, closed: &ClosedSegment) -> Result<Option<i64>, ReadError> {
        let mut next = closed.offsets.start.max(self.local_start_offset);
        while next < closed.offsets.end {
            let plan = match self.read(next, CHUNK_BYTES, closed.offsets.end, true) {
                Ok(plan) if plan.size == 0 => break,
                Err(ReadError::Corrupt { .. } | ReadError::Lost { .. }) => return Ok(Some(next)),
                plan => plan?,
            };
            if plan.size > CHUNK_BYTES.into() {
                // The plan is one large batch.
                match plan.verify_batch()? {
                    Ok(header) if header.next_offset() > next => next = header.next_offset(),
                    _ => return Ok(Some(next)),
                }
                continue;
            }
            let bytes = plan.read_all()?;
            let first = next;
            for (header, range) in stored_batches(&bytes).flatten() {
                if verify_stored_crc(&bytes[range]).is_err() {
                    return Ok(Some(next));
                }
                next = next.max(header.base_offset.saturating_add(i64::from(header.last_offset_delta) + 1));
            }
            if next == first {
                return Ok(Some(next));
            }
        }
        Ok(None)
    }

    /// Reads the indexes of a closed segment, and opens its records. It checks what this process has not written, and
    /// may block.
    pub fn data_of(&self, closed: &ClosedSegment) -> Result<SegmentData, ReadError> {
        let offsets = closed.offsets.start.max(self.log_start_offset)..closed.offsets.end;
        self.check_segments(offsets.clone(), |_| Ok::<(), ReadError>(()))?;
        self.check_old_aborts(offsets)?;
        let segment = &closed.segment;
        let (offsets, times) =
            segment.with_indexes(|indexes, files| Ok((indexes.offset.all(files)?, indexes.time.all(files)?)))?;
        let mut epochs = (*self.epochs).clone();
        epochs.truncate_from_end(closed.offsets.end);
        // Report a missing file before the upload is announced.
        segment.log_file().map_err(|error| segment.error(error))?;
        Ok(SegmentData {
            log: Arc::new(UploadedFile(Arc::clone(segment))),
            offset_index: offsets.into_flattened().into(),
            time_index: times.into_flattened().into(),
            txn_index: segment.aborted()?.iter().flat_map(|txn| txn.encode()).collect(),
            producer_snapshot: self.producers_at(closed.offsets.end)?.into(),
            leader_epochs: epochs.encode().into(),
        })
    }

    /// Returns the producer snapshot at a segment's base offset. A missing or corrupt one is rebuilt in memory, from an
    /// earlier snapshot and the batches after it.
    pub(super) fn producers_at(&self, base_offset: i64) -> Result<Vec<u8>, ReadError> {
        let segments = &self.segments[..self.segments.partition_point(|s| s.base_offset <= base_offset)];
        let mut producers = ProducerStateManager::new(Default::default(), i64::MAX);
        let mut replayed = segments;
        for (index, segment) in segments.iter().enumerate().rev() {
            let name = file_name(segment.base_offset, SNAPSHOT_SUFFIX);
            let bytes = match segment.files.storage.read(&segment.files.path(&name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                read => read.map_err(|error| segment.files.error(&name, error))?,
            };
            match decode_snapshot(&bytes) {
                Some(_) if segment.base_offset == base_offset => return Ok(bytes),
                Some(entries) => producers.start_from(segment.base_offset, entries),
                None => continue,
            }
            replayed = &segments[index..];
            break;
        }
        for pair in replayed.windows(2) {
            producers.set_map_end_offset(pair[0].base_offset);
            replay_segment(&mut producers, &pair[0], pair[1].base_offset)?;
        }
        Ok(encode_snapshot(producers.producers()))
    }
}

/// Reads a segment's log file without holding it open, so that a slow upload does not keep a deleted segment on disk.
#[derive(Debug)]
struct UploadedFile(Arc<Segment>);

impl File for UploadedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.log_file()?.read_at(buf, offset)
    }

    fn write_vectored_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn len(&self) -> io::Result<u64> {
        self.0.log_file()?.len()
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn sync(&self) -> io::Result<()> {
        self.0.log_file()?.sync()
    }
}
