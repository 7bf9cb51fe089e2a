//! Passes the damage that readers and the scrubber find to the log's owner.
//!
//! They record it in the segment ([`super::checked`]) and set a flag. The owner then calls [`Log::note_findings`]: only
//! it changes lost offsets and files.

use super::checked::{DamagedBytes, IndexEntries};
use super::error::{Damage, ReadError, StorageError};
use super::files::{INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, file_name};
use super::manifest::ListedSegment;
use super::resent::Sent;
use super::segment::Segment;
use super::{Log, LogSnapshot};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// Counters of a log's checks, for the metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckCounts {
    pub bytes: u64,
    /// Ranges of offsets that were found lost.
    pub losses: u64,
    /// Segments whose offset and time indexes, or whose index of aborted transactions, were rebuilt.
    pub rebuilt_indexes: u64,
}

/// Shared by a log and its views.
#[derive(Debug, Default)]
pub(super) struct Findings {
    is_pending: AtomicBool,
    /// A file of a segment seems to be missing or short.
    lacks_files: AtomicBool,
    bytes: AtomicU64,
    losses: AtomicU64,
    rebuilt_indexes: AtomicU64,
    pub sent: Mutex<Sent>,
}

impl Findings {
    pub fn set_pending(&self) {
        self.is_pending.store(true, Ordering::SeqCst);
    }

    pub fn suspect_files(&self) {
        self.lacks_files.store(true, Ordering::SeqCst);
        self.set_pending();
    }

    pub fn count_bytes(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn count_loss(&self) {
        self.losses.fetch_add(1, Ordering::Relaxed);
    }

    pub fn count_rebuilt_index(&self) {
        self.rebuilt_indexes.fetch_add(1, Ordering::Relaxed);
    }
}

impl LogSnapshot {
    /// Whether [`Log::note_findings`] has anything to do.
    pub fn has_findings(&self) -> bool {
        self.segments.first().is_some_and(|segment| segment.files.findings.is_pending.load(Ordering::SeqCst))
    }

    /// Returns the counters and resets them.
    pub fn take_check_counts(&self) -> CheckCounts {
        let Some(findings) = self.segments.first().map(|segment| &segment.files.findings) else {
            return CheckCounts::default();
        };
        let [bytes, losses, rebuilt_indexes] = [&findings.bytes, &findings.losses, &findings.rebuilt_indexes]
            .map(|count| count.swap(0, Ordering::Relaxed));
        CheckCounts { bytes, losses, rebuilt_indexes }
    }

    /// Looks for the damage that has made a read fail. It reads the disk. A read may also fail because retention,
    /// compaction or a truncation has just changed the files; then nothing is found.
    pub fn examine(&self, error: &ReadError) {
        let examined = match error {
            ReadError::Corrupt { path, position, .. } => {
                let name = path.file_name().and_then(|name| name.to_str());
                let base = name.and_then(super::offset_of_name).unwrap_or(-1);
                let Ok(index) = self.segments.binary_search_by_key(&base, |s| s.base_offset) else { return };
                let check = self.segment_check(index);
                if *position >= check.size {
                    return;
                }
                check.check_again(*position..position + 1).map_err(|error| error.damage())
            }
            ReadError::Storage(error) => Err(error.damage()),
            ReadError::OutOfRange { .. } | ReadError::Remote(_) | ReadError::Lost { .. } => Ok(()),
        };
        if let (Err(Damage::Log), Some(segment)) = (examined, self.segments.first()) {
            segment.files.findings.suspect_files();
        }
    }
}

impl Log {
    /// [`LogSnapshot::examine`] and [`Self::note_findings`] in one call, for an owner that may wait for the disk.
    pub fn note_read_error(&mut self, error: &ReadError) -> Result<(), StorageError> {
        self.snapshot().examine(error);
        self.note_findings()
    }

    /// Applies the findings of checks: marks damaged offsets as lost, and writes corrected indexes.
    pub fn note_findings(&mut self) -> Result<(), StorageError> {
        let files = Arc::clone(&self.files);
        if self.offline || !files.findings.is_pending.swap(false, Ordering::SeqCst) {
            return Ok(());
        }
        self.examine_stepped_over();
        let listed = match files.findings.lacks_files.swap(false, Ordering::SeqCst) {
            true => self.find_shrunk().and_then(|()| self.discard_unreadable_aborts()),
            false => Ok(()),
        };
        let wanted = self.note_damage();
        if let Some(manifest) = self.manifest.as_mut().filter(|_| !wanted.is_empty()) {
            manifest.wanted.extend(wanted);
            self.update_manifest();
        }
        let segments = Arc::clone(&self.segments);
        segments.iter().try_for_each(|segment| self.write_corrected_indexes(segment)).and(listed)
    }

    fn examine_stepped_over(&mut self) {
        for segment in Arc::clone(&self.segments).iter() {
            let position = segment.checked().stepped_over.take();
            if let Some(position) = position {
                self.snapshot().examine(&segment.corrupt(position, "a replay of the log had to skip it".to_owned()));
            }
        }
    }

    /// Marks the offsets of all damage as lost. Returns the manifest entries by which intact copies of the newly
    /// damaged segments are recognised.
    pub(super) fn note_damage(&mut self) -> Vec<ListedSegment> {
        let mut wanted = Vec::new();
        for segment in Arc::clone(&self.segments).iter() {
            let damage = segment.checked().damage.clone();
            for DamagedBytes { bytes, offsets, reason } in damage {
                let is_known = self.lost.overlaps(offsets.clone());
                let cause = format!("{} at byte {}: {reason}", segment.log_name(), bytes.start);
                if self.note_lost_because(offsets.clone(), &cause) && !is_known && !bytes.is_empty() {
                    wanted.push(ListedSegment { base_offset: segment.base_offset, size: segment.size(), offsets });
                }
            }
        }
        wanted
    }

    /// Finds the segment files that have vanished or shrunk under this process.
    fn find_shrunk(&mut self) -> Result<(), StorageError> {
        let entries = self.files.storage.read_dir(&self.files.dir()).map_err(|e| self.files.error("", e))?;
        let log = self.snapshot();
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
            checked.add_damage(DamagedBytes { bytes: position..segment.size(), offsets: offset..check.bound, reason });
            // Appends continue at the size that the active segment should have.
            checked.shrunk_to = check.is_closed().then_some(position);
            drop(checked);
            if check.is_closed() && len == 0 {
                // The indexes may have vanished too, and retention must not fail on them.
                segment.with_indexes(|indexes, files| indexes.reset(files))?;
            }
        }
        Ok(())
    }

    /// Discards the indexes of aborted transactions that have vanished or been damaged under this process. The next
    /// read_committed reader, or the scrubber, rebuilds them from the markers.
    fn discard_unreadable_aborts(&mut self) -> Result<(), StorageError> {
        let log = self.snapshot();
        for segment in log.segments.iter() {
            if segment.aborted().is_err_and(|error| error.damage() == Damage::Log) {
                // Its transactions may have begun in any earlier segment.
                log.doubt_aborts(0..segment.base_offset + 1);
                segment.with_indexes(|indexes, files| indexes.txn.discard(files))?;
                self.note_change(None);
            }
        }
        Ok(())
    }

    fn write_corrected_indexes(&mut self, segment: &Segment) -> Result<(), StorageError> {
        let mut checked = segment.checked();
        let rebuilt = checked.rebuilt.take();
        let has_aborts = std::mem::take(&mut checked.has_corrected_aborts);
        drop(checked);
        let base = segment.base_offset;
        if has_aborts {
            self.write_aborts(segment)?;
        }
        if let Some(entries) = rebuilt {
            let IndexEntries { offsets, times } = *entries;
            let path = self.files.path(&file_name(base, INDEX_SUFFIX));
            tracing::warn!(
                "The offset index {} or its time index does not match the segment. Both are rebuilt from the log, so \
                 no action is needed. If this recurs, check the disk.",
                path.display()
            );
            self.files.findings.count_rebuilt_index();
            for suffix in [INDEX_SUFFIX, TIME_INDEX_SUFFIX] {
                self.note_change(Some(file_name(base, suffix)));
            }
            segment.with_indexes(|indexes, files| {
                indexes.reset(files)?;
                for entry in offsets {
                    indexes.offset.push(entry.encode());
                }
                for entry in times {
                    indexes.time.push(entry.encode());
                }
                indexes.seal_if_room(files, base)
            })?;
        }
        Ok(())
    }

    /// Writes an index of aborted transactions that was corrected. On a full disk the entries stay in memory.
    pub(super) fn write_aborts(&mut self, segment: &Segment) -> Result<(), StorageError> {
        self.note_change(Some(file_name(segment.base_offset, TXN_INDEX_SUFFIX)));
        match segment.with_indexes(|indexes, files| indexes.txn.write_out(files)) {
            Err(error) if !error.is_disk_full() => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns the position and the offset after the last batch within the first `len` bytes.
fn end_within(segment: &Segment, len: u64) -> (u64, i64) {
    let mut end = (0, segment.base_offset);
    if let Ok(mut scan) = segment.scan(0, len) {
        while let Ok(Some(batch)) = scan.next_whole() {
            end = (batch.position + batch.header.size_in_bytes() as u64, batch.header.next_offset());
        }
    }
    end
}
