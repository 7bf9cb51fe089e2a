//! One segment: its log file, its indexes, and how to find a batch in it.
//!
//! Shared by the log's owner, which writes, and by readers. Files are opened when they are needed and can be closed at
//! any time (`open_files`); a reader that holds a handle continues to read. The owner alone changes sizes.
//!
//! Invariants
//! - A segment opens only its own files. Before another segment takes its file names, it is renamed or detached.
//! - A rolled segment keeps its files open until they are synced.
//! - A segment that has left its log is retired: it keeps no file open.

mod handles;

use super::error::{Damage, ReadError, StorageError};
use super::files::{
    CLEANED_SUFFIX, DELETED_SUFFIX, DETACHED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, LogFiles, NameOwner, TIME_INDEX_SUFFIX,
    TXN_INDEX_SUFFIX, file_name, lock, remove_if_exists, rename_if_exists,
};
use super::index::{IndexFile, OffsetEntry, TimeEntry};
use super::integrity::checked_ranges::Checked;
use super::integrity::salvage::{header_at, intact_batch_at, may_be_marker, next_intact_batch, rename_aside};
use super::integrity::walk::{Walk, WalkedSegment};
use super::open_files::{FileSlot, Hold};
use super::reader::{BatchPosition, Next};
use super::txn_index::{AbortedTxn, TxnIndex};
use ottla_base::clock::Now;
use ottla_base::storage::{Failure, File, OpenMode};
use ottla_record::batch::{BatchError, BatchHeader, RECORD_BATCH_OVERHEAD, verify_stored_crc};
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, RwLock};

/// A timestamp and the last offset of the batch that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimestampOffset {
    pub timestamp: i64,
    pub offset: i64,
}

#[derive(Debug)]
pub(crate) struct Indexes {
    pub offset: IndexFile<8>,
    pub time: IndexFile<12>,
    pub txn: TxnIndex,
    /// Largest timestamp of the segment, once known.
    max_timestamp: Option<TimestampOffset>,
    /// The last entries, once known.
    last_offset: Option<i64>,
    last_time: Option<TimestampOffset>,
    /// Whether the indexes are being rebuilt. They have no files meanwhile, so that an interrupted startup leaves no
    /// partial index.
    is_rebuilding: bool,
}

#[derive(Debug)]
pub(crate) struct Segment {
    pub base_offset: i64,
    pub files: Arc<LogFiles>,
    size: AtomicU64,
    modified_ms: AtomicI64,
    /// [`Now::ahead_ms`] of the last append.
    ahead_ms: AtomicI64,
    log: Mutex<LogFile>,
    indexes: Mutex<Indexes>,
    checked: Mutex<Checked>,
    /// Read-locked by each running sync.
    syncing: RwLock<()>,
    /// Whether the largest timestamp is known to match the batches. It is false while the value comes only from the
    /// time index file, which has no checksum.
    is_time_confirmed: AtomicBool,
}

#[derive(Debug)]
struct LogFile {
    open: FileSlot,
    /// Set from the roll until the sync. All slots stay pinned meanwhile.
    hold: Option<Arc<Hold>>,
    /// The suffix of all the segment's files: none, `.cleaned`, `.swap`, `.deleted` or [`DETACHED_SUFFIX`].
    suffix: &'static str,
    /// The file's name between [`Segment::move_aside`] and the segment's deletion.
    aside_name: Option<Box<str>>,
}

/// A segment's files according to the directory listing. A length is `None` if the file is missing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SegmentFiles {
    pub log_len: u64,
    pub modified_ms: i64,
    pub index_len: Option<u64>,
    pub time_index_len: Option<u64>,
    pub has_txn_index: bool,
}

impl Segment {
    pub fn new(files: Arc<LogFiles>, base_offset: i64, found: SegmentFiles) -> Segment {
        Segment {
            base_offset,
            files,
            size: AtomicU64::new(found.log_len),
            modified_ms: AtomicI64::new(found.modified_ms),
            ahead_ms: AtomicI64::new(0),
            log: Mutex::new(LogFile { open: FileSlot::default(), hold: None, suffix: "", aside_name: None }),
            syncing: RwLock::default(),
            checked: Mutex::new(Checked::new(found.log_len)),
            is_time_confirmed: AtomicBool::new(found.log_len == 0),
            indexes: Mutex::new(Indexes {
                offset: IndexFile::new(file_name(base_offset, INDEX_SUFFIX), found.index_len),
                time: IndexFile::new(file_name(base_offset, TIME_INDEX_SUFFIX), found.time_index_len),
                txn: TxnIndex::new(file_name(base_offset, TXN_INDEX_SUFFIX), found.has_txn_index),
                max_timestamp: None,
                last_offset: None,
                last_time: None,
                is_rebuilding: false,
            }),
        }
    }

    /// Creates the log file of a new segment. Its indexes are created when they are first written.
    pub fn create(files: Arc<LogFiles>, base_offset: i64, modified_ms: i64) -> Result<Segment, StorageError> {
        let segment = Segment::new(files, base_offset, SegmentFiles { modified_ms, ..SegmentFiles::default() });
        let name = segment.log_name();
        let file = segment.files.open(&name, OpenMode::Create).map_err(|e| segment.files.error(&name, e))?;
        segment.pin_files();
        lock(&segment.log).open = FileSlot::Pinned(Some(file));
        Ok(segment)
    }

    /// Creates a `.cleaned` segment that will replace others. Leftovers of an earlier attempt are removed.
    pub fn create_cleaned(files: Arc<LogFiles>, base_offset: i64) -> Result<Segment, StorageError> {
        for suffix in [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX] {
            let path = files.path(&format!("{}{CLEANED_SUFFIX}", file_name(base_offset, suffix)));
            remove_if_exists(files.storage.as_ref(), &path).map_err(|e| StorageError::new(&path, e))?;
        }
        let segment = Segment::new(files, base_offset, SegmentFiles::default());
        segment.set_suffix(&mut lock(&segment.log), &mut lock(&segment.indexes), CLEANED_SUFFIX);
        let name = segment.log_name();
        let file = segment.files.open(&name, OpenMode::CreateNew).map_err(|e| segment.files.error(&name, e))?;
        segment.pin_files();
        lock(&segment.log).open = FileSlot::Pinned(Some(file));
        Ok(segment)
    }

    pub fn log_name(&self) -> String {
        self.name(LOG_SUFFIX)
    }

    fn name(&self, kind: &str) -> String {
        let suffix = lock(&self.log).suffix;
        format!("{}{suffix}", file_name(self.base_offset, kind))
    }

    pub fn suffix(&self) -> &'static str {
        lock(&self.log).suffix
    }

    fn set_suffix(&self, log: &mut LogFile, indexes: &mut Indexes, suffix: &'static str) {
        log.suffix = suffix;
        log.aside_name = None;
        let name = |kind: &str| format!("{}{suffix}", file_name(self.base_offset, kind));
        indexes.offset.set_name(name(INDEX_SUFFIX));
        indexes.time.set_name(name(TIME_INDEX_SUFFIX));
        indexes.txn.set_name(name(TXN_INDEX_SUFFIX));
    }

    /// Renames all files of the segment so that they end with `suffix`, and returns their new paths. Readers that open
    /// them later find them.
    pub fn rename_files(self: &Arc<Self>, suffix: &'static str) -> Result<Vec<PathBuf>, StorageError> {
        let mut is_retry = false;
        if suffix == DELETED_SUFFIX {
            self.retire();
            // An earlier segment with this base offset may still use the `.deleted` names, after a compaction or
            // truncation. Detach it, so that its readers do not open this segment's files.
            let earlier = lock(&self.files.deleted).insert(self.base_offset, Arc::<Segment>::downgrade(self));
            is_retry = earlier.as_ref().is_some_and(|earlier| std::ptr::addr_eq(earlier.as_ptr(), Arc::as_ptr(self)));
            if let Some(earlier) = earlier.filter(|_| !is_retry).and_then(|earlier| earlier.upgrade()) {
                earlier.detach();
            }
        }
        let mut new_suffix = suffix;
        let mut log = lock(&self.log);
        let mut indexes = lock(&self.indexes);
        let mut paths = Vec::new();
        for kind in [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX] {
            let name = file_name(self.base_offset, kind);
            let from = self.files.path(&format!("{name}{}", log.suffix));
            let to = self.files.path(&format!("{name}{suffix}"));
            let renamed = rename_if_exists(self.files.storage.as_ref(), &from, &to);
            if renamed.map_err(|e| StorageError::new(&from, e))? || (is_retry && self.files.storage.exists(&to)) {
                paths.push(to);
            } else if kind == LOG_SUFFIX && suffix == DELETED_SUFFIX {
                // If a file with the new name exists, it belongs to an earlier segment.
                new_suffix = DETACHED_SUFFIX;
            }
        }
        self.set_suffix(&mut log, &mut indexes, new_suffix);
        Ok(paths)
    }

    /// Syncs the log file, which no later flush covers, and renames it to `aside-*`. It can still be read until the
    /// segment is deleted. The caller syncs the directory.
    pub fn move_aside(&self) -> Result<(), StorageError> {
        let file = self.log_file().map_err(|e| self.error(e))?;
        self.sync_file(&*file).map_err(|e| self.error(e))?;
        let mut log = lock(&self.log);
        log.aside_name = Some(rename_aside(&self.files, self.base_offset)?.into());
        Ok(())
    }

    /// Removes all files of a segment that has not replaced others yet.
    pub fn remove_files(&self) -> Result<(), StorageError> {
        self.files.remove_temporary(self.base_offset)
    }

    pub fn size(&self) -> u64 {
        self.size.load(Ordering::Acquire)
    }

    pub fn set_size(&self, size: u64) {
        self.size.store(size, Ordering::Release);
    }

    pub fn set_written(&self, now: Now) {
        self.modified_ms.store(now.wall_ms, Ordering::Relaxed);
        self.ahead_ms.store(now.ahead_ms, Ordering::Relaxed);
    }

    /// Returns the wall-clock time last given to [`Segment::set_written`].
    pub fn written(&self) -> Now {
        Now { mono_ms: 0, wall_ms: self.modified_ms(), ahead_ms: self.ahead_ms.load(Ordering::Relaxed) }
    }

    pub fn modified_ms(&self) -> i64 {
        self.modified_ms.load(Ordering::Relaxed)
    }

    /// Returns the log file, and opens it if necessary.
    pub fn log_file(&self) -> io::Result<Arc<dyn File>> {
        let mut slot = lock(&self.log);
        if let Some(file) = slot.open.get() {
            return Ok(file);
        }
        let name = format!("{}{}", file_name(self.base_offset, LOG_SUFFIX), slot.suffix);
        let file = self.files.open(slot.aside_name.as_deref().unwrap_or(&name), OpenMode::ReadWrite)?;
        slot.open.set(file.clone(), &self.files.cache);
        Ok(file)
    }

    /// Locks the results of checks. This lock is taken before the indexes', and never held during a read of the log
    /// file.
    pub(super) fn checked(&self) -> MutexGuard<'_, Checked> {
        lock(&self.checked)
    }

    pub fn error(&self, source: io::Error) -> StorageError {
        self.files.error(&self.log_name(), source)
    }

    pub fn with_indexes<T>(
        &self,
        change: impl FnOnce(&mut Indexes, &LogFiles) -> io::Result<T>,
    ) -> Result<T, StorageError> {
        let mut indexes = lock(&self.indexes);
        change(&mut indexes, &self.files).map_err(|e| self.files.error(&file_name(self.base_offset, INDEX_SUFFIX), e))
    }

    fn relative(&self, offset: i64) -> Option<i32> {
        i32::try_from(offset.checked_sub(self.base_offset)?).ok().filter(|r| *r >= 0)
    }

    /// Whether `offset` can be expressed relative to this segment.
    pub fn can_hold(&self, offset: i64) -> bool {
        self.relative(offset).is_some()
    }

    /// Returns the index entry from which to look for the batch that holds `offset`. In a valid index it is never past
    /// that batch.
    fn index_entry(&self, offset: i64) -> io::Result<Option<OffsetEntry>> {
        let before = |e: &[u8; 8]| self.base_offset + i64::from(OffsetEntry::decode(e).relative_offset) <= offset;
        let search = lock(&self.indexes).offset.search(&self.files, before)?;
        Ok(search.finish(before)?.map(|e| OffsetEntry::decode(&e)))
    }

    /// Returns the offset of the first index entry at or after `position`: an upper bound for the offsets before it.
    /// `None` when the index ends earlier, or the entry is corrupt.
    pub fn offset_at_or_after(&self, position: u64) -> io::Result<Option<i64>> {
        let entry = {
            let index = &mut lock(&self.indexes).offset;
            let before = |e: &[u8; 8]| u64::try_from(OffsetEntry::decode(e).position).is_ok_and(|p| p < position);
            let n = index.partition_point(&self.files, before)?;
            if n >= index.entries() {
                return Ok(None);
            }
            OffsetEntry::decode(&index.entry(&self.files, n)?)
        };
        Ok(self.confirm(entry)?.map(|_| self.base_offset + i64::from(entry.relative_offset)))
    }

    /// Returns the position of the nearest indexed batch at or before `position`, or 0.
    pub fn batch_start_before(&self, position: u64) -> Result<u64, StorageError> {
        if position == 0 {
            return Ok(0);
        }
        let before = |e: &[u8; 8]| u64::try_from(OffsetEntry::decode(e).position).is_ok_and(|p| p <= position);
        let find = || -> io::Result<Option<u64>> {
            let search = lock(&self.indexes).offset.search(&self.files, before)?;
            search.finish(before)?.map_or(Ok(None), |entry| self.confirm(OffsetEntry::decode(&entry)))
        };
        Ok(find().map_err(|e| self.error(e))?.unwrap_or(0))
    }

    /// Returns the start of a batch shortly before the last one in the first `size` bytes, or 0. It searches the index
    /// only if those are not all bytes, so startup reads no more of a longer segment.
    pub fn tail_start(&self, size: u64) -> Result<u64, StorageError> {
        if size < self.size() {
            return self.batch_start_before(self.batch_start_before(size.saturating_sub(1))?.saturating_sub(1));
        }
        let entry = self.with_indexes(|ix, files| {
            ix.offset.entries().checked_sub(2).map(|index| ix.offset.entry(files, index)).transpose()
        })?;
        let start = entry.map_or(Ok(None), |entry| self.confirm(OffsetEntry::decode(&entry)));
        Ok(start.map_err(|e| self.error(e))?.unwrap_or(0))
    }

    /// Returns the position of an index entry, if a batch starts there whose first offset is not above the entry's.
    fn confirm(&self, entry: OffsetEntry) -> io::Result<Option<u64>> {
        let size = self.size();
        let Some(position) = u64::try_from(entry.position).ok().filter(|p| *p < size) else { return Ok(None) };
        let offsets = self.base_offset + 1..=self.base_offset + i64::from(entry.relative_offset);
        let fits = |h: &BatchHeader| offsets.contains(&h.base_offset) && position + h.size_in_bytes() as u64 <= size;
        Ok(header_at(self.log_file()?.as_ref(), position, size)?.filter(fits).map(|_| position))
    }

    /// Finds the first batch that ends at or after `offset`, within the first `limit` bytes. Corruption is an error
    /// only if `offset` may lie in it.
    pub fn locate(&self, offset: i64, limit: u64) -> Result<Option<BatchPosition>, ReadError> {
        // An unreadable or wrong index costs a scan, but does not fail the read.
        let indexed = self.index_entry(offset).ok().flatten().and_then(|entry| u64::try_from(entry.position).ok());
        let start = indexed.filter(|position| *position < limit).unwrap_or(0);
        match self.locate_by_headers(offset, (start, limit))? {
            Some(found) => Ok(Some(found)),
            None => self.locate_by_batches(offset, (start, limit)),
        }
    }

    /// As [`Self::locate`], but relies on headers. Returns `None` if they cannot be trusted.
    fn locate_by_headers(&self, offset: i64, (start, limit): (u64, u64)) -> Result<Option<BatchPosition>, ReadError> {
        let mut scan = self.scan(start, limit)?;
        let mut next = || match scan.next() {
            Ok(found) => Ok(Some(found)),
            Err(ReadError::Corrupt { .. }) => Ok(None),
            Err(error) => Err(error),
        };
        loop {
            let Some(found) = next()? else { return Ok(None) };
            // The headers cannot show whether a gap comes from compaction or from corruption, so give up at a gap.
            let Some(batch) =
                found.filter(|batch| batch.header.base_offset <= offset || batch.header.last_offset() < offset)
            else {
                return Ok(None);
            };
            if batch.header.last_offset() < offset {
                continue;
            }
            // A corrupt header may claim offsets of the batches after it.
            let is_certain = batch.header.base_offset == offset
                || (next()?.is_some_and(|after| after.is_none_or(|after| after.header.base_offset > offset))
                    && self.is_intact(&batch)?);
            return Ok(is_certain.then_some(batch));
        }
    }

    /// As [`Self::locate`], checking every batch's CRC.
    pub fn locate_by_batches(
        &self,
        offset: i64,
        (start, limit): (u64, u64),
    ) -> Result<Option<BatchPosition>, ReadError> {
        let file = self.log_file().map_err(|e| self.error(e))?;
        let first = intact_batch_at(file.as_ref(), start, limit, self.base_offset).map_err(|e| self.error(e))?;
        let (start, next_offset) = match first.filter(|first| start > 0 && first.base_offset <= offset) {
            Some(first) => (start, first.base_offset),
            None => (0, self.base_offset),
        };
        let mut walk = self.walk_within((start, limit), REACH, next_offset, None)?;
        let mut corruption = None;
        loop {
            let position = walk.reader.position();
            let reason = match walk.next()? {
                Next::End => return corruption.map_or(Ok(None), Err),
                Next::Bad(reason) => reason,
                Next::Batch(found) => match walk.misplaced(&found)? {
                    Some(reason) => reason,
                    None if found.header.last_offset() < offset => {
                        corruption = None;
                        walk.accept(&found.header);
                        continue;
                    }
                    None if found.header.base_offset <= offset => return Ok(Some(found)),
                    None => return corruption.map_or(Ok(Some(found)), Err),
                },
            };
            let error = self.corrupt(position, reason);
            if !walk.step_over()? {
                return Err(error);
            }
            corruption = Some(error);
        }
    }

    /// Walks all batches and verifies their CRCs. No batch may reach the offset `bound`.
    pub(super) fn walk(&self, bound: Option<i64>) -> Result<Walk<'_>, StorageError> {
        self.walk_within((0, self.size()), u64::MAX, self.base_offset, bound)
    }

    /// Walks the batches between two positions. See [`Walk::new`].
    pub(super) fn walk_within(
        &self,
        bytes: (u64, u64),
        reach: u64,
        next_offset: i64,
        bound: Option<i64>,
    ) -> Result<Walk<'_>, StorageError> {
        let file = self.log_file().map_err(|e| self.error(e))?;
        Ok(Walk::new(self, file, bytes, reach, next_offset, bound))
    }

    /// Walks batch headers from `start`, which must be the start of a batch, within the first `limit` bytes.
    pub fn scan(&self, start: u64, limit: u64) -> Result<HeaderScan<'_>, ReadError> {
        let file = self.log_file().map_err(|e| self.error(e))?;
        Ok(HeaderScan {
            segment: self,
            file,
            position: start,
            limit,
            next_offset: self.base_offset,
            last: start,
            buffer: Vec::new(),
            buffer_start: start,
        })
    }

    /// Returns the offset after the last batch, found from the last index entry on.
    pub fn read_next_offset(&self) -> Result<i64, ReadError> {
        self.read_end().map(|end| end.next_offset)
    }

    /// Returns where the batches end, found from the last index entry on.
    pub fn read_end(&self) -> Result<SegmentEnd, ReadError> {
        let size = self.size();
        let entry = self.with_indexes(|ix, files| match ix.offset.entries() {
            0 => Ok(None),
            n => Ok(Some(OffsetEntry::decode(&ix.offset.entry(files, n - 1)?))),
        });
        let from = |start: u64, first_up_to: i64| -> Result<(Option<BatchPosition>, bool), ReadError> {
            let mut scan = self.scan(start, size)?;
            let mut last = None;
            let mut is_corrupt = false;
            loop {
                match scan.next() {
                    // The index entry does not point at a batch, so the scan cannot be trusted.
                    Ok(Some(batch)) if last.is_none() && batch.header.base_offset > first_up_to => {
                        return Ok((None, true));
                    }
                    Ok(Some(batch)) => {
                        last = Some(batch);
                        is_corrupt = false;
                    }
                    Ok(None) => return Ok((last, is_corrupt)),
                    Err(ReadError::Corrupt { .. }) => is_corrupt = true,
                    Err(error) => return Err(error),
                }
            }
        };
        // The index may be corrupt, too.
        let found = match entry.ok().flatten().map(|entry| (entry.relative_offset, u64::try_from(entry.position))) {
            Some((relative_offset, Ok(start))) if start > 0 && start < size => {
                from(start, self.base_offset + i64::from(relative_offset)).ok().filter(|(last, _)| last.is_some())
            }
            _ => None,
        };
        let (last, is_corrupt) = match found {
            Some(found) => found,
            None => from(0, i64::MAX)?,
        };
        let next_offset = last.map_or(self.base_offset, |last| last.header.next_offset()).max(self.base_offset);
        Ok(SegmentEnd { next_offset, is_corrupt, last })
    }

    /// Whether the CRC of a batch is right.
    pub fn is_intact(&self, batch: &BatchPosition) -> Result<bool, ReadError> {
        Ok(self.log_file().and_then(|file| batch.verify(&*file)).map_err(|e| self.error(e))?.is_ok())
    }

    /// Whether the length of a batch can be trusted to size a buffer, in a segment of `size` bytes. The CRC of a large
    /// batch is computed only if the next offset does not follow it.
    pub fn has_credible_length(&self, batch: &BatchPosition, size: u64) -> Result<bool, ReadError> {
        let end = batch.position + batch.header.size_in_bytes() as u64;
        if !batch.is_large() || end == size {
            return Ok(true);
        }
        let next =
            self.log_file().and_then(|file| header_at(&*file, end.min(size), size)).map_err(|e| self.error(e))?;
        Ok(next.is_some_and(|next| next.base_offset == batch.header.next_offset()) || self.is_intact(batch)?)
    }

    /// Returns where the first batch that reaches `offset` starts, or the corrupt range in which it may lie.
    pub fn position_of(&self, offset: i64, limit: u64) -> Result<Option<u64>, ReadError> {
        match self.locate(offset, limit) {
            Ok(found) => Ok(found.map(|batch| batch.position)),
            Err(ReadError::Corrupt { position, .. }) => Ok(Some(position)),
            Err(error) => Err(error),
        }
    }

    /// Returns the offset after the last batch that starts below `position`.
    pub fn end_before(&self, position: u64) -> Result<i64, ReadError> {
        let mut scan = self.scan(0, position)?;
        let mut end = self.base_offset;
        while let Some(batch) = scan.next_intact()? {
            end = batch.header.next_offset();
        }
        Ok(end)
    }

    /// Whether the first message, and all from the last index entry on, have magic 0 or 1. Such a segment has no leader
    /// epochs.
    pub fn is_legacy(&self) -> bool {
        let last = self.with_indexes(|ix, files| match ix.offset.entries() {
            0 => Ok(None),
            n => Ok(u64::try_from(OffsetEntry::decode(&ix.offset.entry(files, n - 1)?).position).ok()),
        });
        let Ok(Some(last)) = last else { return false };
        let is_legacy = |from: u64, to: u64| -> Result<bool, ReadError> {
            let mut scan = self.scan(from, to)?;
            while let Some(batch) = scan.next()? {
                if !batch.header.is_legacy() {
                    return Ok(false);
                }
                if from == 0 {
                    break;
                }
            }
            Ok(true)
        };
        let size = self.size();
        is_legacy(0, size).unwrap_or(false) && is_legacy(last, size).unwrap_or(false)
    }

    /// Returns the largest timestamp and its offset; timestamp -1 when there is none
    /// (`readMaxTimestampAndOffsetSoFar`).
    pub fn max_timestamp(&self) -> Result<TimestampOffset, StorageError> {
        self.with_indexes(|ix, files| ix.load_max_timestamp(files, self.base_offset))
    }

    /// Recomputes the largest timestamp after a truncation. Its batch may lie after the last index entry.
    pub fn recompute_max_timestamp(&self) -> Result<(), ReadError> {
        let max = self.max_timestamp()?;
        let start = if max.timestamp < 0 { 0 } else { self.position_of(max.offset, self.size())?.unwrap_or(0) };
        self.is_time_confirmed.store(false, Ordering::Release);
        self.raise_max_timestamp(start).map(drop)
    }

    /// Raises the largest timestamp to that of the intact batches from `start` on. Returns whether it has changed.
    fn raise_max_timestamp(&self, start: u64) -> Result<bool, ReadError> {
        let mut max = self.max_timestamp()?;
        let mut scan = self.scan(start, self.size())?;
        while let Some(batch) = scan.next_intact()? {
            if batch.header.max_timestamp > max.timestamp && self.is_intact(&batch)? {
                max = TimestampOffset { timestamp: batch.header.max_timestamp, offset: batch.header.last_offset() };
            }
        }
        // Never lower the value, because the log's owner may have appended a newer batch meanwhile.
        let known = &mut lock(&self.indexes).max_timestamp;
        Ok(known.as_mut().filter(|known| known.timestamp < max.timestamp).map(|known| *known = max).is_some())
    }

    /// Makes sure that no batch is newer than the time index says: the index has no checksum, and retention deletes by
    /// it. This usually reads one batch, the one that the last entry names, and only once.
    pub fn confirm_max_timestamp(&self) -> Result<(), StorageError> {
        if self.is_time_confirmed.load(Ordering::Acquire) {
            return Ok(());
        }
        let max = self.max_timestamp()?;
        let named = self.locate(max.offset, self.size()).ok().flatten();
        let named = named.filter(|batch| batch.header.max_timestamp == max.timestamp);
        match self.raise_max_timestamp(named.map_or(0, |batch| batch.position)) {
            Ok(true) => tracing::warn!(
                "The time index {} is corrupt. Retention uses the timestamps of the records instead, so no action is \
                 needed. If this recurs, check the disk.",
                self.files.path(&self.name(TIME_INDEX_SUFFIX)).display()
            ),
            // The records of a file that has vanished are lost already, and must not stop retention.
            Err(ReadError::Storage(error)) if error.damage() != Damage::Log => return Err(error),
            Ok(false) | Err(_) => {}
        }
        self.is_time_confirmed.store(true, Ordering::Release);
        Ok(())
    }

    /// Whether the newest record is more than `age_ms` old. Before returning true, it verifies the time index against
    /// the batches, so that a corrupt index cannot cause a deletion.
    pub fn is_older_than(&self, age_ms: i64, wall_ms: i64) -> Result<bool, StorageError> {
        let is_old = || Ok(wall_ms.saturating_sub(self.ages_from_ms()?) > age_ms);
        Ok(is_old()? && self.confirm_max_timestamp().and_then(|()| is_old())?)
    }

    /// Returns the largest record timestamp, else when the file was last written.
    pub fn largest_timestamp(&self) -> Result<i64, StorageError> {
        let max = self.max_timestamp()?.timestamp;
        Ok(if max >= 0 { max } else { self.modified_ms.load(Ordering::Relaxed) })
    }

    /// Returns the time from which retention and the compaction lag are measured, which is normally the largest
    /// timestamp. If the node's clock was set ahead of the system clock at the last append, the timestamp is advanced
    /// by that amount, but not beyond the time of the append. Otherwise records that a client stamped with the system
    /// time would be old on arrival.
    pub fn ages_from_ms(&self) -> Result<i64, StorageError> {
        let largest = self.largest_timestamp()?;
        let written = self.written();
        Ok(largest.saturating_add(written.ahead_ms).min(largest.max(written.wall_ms)))
    }

    /// Returns where to start looking for records at or after `timestamp`.
    pub fn position_for_timestamp(&self, timestamp: i64, starting_offset: i64) -> Result<u64, StorageError> {
        let before = |e: &[u8; 12]| TimeEntry::decode(e).timestamp <= timestamp;
        let find = || -> io::Result<Option<u64>> {
            let search = lock(&self.indexes).time.search(&self.files, before)?;
            let entry = search.finish(before)?.map(|e| TimeEntry::decode(&e));
            let offset = entry.map_or(self.base_offset, |e| self.base_offset + i64::from(e.relative_offset));
            self.index_entry(offset.max(starting_offset))?.map_or(Ok(None), |entry| self.confirm(entry))
        };
        Ok(find().map_err(|e| self.error(e))?.unwrap_or(0))
    }

    /// Returns the aborted transactions of this segment.
    pub fn aborted(&self) -> Result<Arc<Vec<AbortedTxn>>, StorageError> {
        self.with_indexes(|ix, files| ix.txn.entries(files))
    }
}

impl NameOwner for Segment {
    fn detach(&self) {
        self.retire();
        self.set_suffix(&mut lock(&self.log), &mut lock(&self.indexes), DETACHED_SUFFIX);
    }
}

impl WalkedSegment for Segment {
    fn can_hold(&self, offset: i64) -> bool {
        Segment::can_hold(self, offset)
    }

    fn error(&self, source: io::Error) -> StorageError {
        Segment::error(self, source)
    }
}

impl Drop for Segment {
    fn drop(&mut self) {
        let mut deleted = lock(&self.files.deleted);
        if deleted.get(&self.base_offset).is_some_and(|owner| owner.strong_count() == 0) {
            deleted.remove(&self.base_offset);
        }
    }
}

impl Indexes {
    fn load_max_timestamp(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<TimestampOffset> {
        if let Some(max) = self.max_timestamp {
            return Ok(max);
        }
        let last = self.load_last_time(files, base_offset)?;
        self.max_timestamp = Some(last);
        Ok(last)
    }

    fn load_last_time(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<TimestampOffset> {
        if let Some(last) = self.last_time {
            return Ok(last);
        }
        let n = self.time.entries();
        let last = if n == 0 {
            TimestampOffset { timestamp: -1, offset: base_offset }
        } else {
            let entry = TimeEntry::decode(&self.time.entry(files, n - 1)?);
            TimestampOffset { timestamp: entry.timestamp, offset: base_offset + i64::from(entry.relative_offset) }
        };
        self.last_time = Some(last);
        Ok(last)
    }

    fn load_last_offset(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<i64> {
        if let Some(last) = self.last_offset {
            return Ok(last);
        }
        let n = self.offset.entries();
        let last = if n == 0 {
            base_offset
        } else {
            base_offset + i64::from(OffsetEntry::decode(&self.offset.entry(files, n - 1)?).relative_offset)
        };
        self.last_offset = Some(last);
        Ok(last)
    }

    /// Reads the last entries. After that [`Self::observe`] and [`Self::add`] need no file.
    pub fn load_last(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<()> {
        self.load_max_timestamp(files, base_offset)?;
        self.load_last_time(files, base_offset)?;
        self.load_last_offset(files, base_offset)?;
        Ok(())
    }

    /// Updates the largest timestamp with that of a batch.
    pub fn observe(&mut self, files: &LogFiles, base_offset: i64, header: &BatchHeader) -> io::Result<()> {
        if header.max_timestamp > self.load_max_timestamp(files, base_offset)?.timestamp {
            self.max_timestamp =
                Some(TimestampOffset { timestamp: header.max_timestamp, offset: header.last_offset() });
        }
        Ok(())
    }

    /// Adds an entry for the batch that ends at `last_offset` and starts at `position`, to both indexes.
    pub fn add(&mut self, files: &LogFiles, base_offset: i64, last_offset: i64, position: u64) -> io::Result<()> {
        let (Ok(relative_offset), Ok(position)) = (i32::try_from(last_offset - base_offset), i32::try_from(position))
        else {
            return Ok(());
        };
        if self.offset.entries() > 0 && last_offset <= self.load_last_offset(files, base_offset)? {
            return Ok(());
        }
        let full = self.offset.push(OffsetEntry { relative_offset, position }.encode());
        self.last_offset = Some(last_offset);
        let time_full = self.add_time(files, base_offset)?;
        // Pending entries that cannot be written stay pending; a roll or a clean shutdown tries again.
        if full && !self.is_rebuilding {
            let _ = self.offset.write_out(files);
        }
        if time_full && !self.is_rebuilding {
            let _ = self.time.write_out(files);
        }
        Ok(())
    }

    /// Adds the largest timestamp to the time index if it has increased (`TimeIndex.maybeAppend`).
    pub fn add_time(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<bool> {
        let max = self.load_max_timestamp(files, base_offset)?;
        let last = self.load_last_time(files, base_offset)?;
        if max.timestamp <= last.timestamp {
            return Ok(false);
        }
        let Ok(relative_offset) = i32::try_from(max.offset - base_offset) else { return Ok(false) };
        self.last_time = Some(max);
        Ok(self.time.push(TimeEntry { timestamp: max.timestamp, relative_offset }.encode()))
    }

    /// Finishes the indexes at a roll or a clean close: indexes the largest timestamp, and trims the files
    /// (`onBecomeInactiveSegment`).
    pub fn seal(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<()> {
        self.is_rebuilding = false;
        self.add_time(files, base_offset)?;
        // Write the offset index last. As long as it is missing, startup rebuilds all three indexes.
        self.txn.write_out(files)?;
        self.time.trim(files)?;
        self.offset.trim(files)
    }

    /// As [`Self::seal`]. On a full disk the entries stay in memory, and the next startup finds no files and rebuilds
    /// them.
    pub fn seal_unless_disk_full(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<()> {
        match self.seal(files, base_offset) {
            Err(error) if matches!(Failure::of(&error), Failure::Room) => {
                let offsets = self.offset.all(files)?;
                let times = self.time.all(files)?;
                self.offset.withdraw(files, &offsets)?;
                self.time.withdraw(files, &times)
            }
            sealed => sealed,
        }
    }

    /// Forgets all offsets and times, to rebuild them.
    pub fn reset(&mut self, files: &LogFiles) -> io::Result<()> {
        self.max_timestamp = None;
        self.last_offset = None;
        self.last_time = None;
        self.is_rebuilding = true;
        self.offset.withdraw(files, &[])?;
        self.time.withdraw(files, &[])
    }

    /// Drops entries at or above `offset` (`truncateTo` of the three indexes). The caller sets the largest timestamp.
    pub fn truncate_to(&mut self, files: &LogFiles, base_offset: i64, offset: i64) -> io::Result<()> {
        let keep = self
            .offset
            .partition_point(files, |e| base_offset + i64::from(OffsetEntry::decode(e).relative_offset) < offset)?;
        self.offset.truncate(files, keep)?;
        let keep = self
            .time
            .partition_point(files, |e| base_offset + i64::from(TimeEntry::decode(e).relative_offset) < offset)?;
        self.time.truncate(files, keep)?;
        self.txn.truncate_to(files, offset)?;
        self.max_timestamp = None;
        self.last_offset = None;
        self.last_time = None;
        Ok(())
    }
}

/// See [`Segment::read_end`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct SegmentEnd {
    /// One past the last offset that can be read.
    pub next_offset: i64,
    /// Whether invalid bytes follow the last batch.
    pub is_corrupt: bool,
    pub last: Option<BatchPosition>,
}

/// Walks the headers of a segment's batches, reading a few KiB at a time.
#[derive(Debug)]
pub(crate) struct HeaderScan<'a> {
    segment: &'a Segment,
    file: Arc<dyn File>,
    position: u64,
    limit: u64,
    /// The offset after the last batch, and that batch's position.
    next_offset: i64,
    last: u64,
    buffer: Vec<u8>,
    buffer_start: u64,
}

/// The read size of a [`HeaderScan`].
pub(crate) const SCAN_BYTES: usize = 4096;

/// How far a reader searches for a batch after corruption. A longer corrupt range hides all batches up to the next
/// index entry.
const REACH: u64 = 16 << 20;

impl HeaderScan<'_> {
    /// Returns the next batch, or `None` at the limit. After [`ReadError::Corrupt`], the next call continues after the
    /// corrupt range.
    pub fn next(&mut self) -> Result<Option<BatchPosition>, ReadError> {
        if self.position >= self.limit {
            return Ok(None);
        }
        let position = self.position;
        let mut stated_end = self.limit;
        let reason = match self.header_at(position)? {
            Ok(header) => {
                let end = position + header.size_in_bytes() as u64;
                if !self.segment.can_hold(header.last_offset()) {
                    stated_end = end.min(self.limit);
                    format!("offset {} is too far from the segment's start", header.last_offset())
                } else if end <= self.limit {
                    self.position = end;
                    self.last = position;
                    self.next_offset = header.next_offset();
                    return Ok(Some(BatchPosition { header, position }));
                } else {
                    "a truncated batch".to_owned()
                }
            }
            Err(error) => error.to_string(),
        };
        let from = (self.last, position);
        let next = next_intact_batch(self.file.as_ref(), from, self.limit, self.next_offset, REACH);
        self.position = next.map_err(|e| self.segment.error(e))?.unwrap_or(self.limit);
        if self.position == position {
            // The batch is intact, but its offset does not fit this segment.
            self.last = position;
            self.position = stated_end;
        }
        Err(self.segment.corrupt(position, reason))
    }

    /// As [`Self::next`], but skips corrupt ranges.
    pub fn next_intact(&mut self) -> Result<Option<BatchPosition>, ReadError> {
        loop {
            match self.next() {
                Err(ReadError::Corrupt { .. }) => {}
                other => return other,
            }
        }
    }

    /// As [`Self::next`], but also returns the batch's bytes if it may be a transaction marker. A marker with a wrong
    /// CRC is reported as corrupt.
    pub fn next_with_marker(&mut self) -> Result<Option<(BatchHeader, Vec<u8>)>, ReadError> {
        let Some(BatchPosition { header, position }) = self.next()? else { return Ok(None) };
        if !may_be_marker(&header) {
            return Ok(Some((header, Vec::new())));
        }
        let at = usize::try_from(position - self.buffer_start).unwrap_or(usize::MAX);
        let bytes = match self.buffer.get(at..at.saturating_add(header.size_in_bytes())) {
            Some(buffered) => verify_stored_crc(buffered).map(|()| buffered.to_vec()),
            None => {
                let loaded = BatchPosition { header, position }.load(&*self.file);
                loaded.map_err(|e| self.segment.error(e))?.map(|batch| batch.bytes)
            }
        };
        Ok(Some((header, bytes.map_err(|error| self.segment.corrupt(position, error.to_string()))?)))
    }

    /// As [`Self::next_with_marker`], but a batch that starts at or after `end` is reported as corrupt.
    pub fn next_below(&mut self, end: i64) -> Result<Option<(BatchHeader, Vec<u8>)>, ReadError> {
        let expected = self.next_offset;
        match self.next_with_marker()? {
            Some((header, _)) if header.base_offset >= end => {
                self.next_offset = expected;
                let reason = format!("offset {} in a segment that ends at {end}", header.base_offset);
                Err(self.segment.corrupt(self.last, reason))
            }
            batch => Ok(batch),
        }
    }

    fn header_at(&mut self, position: u64) -> Result<Result<BatchHeader, BatchError>, ReadError> {
        // Fewer bytes may remain at the end of the file, because a legacy message can be shorter than a batch header.
        let header_bytes = RECORD_BATCH_OVERHEAD.min(usize::try_from(self.limit - position).unwrap_or(usize::MAX));
        let at = position.checked_sub(self.buffer_start).and_then(|at| usize::try_from(at).ok());
        if let Some(bytes) = at.and_then(|at| self.buffer.get(at..)).filter(|bytes| bytes.len() >= header_bytes) {
            return Ok(BatchHeader::parse_stored(bytes));
        }
        let want = SCAN_BYTES.min(usize::try_from(self.limit - position).unwrap_or(SCAN_BYTES));
        self.buffer.resize(want, 0);
        self.buffer_start = position;
        let mut filled = 0;
        while filled < header_bytes {
            let rest = self.buffer.get_mut(filled..).unwrap_or(&mut []);
            match self.file.read_at(rest, position + filled as u64).map_err(|e| self.segment.error(e))? {
                0 => break,
                n => filled += n,
            }
        }
        self.buffer.truncate(filled);
        Ok(BatchHeader::parse_stored(&self.buffer))
    }
}

impl Segment {
    pub fn corrupt(&self, position: u64, reason: String) -> ReadError {
        ReadError::Corrupt { path: self.files.path(&self.log_name()), position, reason }
    }
}
