//! One segment: its log file, its indexes, and how to find a batch in it.
//!
//! Shared by the log's owner, which writes, and by readers. Files are opened when they are needed and can be closed at
//! any time (`open_files`); a reader that holds a handle continues to read. The owner alone changes sizes.
//!
//! The submodules are `indexes`, `scan` (batch headers), `timestamps` and `handles` (syncs and open files).
//!
//! Invariants
//! - A segment opens only its own files. Before another segment takes its file names, it is renamed or detached.
//! - A rolled segment keeps its files open until they are synced.
//! - A segment that has left its log is retired: it keeps no file open.

mod handles;
mod indexes;
mod scan;
mod timestamps;

pub(crate) use indexes::{Indexes, TimestampOffset};
pub(crate) use scan::SCAN_BYTES;

use super::error::{ReadError, StorageError};
use super::files::{
    CLEANED_SUFFIX, DELETED_SUFFIX, DETACHED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, LogFiles, NameOwner, TIME_INDEX_SUFFIX,
    TXN_INDEX_SUFFIX, file_name, lock, remove_if_exists, rename_if_exists,
};
use super::index::OffsetEntry;
use super::integrity::checked_ranges::Checked;
use super::integrity::salvage::{header_at, intact_batch_at, rename_aside};
use super::integrity::walk::{Walk, WalkedSegment};
use super::open_files::{FileSlot, Hold};
use super::reader::{BatchPosition, Next};
use super::txn_index::AbortedTxn;
use ottla_base::clock::Now;
use ottla_disk::{File, OpenMode};
use ottla_record::batch::BatchHeader;
use scan::HeaderScan;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, RwLock};

#[derive(Debug)]
pub(crate) struct Segment {
    pub base_offset: i64,
    pub files: Arc<LogFiles>,
    size: AtomicU64,
    modified_ms: AtomicI64,
    /// [`Now::ahead_ms`] of the last append.
    ahead_ms: AtomicI64,
    /// See [`Segment::times_at_opening`].
    times_at_opening: OnceLock<(i64, i64)>,
    log: Mutex<LogFile>,
    indexes: Mutex<Indexes>,
    checked: Mutex<Checked>,
    /// Read-locked by each running sync.
    syncing: RwLock<()>,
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
    pub(crate) fn new(files: Arc<LogFiles>, base_offset: i64, found: SegmentFiles) -> Segment {
        Segment {
            base_offset,
            files,
            size: AtomicU64::new(found.log_len),
            modified_ms: AtomicI64::new(found.modified_ms),
            ahead_ms: AtomicI64::new(0),
            times_at_opening: OnceLock::new(),
            log: Mutex::new(LogFile { open: FileSlot::default(), hold: None, suffix: "", aside_name: None }),
            syncing: RwLock::default(),
            checked: Mutex::new(Checked::new(found.log_len)),
            indexes: Mutex::new(Indexes::new(base_offset, found)),
        }
    }

    /// Creates the log file of a new segment. Its indexes are created when they are first written.
    pub(crate) fn create(files: Arc<LogFiles>, base_offset: i64, modified_ms: i64) -> Result<Segment, StorageError> {
        let segment = Segment::new(files, base_offset, SegmentFiles { modified_ms, ..SegmentFiles::default() });
        let name = segment.log_name();
        let file = segment.files.open(&name, OpenMode::Create).map_err(|e| segment.files.error(&name, e))?;
        segment.pin_files();
        lock(&segment.log).open = FileSlot::Pinned(Some(file));
        Ok(segment)
    }

    /// Creates a `.cleaned` segment that will replace others. Leftovers of an earlier attempt are removed.
    pub(crate) fn create_cleaned(files: Arc<LogFiles>, base_offset: i64) -> Result<Segment, StorageError> {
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

    pub(crate) fn log_name(&self) -> String {
        self.name(LOG_SUFFIX)
    }

    fn name(&self, kind: &str) -> String {
        let suffix = lock(&self.log).suffix;
        format!("{}{suffix}", file_name(self.base_offset, kind))
    }

    pub(crate) fn suffix(&self) -> &'static str {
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
    pub(crate) fn rename_files(self: &Arc<Self>, suffix: &'static str) -> Result<Vec<PathBuf>, StorageError> {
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
    pub(crate) fn move_aside(&self) -> Result<(), StorageError> {
        let file = self.log_file().map_err(|e| self.error(e))?;
        self.sync_file(&*file).map_err(|e| self.error(e))?;
        let mut log = lock(&self.log);
        log.aside_name = Some(rename_aside(&self.files, self.base_offset)?.into());
        Ok(())
    }

    /// Removes all files of a segment that has not replaced others yet.
    pub(crate) fn remove_files(&self) -> Result<(), StorageError> {
        self.files.remove_temporary(self.base_offset)
    }

    pub(crate) fn size(&self) -> u64 {
        self.size.load(Ordering::Acquire)
    }

    pub(crate) fn set_size(&self, size: u64) {
        self.size.store(size, Ordering::Release);
    }

    pub(crate) fn set_written(&self, now: Now) {
        self.modified_ms.store(now.wall_ms, Ordering::Relaxed);
        self.ahead_ms.store(now.ahead_ms, Ordering::Relaxed);
    }

    /// Returns the wall-clock time last given to [`Segment::set_written`].
    pub(crate) fn written(&self) -> Now {
        Now { mono_ms: 0, wall_ms: self.modified_ms(), ahead_ms: self.ahead_ms.load(Ordering::Relaxed) }
    }

    pub(crate) fn modified_ms(&self) -> i64 {
        self.modified_ms.load(Ordering::Relaxed)
    }

    /// Returns the log file, and opens it if necessary.
    pub(crate) fn log_file(&self) -> io::Result<Arc<dyn File>> {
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

    pub(crate) fn error(&self, source: io::Error) -> StorageError {
        self.files.error(&self.log_name(), source)
    }

    pub(crate) fn corrupt(&self, position: u64, reason: String) -> ReadError {
        ReadError::Corrupt { path: self.files.path(&self.log_name()), position, reason }
    }

    pub(crate) fn with_indexes<T>(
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
    pub(crate) fn can_hold(&self, offset: i64) -> bool {
        self.relative(offset).is_some()
    }

    /// Returns the index entry from which to look for the batch that holds `offset`. In a valid index it is never past
    /// that batch.
    fn index_entry(&self, offset: i64) -> io::Result<Option<OffsetEntry>> {
        let before = |e: &[u8; 8]| self.base_offset + i64::from(OffsetEntry::decode(e).relative_offset) <= offset;
        let search = lock(&self.indexes).offset.search(&self.files, before)?;
        Ok(search.finish(before)?.map(|e| OffsetEntry::decode(&e)))
    }

    /// Returns the position of the last indexed batch that is not after `offset`, or 0.
    pub(crate) fn position_near(&self, offset: i64) -> io::Result<u64> {
        Ok(self.index_entry(offset)?.map_or(Ok(None), |entry| self.confirm(entry))?.unwrap_or(0))
    }

    /// Returns the offset of the first index entry at or after `position`: an upper bound for the offsets before it.
    /// `None` when the index ends earlier, or the entry is corrupt.
    pub(crate) fn offset_at_or_after(&self, position: u64) -> io::Result<Option<i64>> {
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
    pub(crate) fn batch_start_before(&self, position: u64) -> Result<u64, StorageError> {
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
    pub(crate) fn tail_start(&self, size: u64) -> Result<u64, StorageError> {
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
    pub(crate) fn locate(&self, offset: i64, limit: u64) -> Result<Option<BatchPosition>, ReadError> {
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
        let next = |scan: &mut HeaderScan<'_>| match scan.next() {
            Ok(found) => Ok(Some(found)),
            Err(ReadError::Corrupt { .. }) => Ok(None),
            Err(error) => Err(error),
        };
        loop {
            let Some(found) = next(&mut scan)? else { return Ok(None) };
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
                || (next(&mut scan)?.is_some_and(|after| after.is_none_or(|after| after.header.base_offset > offset))
                    && scan.is_intact(&batch)?);
            return Ok(is_certain.then_some(batch));
        }
    }

    /// As [`Self::locate`], checking every batch's CRC.
    pub(crate) fn locate_by_batches(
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

    /// Returns the offset after the last batch, found from the last index entry on.
    pub(crate) fn read_next_offset(&self) -> Result<i64, ReadError> {
        self.read_end().map(|end| end.next_offset)
    }

    /// Returns where the batches end, found from the last index entry on.
    pub(crate) fn read_end(&self) -> Result<SegmentEnd, ReadError> {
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
    pub(crate) fn is_intact(&self, batch: &BatchPosition) -> Result<bool, ReadError> {
        Ok(self.log_file().and_then(|file| batch.verify(&*file)).map_err(|e| self.error(e))?.is_ok())
    }

    /// Whether the length of a batch can be trusted to size a buffer, in a segment of `size` bytes. The CRC of a large
    /// batch is computed only if the next offset does not follow it.
    pub(crate) fn has_credible_length(&self, batch: &BatchPosition, size: u64) -> Result<bool, ReadError> {
        let end = batch.position + batch.header.size_in_bytes() as u64;
        if !batch.is_large() || end == size {
            return Ok(true);
        }
        let next =
            self.log_file().and_then(|file| header_at(&*file, end.min(size), size)).map_err(|e| self.error(e))?;
        Ok(next.is_some_and(|next| next.base_offset == batch.header.next_offset()) || self.is_intact(batch)?)
    }

    /// Returns where the first batch that reaches `offset` starts, or the corrupt range in which it may lie.
    pub(crate) fn position_of(&self, offset: i64, limit: u64) -> Result<Option<u64>, ReadError> {
        match self.locate(offset, limit) {
            Ok(found) => Ok(found.map(|batch| batch.position)),
            Err(ReadError::Corrupt { position, .. }) => Ok(Some(position)),
            Err(error) => Err(error),
        }
    }

    /// Returns the offset after the last batch that starts below `position`.
    pub(crate) fn end_before(&self, position: u64) -> Result<i64, ReadError> {
        let mut scan = self.scan(0, position)?;
        let mut end = self.base_offset;
        while let Some(batch) = scan.next_intact()? {
            end = batch.header.next_offset();
        }
        Ok(end)
    }

    /// Whether the first message, and all from the last index entry on, have magic 0 or 1. Such a segment has no leader
    /// epochs.
    pub(crate) fn is_legacy(&self) -> bool {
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

    /// Returns the aborted transactions of this segment.
    pub(crate) fn aborted(&self) -> Result<Arc<Vec<AbortedTxn>>, StorageError> {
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

/// See [`Segment::read_end`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct SegmentEnd {
    /// One past the last offset that can be read.
    pub next_offset: i64,
    /// Whether invalid bytes follow the last batch.
    pub is_corrupt: bool,
    pub last: Option<BatchPosition>,
}

/// How far a reader searches for a batch after corruption. A longer corrupt range hides all batches up to the next
/// index entry.
const REACH: u64 = 16 << 20;
