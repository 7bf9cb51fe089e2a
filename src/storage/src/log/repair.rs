//! Repairs lost offsets with batches from another replica. The batches are collected in a [`Patch`], and a
//! [`Replacement`] merges them with the intact batches of the affected segments. The new segments are swapped in as
//! compacted ones are (`.cleaned`, `.swap`), so recovery, Kafka's too, finishes or drops the swap. The log is then
//! reopened, which rebuilds its indexes and producer state.
//!
//! Invariants
//! - The old segments stay until the new ones are complete and synced.
//! - A compacted log keeps none of its own batches: the patch has all of it.
//! - Offsets that stay lost lie between new segments. Where the other replica has no records either, the gap lies
//!   within one.

use super::epochs::EpochEntry;
use super::error::{AppendError, LogError, StorageError};
use super::files::{
    CLEANED_SUFFIX, DELETED_SUFFIX, INDEX_SUFFIX, LEADER_EPOCH_CHECKPOINT, LOG_SUFFIX, LogFiles, SWAP_SUFFIX,
    file_name, remove_if_exists,
};
use super::manifest::ListedSegment;
use super::producers::decode_snapshot;
use super::reader::{BatchReader, Next};
use super::segment::Segment;
use super::walk::Walk;
use super::{Log, LostOffsets, OpenParams};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::storage::{File, OpenMode};
use ottla_record::batch::BatchHeader;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// The write size for new segments.
const WRITE_BYTES: usize = 1 << 20;

/// A temporary file. It is removed on drop, or by its name at the next start.
#[derive(Debug)]
struct Scratch {
    files: Arc<LogFiles>,
    name: String,
    size: u64,
}

impl Scratch {
    fn create(files: &Arc<LogFiles>, id: u64, purpose: &str) -> Result<(Scratch, Arc<dyn File>), StorageError> {
        let name = format!("repair-{id:x}-{purpose}{DELETED_SUFFIX}");
        let file = files.open(&name, OpenMode::Create).map_err(|e| files.error(&name, e))?;
        Ok((Scratch { files: Arc::clone(files), name, size: 0 }, file))
    }

    fn append(&mut self, file: &dyn File, bytes: &[u8]) -> Result<(), StorageError> {
        file.write_all_at(bytes, self.size).map_err(|e| self.error(e))?;
        self.size += bytes.len() as u64;
        Ok(())
    }

    fn error(&self, source: io::Error) -> StorageError {
        self.files.error(&self.name, source)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = remove_if_exists(self.files.storage.as_ref(), &self.files.path(&self.name)) {
            tracing::warn!("{}: the next start removes it", self.error(error));
        }
    }
}

/// Batches from another replica, in the order of their offsets.
#[derive(Debug)]
pub struct Patch {
    id: u64,
    scratch: Scratch,
    file: Arc<dyn File>,
    generation: u64,
    is_whole_log: bool,
    first_offset: i64,
    next_offset: i64,
    /// The offsets for which the other replica has sent every record that it has.
    fetched: LostOffsets,
    has_transactions: bool,
    /// The leader epochs of fetched batches that differ from the log's epoch cache.
    other_epochs: Vec<EpochEntry>,
}

impl Patch {
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Skips the offsets before `offset`: the log has them, or they stay lost.
    pub fn skip_to(&mut self, offset: i64) {
        self.next_offset = self.next_offset.max(offset);
    }
}

/// New segments to replace those that a [`Patch`] affects.
#[derive(Debug)]
pub struct Replacement {
    patch: Patch,
    old: Vec<Arc<Segment>>,
    /// The base offset of the segment after the old ones.
    old_end: i64,
    segment_bytes: u64,
    /// The lost offsets that the patch does not repair.
    lost: LostOffsets,
    new: Vec<(i64, Scratch)>,
    /// The file of the last new segment, and its write buffer.
    open: Option<(Arc<dyn File>, Vec<u8>)>,
    /// One past the last offset in the new segments.
    next_offset: i64,
}

impl Log {
    pub fn begin_patch(&mut self, first_offset: i64) -> Result<Patch, LogError> {
        self.check_online()?;
        let id = self.rng.next_u64();
        let (scratch, file) = Scratch::create(&self.files, id, "fetched")?;
        Ok(Patch {
            id,
            scratch,
            file,
            generation: self.generation,
            is_whole_log: self.config.compact,
            first_offset,
            next_offset: first_offset,
            fetched: LostOffsets::default(),
            has_transactions: false,
            other_epochs: Vec::new(),
        })
    }

    /// Whether `patch` still applies: the log has not been truncated or moved, and has deleted none of its offsets.
    pub fn takes(&self, patch: &Patch) -> bool {
        patch.generation == self.generation
            && patch.is_whole_log == self.config.compact
            && patch.first_offset >= self.local_start_offset()
    }

    /// Whether offsets from `offset` on still belong in `patch`. A patch covers about one segment, which is then
    /// written once.
    pub fn has_room_in(&self, patch: &Patch, offset: i64) -> bool {
        let segment_of = |offset: i64| self.segments.partition_point(|s| s.base_offset <= offset);
        let is_near = offset == patch.next_offset || segment_of(offset) == segment_of(patch.next_offset - 1);
        patch.is_whole_log || is_near && patch.scratch.size < u64::from(self.config.segment_bytes)
    }

    /// Appends the fetched batches that start below `end` to the patch.
    pub fn add_to_patch(
        &self,
        patch: &mut Patch,
        bytes: &Bytes,
        leader_epoch: i32,
        end: i64,
    ) -> Result<(), AppendError> {
        let mut size = 0;
        let mut next_offset = patch.next_offset;
        for batch in self.whole_batches(bytes, leader_epoch)? {
            let header = &batch.header;
            if header.last_offset() < next_offset {
                return Err(AppendError::Corrupt(format!(
                    "offset {} where {next_offset} was asked for",
                    header.base_offset
                )));
            }
            // A copy of the whole log must reach the old end, or old segments would remain after it.
            if next_offset >= end || header.base_offset >= end && !patch.is_whole_log {
                next_offset = next_offset.max(end);
                break;
            }
            size += header.size_in_bytes();
            next_offset = header.next_offset();
            patch.has_transactions |= header.is_transactional();
            let on_record = self.epochs.epoch_for_offset(header.last_offset());
            let epoch = header.partition_leader_epoch;
            let is_known = on_record == Some(epoch) || patch.other_epochs.last().is_some_and(|it| it.epoch == epoch);
            if !header.is_legacy() && !is_known {
                patch.other_epochs.push(EpochEntry { epoch, start_offset: header.base_offset });
            }
        }
        patch.scratch.append(patch.file.as_ref(), bytes.get(..size).unwrap_or(&[]))?;
        patch.fetched.add(patch.next_offset..next_offset);
        patch.next_offset = next_offset;
        Ok(())
    }

    /// Starts to replace the segments that `patch` affects, rolling the active one if it is among them.
    pub fn begin_replacement(&mut self, patch: Patch, now: Now) -> Result<Replacement, LogError> {
        let end = patch.fetched.ranges().last().map_or(patch.first_offset, |last| last.end);
        if end > self.active_segment_base_offset() {
            self.roll(None, now)?;
        }
        let first = self.segments.partition_point(|s| s.base_offset <= patch.first_offset).saturating_sub(1);
        let behind = self.segments.partition_point(|s| s.base_offset < end).min(self.segments.len() - 1).max(first);
        let old = self.segments[first..behind].to_vec();
        let mut lost = self.lost().clone();
        patch.fetched.ranges().iter().for_each(|fetched| lost.remove(fetched.clone()));
        Ok(Replacement {
            next_offset: old.first().map_or(i64::MAX, |first| first.base_offset).min(patch.first_offset),
            patch,
            old,
            old_end: self.segments[behind].base_offset,
            segment_bytes: u64::from(self.config.segment_bytes),
            lost,
            new: Vec::new(),
            open: None,
        })
    }

    /// Swaps the new segments in, and reopens the log. Returns false if the log has changed since the replacement
    /// began, or a compaction is still ending. After an error the log is unchanged or offline.
    pub fn apply_replacement(&mut self, replacement: Replacement, now: Now) -> Result<bool, LogError> {
        self.check_online()?;
        self.abort_cleaning();
        let is_there = |old: &Arc<Segment>| self.segments.iter().any(|segment| Arc::ptr_eq(segment, old));
        if !self.takes(&replacement.patch) || !replacement.old.iter().all(is_there) || self.cleaning.strong_count() > 0
        {
            return Ok(false);
        }
        let mut still_lost = self.lost().clone();
        let fetched = &replacement.patch.fetched;
        fetched.ranges().iter().for_each(|range| still_lost.remove(range.clone()));
        if let Some((base_offset, last)) = replacement.new.last() {
            self.close_clean(now)?;
            // Damage that only the merge has found leaves no trace in the new segments.
            for range in replacement.lost.ranges() {
                self.note_lost(range.clone());
            }
            // The next opening judges the old segments' offsets by the files: what lies between two new ones is lost.
            let offsets = replacement.next_offset..replacement.old_end;
            let is_gap = !offsets.is_empty() && !replacement.lost.overlaps(offsets.clone());
            self.list_replacing(is_gap.then_some(ListedSegment {
                base_offset: *base_offset,
                size: last.size,
                offsets,
            }))?;
            if !replacement.lost.is_empty() && self.manifest.as_ref().is_some_and(|manifest| manifest.is_behind) {
                self.list_replacing(None)?;
                return Err(LogError::Refused(format!("{}: the manifest cannot be written", self.label)));
            }
            if let Err(error) = self.swap_in(&replacement, now) {
                self.offline = true;
                self.lacked = error.passes();
                return Err(error);
            }
        }
        for range in still_lost.ranges() {
            self.note_lost(range.clone());
        }
        fetched.ranges().iter().for_each(|range| self.forget_lost(range.clone()));
        for range in replacement.lost.ranges() {
            self.note_lost(range.clone());
        }
        if !replacement.new.is_empty() {
            // The leader may have sent a corrupt offset or leader epoch.
            self.note_damage();
        }
        tracing::info!("[UnifiedLog partition={}] Repaired offsets {fetched} with the leader's records", self.label);
        Ok(true)
    }

    fn swap_in(&mut self, replacement: &Replacement, now: Now) -> Result<(), LogError> {
        let Some(((first_base, first), later)) = replacement.new.split_first() else { return Ok(()) };
        self.generation += 1;
        let old_end = replacement.old_end;
        let open_before = self.open_transactions_at(old_end);
        match replacement.patch.other_epochs.as_slice() {
            [] => {}
            _ if replacement.lost.is_empty() => self.remove_file(LEADER_EPOCH_CHECKPOINT)?,
            // The epochs of offsets that stay lost are in no batch, so the checkpoint cannot be rebuilt.
            other => {
                Arc::make_mut(&mut self.epochs).merge(other);
                self.write_epochs()?;
            }
        }
        let removed = self.producers.remove_snapshots(&self.files, first_base + 1..=old_end);
        removed.map_err(|e| self.files.error("producer snapshot", e))?;
        let files = Arc::clone(&self.files);
        let rename = |from: &str, to: &str| files.storage.rename(&files.path(from), &files.path(to));
        let sync = || files.storage.sync_dir(&files.dir());
        let name = |base: i64, suffix: &str| format!("{}{suffix}", file_name(base, LOG_SUFFIX));
        // A start drops all `.swap` files at or behind a `.cleaned` one, so the last rename decides for all.
        let commit = || -> io::Result<()> {
            rename(&first.name, &name(*first_base, CLEANED_SUFFIX))?;
            sync()?;
            later.iter().try_for_each(|(base, scratch)| rename(&scratch.name, &name(*base, SWAP_SUFFIX)))?;
            sync()?;
            rename(&name(*first_base, CLEANED_SUFFIX), &name(*first_base, SWAP_SUFFIX))?;
            sync()
        };
        commit().map_err(|e| files.error(&first.name, e))?;
        // Readers that still see an old segment must not open the new one under its name.
        for old in replacement.old.iter().filter(|old| old.base_offset < replacement.next_offset) {
            old.rename_files(DELETED_SUFFIX)?;
        }
        self.reopen(self.log_end_offset.max(replacement.next_offset), now)?;
        // A replay forgets an open transaction whose first batch is missing, even if a snapshot has it.
        let is_told_right = |open: &BTreeMap<i64, i64>| {
            open.values().all(|first| {
                *first >= self.local_start_offset() && !replacement.patch.fetched.overlaps(*first..*first + 1)
            })
        };
        let open_before = open_before.filter(is_told_right);
        if replacement.patch.has_transactions
            && old_end < self.log_end_offset
            && (open_before.is_none() || open_before != self.open_transactions_at(old_end))
        {
            self.rebuild_from(old_end, now)?;
        }
        Ok(())
    }

    /// The producers with an open transaction at the start of a segment, each with its first offset.
    fn open_transactions_at(&mut self, base_offset: i64) -> Option<BTreeMap<i64, i64>> {
        let producers = decode_snapshot(&self.snapshot().producers_at(base_offset).ok()?)?;
        Some(producers.iter().filter_map(|it| Some((it.producer_id, it.current_txn_first_offset?))).collect())
    }

    /// Rebuilds the segments from `base_offset` on. They were written without knowledge of the repaired transactions,
    /// so their producer snapshots and transaction indexes are wrong.
    fn rebuild_from(&mut self, base_offset: i64, now: Now) -> Result<(), LogError> {
        let removed = self.producers.remove_snapshots(&self.files, base_offset + 1..);
        removed.map_err(|e| self.files.error("producer snapshot", e))?;
        for segment in self.segments.iter().filter(|segment| segment.base_offset >= base_offset) {
            self.remove_file(&file_name(segment.base_offset, INDEX_SUFFIX))?;
        }
        self.reopen(self.log_end_offset, now)
    }

    fn remove_file(&self, name: &str) -> Result<(), StorageError> {
        remove_if_exists(self.files.storage.as_ref(), &self.files.path(name)).map_err(|e| self.files.error(name, e))
    }

    fn reopen(&mut self, log_end_offset: i64, now: Now) -> Result<(), LogError> {
        let params = OpenParams {
            clean_shutdown: true,
            recovery_point: log_end_offset,
            log_start_offset: self.log_start_offset,
            is_replicated: true,
            topic_id: self.topic_id,
            producer_id_expiration_ms: self.producers.expiration_ms(),
            cache: Arc::clone(&self.cache),
            rng: self.rng.fork(),
            ..OpenParams::default()
        };
        let mut log = Log::open(Arc::clone(&self.files.storage), &self.dir(), self.config.clone(), params, now)?;
        log.set_high_watermark(self.high_watermark);
        log.copied_end = self.copied_end;
        log.cleaning_paused = self.cleaning_paused;
        log.effects.append(&mut self.effects);
        // The rebuilt indexes lie below the recovery point, where no start would look at them.
        log.close_clean(now)?;
        *self = log;
        Ok(())
    }

    /// Continues a follower's log at `offset`, after offsets that its leader has lost.
    pub fn skip_lost(&mut self, offset: i64, now: Now) -> Result<(), LogError> {
        super::error::check_offset(&self.label, offset)?;
        let lost = self.log_end_offset..offset;
        self.roll(Some(offset), now)?;
        self.log_end_offset = offset;
        self.snapshot = None;
        if let Some((first, _)) = self.producers.open_transactions(0..lost.start).first() {
            // Their markers may be among the lost offsets.
            self.snapshot().doubt_aborts(*first..lost.start);
        }
        let flush = self.flush_request(offset)?;
        self.effects.extend(flush.map(super::LogEffect::Flush));
        self.note_lost(lost);
        self.check_after_change();
        Ok(())
    }
}

impl Replacement {
    /// The offsets that are repaired.
    pub fn fetched(&self) -> &LostOffsets {
        &self.patch.fetched
    }

    /// Whether nothing of the old segments is kept.
    pub fn is_whole_log(&self) -> bool {
        self.patch.is_whole_log
    }

    /// How many bytes came from the other replica.
    pub fn fetched_bytes(&self) -> u64 {
        self.patch.scratch.size
    }

    /// Returns an upper bound on the total size of the new segments.
    pub fn bytes_max(&self) -> u64 {
        let kept = self.old.iter().filter(|_| !self.patch.is_whole_log);
        self.fetched_bytes() + kept.map(|segment| segment.size()).sum::<u64>()
    }

    /// Writes and syncs the new segments, blocking on the disk.
    pub fn write(&mut self) -> Result<(), LogError> {
        let mut patch = BatchReader::from(Arc::clone(&self.patch.file), self.patch.scratch.size, 0);
        let old = if self.patch.is_whole_log { Vec::new() } else { self.old.clone() };
        for (index, segment) in old.iter().enumerate() {
            let bound = old.get(index + 1).map_or(self.old_end, |next| next.base_offset);
            self.merge(segment, bound, &mut patch)?;
        }
        self.copy_patch(&mut patch, i64::MAX)?;
        Ok(self.close_segment()?)
    }

    /// Merges the intact batches of `segment` that the patch lacks with the patch's batches.
    fn merge(&mut self, segment: &Segment, bound: i64, patch: &mut BatchReader) -> Result<(), LogError> {
        if segment.size() == 0 {
            return Ok(());
        }
        let mut walk = match Walk::new(segment, Some(bound)) {
            Err(StorageError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                self.note_damage(segment.base_offset, bound);
                return Ok(());
            }
            walk => walk?,
        };
        // The file may have been cut under the running process.
        let size = walk.file.len().map_err(|e| segment.error(e))?;
        if size < segment.size() {
            walk = Walk::within(segment, (0, size), u64::MAX, segment.base_offset, Some(bound))?;
        }
        let mut is_damaged = size < segment.size();
        let mut has_stepped = false;
        loop {
            let found = match walk.next()? {
                Next::End => break,
                Next::Bad(_) => None,
                Next::Batch(found) => walk.misplaced(&found)?.is_none().then_some(found.header),
            };
            let Some(header) = found.filter(|header| header.next_offset() <= bound) else {
                has_stepped = true;
                if walk.step_over()? {
                    continue;
                }
                break;
            };
            if std::mem::take(&mut has_stepped) {
                self.note_damage(walk.next_offset, header.base_offset);
            }
            if !self.patch.fetched.overlaps(header.base_offset..header.next_offset()) {
                self.copy_patch(patch, header.base_offset)?;
                if header.base_offset >= self.next_offset {
                    self.append(&header, walk.reader.batch())?;
                }
            }
            walk.accept(&header);
        }
        is_damaged |= has_stepped;
        if is_damaged {
            self.note_damage(walk.next_offset, bound);
        }
        Ok(())
    }

    /// Notes possibly new damage in the old segments, from `start` to `end`.
    fn note_damage(&mut self, start: i64, end: i64) {
        self.lost.add(start..end);
        self.patch.fetched.ranges().iter().for_each(|fetched| self.lost.remove(fetched.clone()));
    }

    fn copy_patch(&mut self, patch: &mut BatchReader, below: i64) -> Result<(), LogError> {
        loop {
            match patch.next().map_err(|e| self.patch.scratch.error(e))? {
                Next::Batch(found) if found.header.base_offset < below => {
                    // Only the first batch may begin before the offset that was asked for, and a kept one may be the
                    // same.
                    if found.header.base_offset >= self.next_offset || self.new.is_empty() {
                        self.append(&found.header, patch.batch())?;
                    }
                    patch.accept();
                }
                Next::Batch(_) | Next::End => return Ok(()),
                Next::Bad(reason) => return Err(LogError::Refused(format!("{}: {reason}", self.patch.scratch.name))),
            }
        }
    }

    fn append(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), StorageError> {
        if self.new.is_empty() {
            self.next_offset = self.next_offset.min(header.base_offset);
            self.begin_segment(self.next_offset)?;
        }
        let pending = self.open.as_ref().map_or(0, |(_, pending)| pending.len() as u64);
        let (base, size) = self.new.last().map_or((0, 0), |(base, scratch)| (*base, scratch.size + pending));
        let can_hold = |base: i64| header.last_offset() - base <= i64::from(i32::MAX);
        if header.base_offset > self.next_offset
            && (self.lost.overlaps(self.next_offset..header.base_offset) || !can_hold(self.next_offset))
        {
            self.begin_segment(header.base_offset)?;
        } else if size > 0 && (size + batch.len() as u64 > self.segment_bytes || !can_hold(base)) {
            self.begin_segment(self.next_offset)?;
        }
        self.next_offset = header.next_offset();
        let (Some((file, pending)), Some((_, scratch))) = (&mut self.open, self.new.last_mut()) else { return Ok(()) };
        pending.extend_from_slice(batch);
        if pending.len() >= WRITE_BYTES {
            scratch.append(file.as_ref(), pending)?;
            pending.clear();
        }
        Ok(())
    }

    fn begin_segment(&mut self, base_offset: i64) -> Result<(), StorageError> {
        self.close_segment()?;
        let (scratch, file) = Scratch::create(&self.patch.scratch.files, self.patch.id, &base_offset.to_string())?;
        self.new.push((base_offset, scratch));
        self.open = Some((file, Vec::new()));
        Ok(())
    }

    fn close_segment(&mut self) -> Result<(), StorageError> {
        let (Some((file, pending)), Some((_, scratch))) = (self.open.take(), self.new.last_mut()) else {
            return Ok(());
        };
        scratch.append(file.as_ref(), &pending)?;
        file.sync().map_err(|e| scratch.error(e))
    }
}
