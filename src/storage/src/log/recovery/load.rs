//! Opens a log (`LogLoader`). This removes the leftovers of interrupted operations, and rebuilds derived files that are
//! missing or corrupt. After an unclean shutdown it also verifies every batch from the recovery point on.
//!
//! Flushed data is never truncated. After a clean shutdown all data is flushed, and otherwise the data below the
//! recovery point. A corrupt batch there is skipped, and only that batch is lost. Above the recovery point, an invalid
//! batch counts as a torn write and ends the log, and intact batches after it are first saved in `aside-*` files
//! (`salvage`). The exception is corruption among the committed records of a replicated log, which is also skipped.
//! A gap between offsets ends the log only if the log had not accepted it before (`integrity::gaps`).
//!
//! Invariant: startup needs no disk space for derived files. Indexes that it cannot write stay in memory and have no
//! files, so the next startup rebuilds them. Rebuilding the indexes of a synced segment removes no producer snapshot.

pub use super::load_context::OpenParams;

use super::deleted_markers::is_batch_missing;
use super::load_context::LoadContext;
use super::log_recovery::Recovery;
use super::replay::{batches_confirm, epochs_of_batches, restore_producer_state};
use crate::checksum::Checksum;
use crate::log::cleaner::Compaction;
use crate::log::error::{LogError, StorageError, check_offset};
use crate::log::files::{
    CLEANED_SUFFIX, DELETED_SUFFIX, INDEX_SUFFIX, LEADER_EPOCH_CHECKPOINT, LOG_SUFFIX, LogFiles, PARTITION_METADATA,
    SNAPSHOT_SUFFIX, SWAP_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, offset_of_name, rename_if_exists,
};
use crate::log::flush::Durability;
use crate::log::integrity::checked_ranges::Checked;
use crate::log::integrity::startup_check::Suspicion;
use crate::log::integrity::state::Integrity;
use crate::log::integrity::txn_index_check::check_newest_aborts;
use crate::log::producers::{ProducerStateManager, snapshot_offsets};
use crate::log::segment::{Segment, SegmentFiles};
use crate::log::{Active, EpochCache, Health, Log, LogConfig, MAX_OFFSET};
use ottla_base::clock::Now;
use ottla_disk::{DirEntry, File, Link, OpenMode, Storage};
use ottla_record::batch::{BatchHeader, RECORD_BATCH_OVERHEAD};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

impl Log {
    /// Opens the log in `dir`, and creates it if it does not exist.
    pub fn open(
        storage: Arc<dyn Storage>,
        dir: &Path,
        config: LogConfig,
        params: OpenParams,
        now: Now,
    ) -> Result<Log, LogError> {
        let files = Arc::new(LogFiles::new(storage, dir.to_path_buf(), Arc::clone(&params.file_cache)));
        let label = files.label();
        // Clamp these offsets, because they come from checkpoint files, which have no checksum if Kafka wrote them.
        let params = OpenParams {
            log_start_offset: params.log_start_offset.max(0),
            recovery_point: params.recovery_point.min(MAX_OFFSET),
            ..params
        };
        check_offset(&label, params.log_start_offset)?;
        let context = LoadContext { config: &config, params: &params, now, label: &label, files: Arc::clone(&files) };
        let mut loader =
            Loader { context: &context, recovery: Recovery::new(&context), suspicion: Suspicion::new(&context) };
        let loaded = loader.load()?;
        let Recovery { removed, unsynced, .. } = loader.recovery;
        let log_start_offset = loaded.log_start_offset;
        // Start at a random generation, so that flushes of an earlier log of this partition do not count for this one.
        let generation = params.rng.clone().next_u64() >> 1;
        let mut log = Log {
            files,
            topic_id: None,
            segments: Arc::new(loaded.segments),
            undeleted: Vec::new(),
            active: Active::default(),
            log_start_offset,
            copied_end: 0,
            log_end_offset: loaded.log_end_offset,
            high_watermark: log_start_offset.max(loaded.first_base_offset),
            durability: Durability::new(loaded.recovery_point.max(loaded.first_base_offset), generation, now),
            end_at_last_retention: -1,
            epochs: Arc::new(loaded.epochs),
            integrity: Integrity::default(),
            producers: loaded.producers,
            tail: Arc::default(),
            unread: Arc::default(),
            cache: params.cache.clone(),
            snapshot: None,
            effects: Vec::new(),
            generation,
            rng: params.rng.clone(),
            health: Health::default(),
            compaction: Compaction::new(),
            is_replica: false,
            label: label.clone(),
            config: config.clone(),
        };
        log.start_active(now);
        log.delete_removed(&removed, now)?;
        if loaded.dir_changed {
            log.note_change(None);
        }
        unsynced.into_iter().for_each(|name| log.note_change(Some(name)));
        log.load_topic_id(params.topic_id, loaded.has_partition_metadata)?;
        // The epoch checkpoint shows that the log is inherited, so it must stay until the manifest has the gaps.
        let has_inherited_gaps = loader.suspicion.is_inherited && !loader.suspicion.absent.is_empty();
        if loaded.epochs_changed && !has_inherited_gaps {
            log.write_epochs_unless_disk_full()?;
        }
        // Recovery may have truncated a segment.
        log.segments.iter().for_each(|segment| segment.checked().limit_old_end(segment.size()));
        log.load_history(&loader.suspicion.history, params.cleaned_offset);
        if context.tracks_losses() {
            log.confirm_losses(loader.suspicion)?;
            log.confirm_unlisted_maximum()?;
        } else {
            log.segments.iter().for_each(|segment| *segment.checked() = Checked::new(0));
        }
        if loaded.epochs_changed && has_inherited_gaps {
            log.write_epochs_unless_disk_full()?;
        }
        log.restore_deleted_prefix()?;
        log.end_deleted_transactions(is_batch_missing)?;
        if params.clean_shutdown {
            check_newest_aborts(&log.new_snapshot(), &log.producers, &mut log.durability.unsynced)?;
        }
        log.note_findings()?;
        // Most logs of a node are idle, so close the files until they are needed.
        log.release_idle();
        log.check_after_change();
        log.check_online()?;
        Ok(log)
    }

    fn delete_removed(&mut self, removed: &[PathBuf], now: Now) -> Result<(), LogError> {
        if !removed.is_empty() {
            let due_mono_ms = now.mono_ms.saturating_add(self.config.file_delete_delay_ms);
            self.effects.push(crate::log::LogEffect::DeleteFiles { paths: removed.to_vec(), due_mono_ms });
        }
        Ok(())
    }
}

struct Loaded {
    segments: Vec<Arc<Segment>>,
    first_base_offset: i64,
    log_start_offset: i64,
    log_end_offset: i64,
    recovery_point: i64,
    epochs: EpochCache,
    epochs_changed: bool,
    producers: ProducerStateManager,
    has_partition_metadata: bool,
    dir_changed: bool,
}

struct Loader<'a> {
    context: &'a LoadContext<'a>,
    recovery: Recovery<'a>,
    suspicion: Suspicion<'a>,
}

impl Loader<'_> {
    fn list(&self) -> Result<Vec<DirEntry>, LogError> {
        let dir = self.context.files.dir();
        match self.context.files.storage.read_dir(&dir) {
            Ok(entries) => match entries.iter().find(|e| e.link == Some(Link::Broken) && e.name.ends_with(".log")) {
                // Without that segment, recovery would truncate the later ones, or its offsets would be assigned again.
                Some(segment) => Err(self.context.io(
                    &segment.name,
                    io::Error::new(io::ErrorKind::NotFound, "the target of the symbolic link does not exist"),
                )),
                None => Ok(entries.into_iter().filter(|e| !e.is_dir).collect()),
            },
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                self.context.files.storage.create_dir_all(&dir).map_err(|e| self.context.io("", e))?;
                Ok(Vec::new())
            }
            Err(e) => Err(self.context.io("", e)),
        }
    }

    fn load(&mut self) -> Result<Loaded, LogError> {
        let mut entries = self.list()?;
        // The directory needs a sync if it is new, or if loading creates or removes files.
        let mut dir_changed = entries.is_empty() || !self.context.params.clean_shutdown;
        self.suspicion.read_manifest(&mut entries)?;
        self.suspicion.finish_deletions(&mut entries)?;
        if self.clear_leftovers(&entries)? {
            entries = self.list()?;
            dir_changed = true;
        }
        let mut segments = self.find_segments(&entries)?;
        let names = || entries.iter().map(|e| e.name.as_str());
        if segments.is_empty()
            && let Some(segment) = self.replace_missing_tiered_segments(&entries)?
        {
            segments.push(segment);
            dir_changed = true;
        }
        let has = |name: &str| names().any(|n| n == name);
        if has(PARTITION_METADATA) && !self.context.params.clean_shutdown {
            // The previous process may not have synced the file.
            self.recovery.unsynced.push(PARTITION_METADATA.to_owned());
        }
        let (mut epochs, mut epochs_changed) = self.load_epochs(has(LEADER_EPOCH_CHECKPOINT), &segments)?;
        let mut producers =
            ProducerStateManager::new(snapshot_offsets(names()), self.context.params.producer_id_expiration_ms);

        self.suspicion.suspect_by_epochs(&segments, &epochs);
        let before = epochs.clone();
        self.recovery.recover(&mut segments, &mut epochs, &mut producers, &mut self.suspicion)?;
        let known = segments.len();
        let log_end = match segments.last().cloned() {
            Some(last) => Some(self.recovery.end_of(&last, &mut segments, &mut self.suspicion)?),
            None => None,
        };
        self.suspicion.suspect_flushed_gaps(&segments)?;
        self.suspicion.keep_epochs_of_lost_batches(&before, &mut epochs);
        let start = self.context.params.log_start_offset;
        let log_end = log_end.filter(|end| self.reaches_start_offset(*end, &segments));
        let had_log = log_end.is_some();
        dir_changed |= !had_log || segments.len() > known;
        if !had_log {
            self.restart_empty(&mut segments, &mut epochs, &mut producers)?;
        }
        let log_end_offset = log_end.unwrap_or(start);
        check_offset(self.context.label, log_end_offset)?;
        let recovery_point = if self.context.params.clean_shutdown && had_log {
            log_end_offset
        } else {
            self.context.params.recovery_point.min(log_end_offset)
        };
        let first = segments.first().map_or(start, |s| s.base_offset);
        // A tiered log may start below its first segment, because those records are in remote storage (KAFKA-15351).
        let log_start_offset = if self.context.config.tiering.is_some() { start } else { start.max(first) };
        epochs.truncate_from_end(log_end_offset);
        epochs.truncate_from_start(start);
        epochs_changed |= epochs != before;

        if had_log {
            self.restore_producers(&mut producers, &segments, log_start_offset..log_end_offset)?;
        }
        // The last process may have been killed before it synced the deletion of uploaded but unflushed segments.
        let skips_unflushed = self.context.config.tiering.is_some() && self.context.params.recovery_point < first;
        if self.recovery.has_removed_segments || skips_unflushed {
            // Otherwise a power cut could bring the removed segments back, where no recovery expects them.
            self.context.files.sync_dir().map_err(|e| self.context.io("", e))?;
        }
        Ok(Loaded {
            segments,
            first_base_offset: first,
            log_start_offset,
            log_end_offset,
            recovery_point,
            epochs,
            epochs_changed,
            producers,
            has_partition_metadata: has(PARTITION_METADATA),
            dir_changed,
        })
    }

    /// Creates a segment at the last known end of a log that has none, if the log is tiered and has no other replica.
    fn replace_missing_tiered_segments(&self, entries: &[DirEntry]) -> Result<Option<Arc<Segment>>, LogError> {
        let params = self.context.params;
        let snapshots = snapshot_offsets(entries.iter().map(|e| e.name.as_str()));
        let known_end = snapshots.last().map_or(0, |last| *last).max(params.recovery_point);
        if self.context.config.tiering.is_none() || params.is_replicated || known_end <= params.log_start_offset {
            return Ok(None);
        }
        // If the log restarted at its start offset, it would assign the offsets of its remote records again.
        tracing::error!(
            "[LogLoader partition={}] All local segments of this tiered partition are missing. The log continues \
             at offset {known_end}, and records that were not uploaded to remote storage are lost. Check the disk, \
             and whether something else deletes files there.",
            self.context.label
        );
        check_offset(self.context.label, known_end)?;
        Ok(Some(Arc::new(Segment::create(self.context.files.clone(), known_end, self.context.now.wall_ms)?)))
    }

    /// Whether a log that ends at `end` reaches its start offset. Logs a warning if it unexpectedly does not.
    fn reaches_start_offset(&self, end: i64, segments: &[Arc<Segment>]) -> bool {
        let start = self.context.params.log_start_offset;
        // If a leader's log starts inside a batch, its follower has an empty segment below the start offset until it
        // has copied that batch.
        let awaits_first_batch = self.context.params.is_replicated && matches!(segments, [only] if only.size() == 0);
        let reaches = end >= start;
        if !reaches && !awaits_first_batch {
            tracing::warn!(
                "[LogLoader partition={}] Setting all segments aside because logEndOffset ({end}) is smaller than \
                 logStartOffset {start}. This could happen if segment files were deleted from the file system. The \
                 log continues empty at offset {start}. Check the disk, and whether something else deletes files \
                 there.",
                self.context.label
            );
        }
        reaches
    }

    /// Sets all segments aside, and starts an empty log at the log start offset.
    fn restart_empty(
        &mut self,
        segments: &mut Vec<Arc<Segment>>,
        epochs: &mut EpochCache,
        producers: &mut ProducerStateManager,
    ) -> Result<(), LogError> {
        let start = self.context.params.log_start_offset;
        for segment in std::mem::take(segments) {
            self.recovery.set_aside(&segment)?;
        }
        epochs.clear();
        producers
            .truncate_fully_and_start_at(&self.context.files, start)
            .map_err(|e| self.context.io("producer snapshot", e))?;
        segments.push(Arc::new(Segment::create(self.context.files.clone(), start, self.context.now.wall_ms)?));
        Ok(())
    }

    /// Rebuilds the producer state of a log with these `offsets`, and takes a snapshot at its end.
    fn restore_producers(
        &self,
        producers: &mut ProducerStateManager,
        segments: &[Arc<Segment>],
        offsets: Range<i64>,
    ) -> Result<(), LogError> {
        let bases: Vec<i64> = segments.iter().map(|s| s.base_offset).collect();
        producers
            .remove_stray_snapshots(&self.context.files, &bases)
            .map_err(|e| self.context.io("producer snapshot", e))?;
        restore_producer_state(producers, &self.context.files, segments, offsets, self.context.now)?;
        producers.take_snapshot(&self.context.files).map_err(|e| self.context.io("producer snapshot", e))?;
        Ok(())
    }

    /// Removes temporary files and completes interrupted segment swaps (`removeTempFilesAndCollectSwapFiles` and the
    /// passes after it). Returns whether any file has changed.
    fn clear_leftovers(&self, entries: &[DirEntry]) -> Result<bool, LogError> {
        let mut changed = false;
        let mut cleaned = i64::MAX;
        for entry in entries {
            let name = entry.name.as_str();
            if name.ends_with(DELETED_SUFFIX) && !name.ends_with(".checkpoint.deleted") {
                self.context.remove(name)?;
                changed = true;
            } else if name.ends_with(CLEANED_SUFFIX) {
                cleaned = cleaned.min(offset_of_name(name).unwrap_or(i64::MAX));
                changed = true;
            }
        }
        // Swap files at or above a .cleaned file belong to an operation that had not finished.
        let mut valid = Vec::new();
        let mut range = (i64::MAX, i64::MIN);
        let sync = || self.context.files.sync_dir().map_err(|e| self.context.io("", e));
        let mut has_dropped_swap = false;
        for entry in entries.iter().filter(|e| e.name.ends_with(SWAP_SUFFIX)) {
            changed = true;
            let name = entry.name.as_str();
            match offset_of_name(name) {
                Some(offset) if offset < cleaned => valid.push((name, offset)),
                _ => {
                    self.context.remove(name)?;
                    has_dropped_swap = true;
                }
            }
        }
        if has_dropped_swap {
            // Without the .cleaned file, a .swap file that a power cut brings back would count as finished.
            sync()?;
        }
        entries.iter().filter(|e| e.name.ends_with(CLEANED_SUFFIX)).try_for_each(|e| self.context.remove(&e.name))?;
        for (name, offset) in valid.iter().filter(|(name, _)| name.ends_with(".log.swap")) {
            let path = self.context.files.path(name);
            let file = self.context.files.storage.open(&path, OpenMode::Read).map_err(|e| self.context.io(name, e))?;
            range = (
                range.0.min(*offset),
                range.1.max(next_offset_of(file.as_ref(), *offset).map_err(|e| self.context.io(name, e))?),
            );
        }
        for entry in entries {
            let name = entry.name.as_str();
            let Some(offset) = offset_of_name(name) else { continue };
            // Keep the producer snapshot at the first offset. It is still valid, and may hold producers that no local
            // batch shows.
            let stays = name.ends_with(SWAP_SUFFIX) || offset == range.0 && name.ends_with(SNAPSHOT_SUFFIX);
            if !stays && offset >= range.0 && offset < range.1 {
                tracing::info!("Deleting segment files {name} that is compacted but has not been deleted yet.");
                self.context.remove(name)?;
            }
        }
        // Rename the lowest file first, because the startup after a power cut removes all segments between the
        // remaining swap files.
        valid.sort_unstable();
        for (name, _) in valid {
            if name.ends_with(".log.swap") {
                sync()?;
            }
            let to = name.strip_suffix(SWAP_SUFFIX).unwrap_or(name);
            rename_if_exists(
                self.context.files.storage.as_ref(),
                &self.context.files.path(name),
                &self.context.files.path(to),
            )
            .map_err(|e| self.context.io(name, e))?;
        }
        Ok(changed)
    }

    fn find_segments(&mut self, entries: &[DirEntry]) -> Result<Vec<Arc<Segment>>, LogError> {
        let mut found: BTreeMap<i64, (Option<(u64, i64)>, SegmentFiles)> = BTreeMap::new();
        for entry in entries {
            let Some(offset) = offset_of_name(&entry.name) else { continue };
            let slot = || -> (Option<(u64, i64)>, SegmentFiles) { (None, SegmentFiles::default()) };
            if entry.name.ends_with(LOG_SUFFIX) {
                found.entry(offset).or_insert_with(slot).0 = Some((entry.len, entry.modified_ms));
            } else if entry.name.ends_with(TXN_INDEX_SUFFIX) {
                found.entry(offset).or_insert_with(slot).1.has_txn_index = true;
            } else if entry.name.ends_with(TIME_INDEX_SUFFIX) {
                found.entry(offset).or_insert_with(slot).1.time_index_len = Some(entry.len);
            } else if entry.name.ends_with(INDEX_SUFFIX) {
                found.entry(offset).or_insert_with(slot).1.index_len = Some(entry.len);
            }
        }
        let mut segments = Vec::new();
        let mut orphans = Vec::new();
        for (offset, (log, mut files)) in found {
            match log {
                Some((len, modified_ms)) => {
                    check_offset(self.context.label, offset)?;
                    files.log_len = len;
                    files.modified_ms = modified_ms;
                    segments.push(Arc::new(Segment::new(self.context.files.clone(), offset, files)));
                }
                None => orphans.push((offset, files.index_len.max(files.time_index_len) > Some(0))),
            }
        }
        self.suspicion.suspect(&segments, &orphans)?;
        Ok(segments)
    }

    fn load_epochs(&mut self, exists: bool, segments: &[Arc<Segment>]) -> Result<(EpochCache, bool), LogError> {
        // Unflushed segments may have torn headers, so their epochs are left to recovery, which verifies each batch.
        let flushed_end =
            segments.get(self.context.first_unflushed(segments)).map_or(i64::MAX, |first| first.base_offset);
        if exists {
            let path = self.context.files.path(LEADER_EPOCH_CHECKPOINT);
            let bytes = self.context.files.storage.read(&path).map_err(|e| StorageError::new(&path, e))?;
            let text = String::from_utf8_lossy(&bytes);
            let checksum = Checksum::of(&text);
            // Kafka removes the manifest and writes no checksum. A checkpoint without entries never has one.
            self.suspicion.is_inherited = checksum == Checksum::Absent
                && self.suspicion.gaps.listed.is_empty()
                && self.context.tracks_losses()
                && EpochCache::parse(&text).is_some_and(|cache| !cache.entries().is_empty());
            let parsed = EpochCache::parse(&text).filter(|cache| match checksum {
                Checksum::Matches => true,
                Checksum::Absent => batches_confirm(cache, &segments[..self.context.first_unflushed(segments)]),
                Checksum::Differs => false,
            });
            if parsed.is_none() {
                tracing::warn!(
                    "The leader epoch checkpoint {} is corrupt. It is rebuilt from the log, so no action is needed. If \
                     this recurs, check the disk.",
                    path.display()
                );
            }
            if let Some(cache) = parsed.filter(|cache| !cache.entries().is_empty()) {
                // The checkpoint of the log start offset may be older than that of the epochs. The epochs at the start
                // of the log are then missing, and are read from the batches.
                let first = cache.earliest().map_or(i64::MAX, |e| e.start_offset);
                let start =
                    segments.first().map_or(i64::MAX, |s| s.base_offset).max(self.context.params.log_start_offset);
                if first <= start {
                    // Have a file without a checksum rewritten, so that the next startup need not read the batches.
                    return Ok((cache, checksum == Checksum::Absent));
                }
                let mut complete = epochs_of_batches(segments, first.min(flushed_end));
                for entry in cache.entries() {
                    complete.assign(entry.epoch, entry.start_offset);
                }
                let changed = complete != cache || checksum == Checksum::Absent;
                return Ok((complete, changed));
            }
        }
        // The checkpoint is missing, empty or corrupt: rebuild it from the batches.
        let cache = epochs_of_batches(segments, flushed_end);
        let changed = !cache.entries().is_empty();
        Ok((cache, changed))
    }
}

/// Returns the offset after the last complete batch of a file.
fn next_offset_of(file: &dyn File, base_offset: i64) -> io::Result<i64> {
    let size = file.len()?;
    let mut position = 0;
    let mut next = base_offset;
    let mut head = [0; RECORD_BATCH_OVERHEAD];
    while position < size {
        let there = RECORD_BATCH_OVERHEAD.min(usize::try_from(size - position).unwrap_or(usize::MAX));
        let head = head.get_mut(..there).unwrap_or(&mut []);
        file.read_exact_at(head, position)?;
        let Ok(header) = BatchHeader::parse_stored(head) else { break };
        position += header.size_in_bytes() as u64;
        if position > size {
            break;
        }
        next = header.next_offset();
    }
    Ok(next)
}
