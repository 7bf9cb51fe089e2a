//! Follows up on [findings](super::findings): locates the corruption that made a read fail, and rewrites wrong indexes.
//!
//! Any reader may call the methods of [`LogSnapshot`]. Only the log's owner calls the functions.

use super::checked_ranges::{CorruptRange, IndexEntries};
use super::findings::CheckCounts;
use crate::log::LogSnapshot;
use crate::log::error::{Impact, ReadError, StorageError};
use crate::log::files::{INDEX_SUFFIX, LogFiles, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, file_name};
use crate::log::segment::Segment;
use crate::log::unsynced::Unsynced;

impl LogSnapshot {
    /// Whether [`crate::log::Log::note_findings`] has anything to do.
    pub fn has_findings(&self) -> bool {
        self.segments.first().is_some_and(|segment| segment.files.findings.is_pending())
    }

    /// Returns the counters and resets them.
    pub fn take_check_counts(&self) -> CheckCounts {
        self.segments.first().map(|segment| segment.files.findings.take_counts()).unwrap_or_default()
    }

    /// Looks for the corruption that has made a read fail. It reads the disk. A read may also fail because retention,
    /// compaction or a truncation has just changed the files; then nothing is found.
    pub fn examine(&self, error: &ReadError) {
        let examined = match error {
            ReadError::Corrupt { path, position, .. } => {
                let name = path.file_name().and_then(|name| name.to_str());
                let base = name.and_then(crate::log::offset_of_name).unwrap_or(-1);
                let Ok(index) = self.segments.binary_search_by_key(&base, |s| s.base_offset) else { return };
                let check = self.segment_check(index);
                if *position >= check.size {
                    return;
                }
                check.check_again(*position..position + 1).map_err(|error| error.impact())
            }
            ReadError::Storage(error) => Err(error.impact()),
            ReadError::OutOfRange { .. } | ReadError::Remote(_) | ReadError::Lost { .. } => Ok(()),
        };
        if let (Err(Impact::Log), Some(segment)) = (examined, self.segments.first()) {
            segment.files.findings.suspect_files();
        }
    }
}

pub(in crate::log) fn examine_skipped_corruption(log: &LogSnapshot) {
    for segment in log.segments.iter() {
        let position = segment.checked().skipped_corruption.take();
        if let Some(position) = position {
            log.examine(&segment.corrupt(position, "a replay of the log had to skip it".to_owned()));
        }
    }
}

/// Finds the segment files that have vanished or shrunk while the log was open.
pub(in crate::log) fn find_shrunk(log: &LogSnapshot, files: &LogFiles) -> Result<(), StorageError> {
    let entries = files.storage.read_dir(&files.dir()).map_err(|e| files.error("", e))?;
    for check in (0..log.segments.len()).map(|index| log.segment_check(index)) {
        let segment = check.segment;
        let name = check.segment.log_name();
        let len = entries.binary_search_by(|entry| entry.name.cmp(&name)).map_or(0, |at| entries[at].len);
        if len >= check.size {
            continue;
        }
        let (position, offset) = end_within(segment, len);
        let reason = "the file has vanished or shrunk".to_owned();
        let mut checked = segment.checked();
        checked.add_corruption(CorruptRange { bytes: position..segment.size(), offsets: offset..check.bound, reason });
        // The active segment keeps its expected size, because appends continue at that position.
        checked.shrunk_to = check.is_closed().then_some(position);
        drop(checked);
        if check.is_closed() && len == 0 {
            // The indexes may have vanished too, and retention must not fail on them.
            segment.with_indexes(|indexes, files| indexes.reset(files))?;
        }
    }
    Ok(())
}

/// Discards the indexes of aborted transactions that have vanished or become corrupt while the log was open. The next
/// read_committed reader, or the scrubber, rebuilds them from the markers.
pub(in crate::log) fn discard_unreadable_aborts(
    log: &LogSnapshot,
    unsynced: &mut Unsynced,
) -> Result<(), StorageError> {
    for segment in log.segments.iter() {
        if segment.aborted().is_err_and(|error| error.impact() == Impact::Log) {
            // The transactions in this index may have begun in any earlier segment, so verify those segments too.
            log.mark_aborts_unverified(0..segment.base_offset + 1);
            segment.with_indexes(|indexes, files| indexes.txn.discard(files))?;
            unsynced.note_change(None);
        }
    }
    Ok(())
}

pub(in crate::log) fn write_corrected_indexes(segment: &Segment, unsynced: &mut Unsynced) -> Result<(), StorageError> {
    let mut checked = segment.checked();
    let rebuilt = checked.rebuilt.take();
    let has_aborts = std::mem::take(&mut checked.has_corrected_aborts);
    drop(checked);
    let base = segment.base_offset;
    if has_aborts {
        write_aborts(segment, unsynced)?;
    }
    if let Some(entries) = rebuilt {
        let IndexEntries { offsets, times } = *entries;
        let path = segment.files.path(&file_name(base, INDEX_SUFFIX));
        tracing::warn!(
            "The offset index {} or its time index does not match the segment. Both are rebuilt from the log, so \
             no action is needed. If this recurs, check the disk.",
            path.display()
        );
        segment.files.findings.count_rebuilt_index();
        for suffix in [INDEX_SUFFIX, TIME_INDEX_SUFFIX] {
            unsynced.note_change(Some(file_name(base, suffix)));
        }
        segment.with_indexes(|indexes, files| {
            indexes.reset(files)?;
            for entry in offsets {
                indexes.offset.push(entry.encode());
            }
            for entry in times {
                indexes.time.push(entry.encode());
            }
            indexes.seal_unless_disk_full(files, base)
        })?;
    }
    Ok(())
}

/// Writes an index of aborted transactions that was corrected. On a full disk the entries stay in memory.
pub(in crate::log) fn write_aborts(segment: &Segment, unsynced: &mut Unsynced) -> Result<(), StorageError> {
    unsynced.note_change(Some(file_name(segment.base_offset, TXN_INDEX_SUFFIX)));
    match segment.with_indexes(|indexes, files| indexes.txn.write_out(files)) {
        Err(error) if !error.is_disk_full() => Err(error),
        _ => Ok(()),
    }
}

/// Returns the position and the offset after the last batch within the first `len` bytes.
fn end_within(segment: &Segment, len: u64) -> (u64, i64) {
    let mut end = (0, segment.base_offset);
    if let Ok(mut scan) = segment.scan(0, len) {
        while let Ok(Some(batch)) = scan.next_intact() {
            end = (batch.position + batch.header.size_in_bytes() as u64, batch.header.next_offset());
        }
    }
    end
}
