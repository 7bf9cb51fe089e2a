//! How a start finds lost offsets without reading old segments.
//!
//! The directory listing is compared with the [manifest](super::manifest). If there is none, because Kafka or an
//! earlier release last had the directory, indexes that outlived their records are the evidence. Both only make offsets
//! suspect, as does a remembered loss. The files decide: a suspect offset is lost if it lies in damage, or in a gap
//! between two segments.
//!
//! Invariant: a gap alone is no loss, for compaction leaves gaps.

use super::check::indexed_behind;
use super::epochs::EpochEntry;
use super::error::{LogError, ReadError, log_error_of_read};
use super::files::{
    CLEANED_SUFFIX, DELETED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, SWAP_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX,
    file_name, offset_of_name, remove_if_exists,
};
use super::load::Loader;
use super::lost::LostOffsets;
use super::manifest::{Listing, MANIFEST, Manifest};
use super::segment::Segment;
use super::{EpochCache, Log};
use ottla_base::storage::{DirEntry, Failure};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

const INDEX_SUFFIXES: [&str; 3] = [INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX];

/// The evidence of loss that is gathered while a log is opened.
#[derive(Debug, Default)]
pub(super) struct Suspicion {
    manifest: Manifest,
    listing: Listing,
    /// The offsets of wanted segments that exist again. They are checked, but a gap within them is no loss.
    returned: Vec<Range<i64>>,
    offsets: LostOffsets,
    /// The base offsets of indexes whose segment is missing. They are kept until the manifest records the loss.
    orphans: Vec<i64>,
}

impl Suspicion {
    pub fn add(&mut self, offsets: Range<i64>) {
        self.offsets.add(offsets);
    }
}

impl Loader<'_> {
    /// Reads the manifest and takes it out of `entries`, so that it is not removed as a leftover.
    pub(super) fn read_manifest(&mut self, entries: &mut Vec<DirEntry>) -> Result<(), LogError> {
        if entries.extract_if(.., |entry| entry.name == MANIFEST).count() > 0 {
            let bytes = match self.files.storage.read(&self.files.path(MANIFEST)) {
                Err(error) if Failure::of(&error) == Failure::File => b"unreadable".to_vec(),
                read => read.map_err(|e| self.io(MANIFEST, e))?,
            };
            // Tell an empty file from a missing one.
            self.suspicion.manifest.written = crc32c::crc32c(&bytes) | u32::from(bytes.is_empty());
            self.suspicion.listing = Listing::parse(&bytes);
        }
        Ok(())
    }

    /// Removes the indexes of segments whose deletion was interrupted. Later they would look like those of a lost one.
    pub(super) fn finish_deletions(&self, entries: &mut Vec<DirEntry>) -> Result<(), LogError> {
        let suffix = format!("{LOG_SUFFIX}{DELETED_SUFFIX}");
        let deleted = entries.iter().filter(|e| e.name.ends_with(&suffix)).filter_map(|e| offset_of_name(&e.name));
        let has = |name: &str| entries.binary_search_by(|entry| entry.name.as_str().cmp(name)).is_ok();
        let is_replaced =
            |base: i64| ["", SWAP_SUFFIX].iter().any(|suffix| has(&format!("{}{suffix}", file_name(base, LOG_SUFFIX))));
        let left: BTreeSet<String> = deleted
            .filter(|base| !is_replaced(*base))
            .flat_map(|base| INDEX_SUFFIXES.map(|suffix| file_name(base, suffix)))
            .filter(|name| has(name))
            .collect();
        entries.retain(|entry| !left.contains(&entry.name));
        left.iter().try_for_each(|name| self.remove(name))
    }

    /// Compares the segments with the manifest and with their indexes, before a recovery rebuilds those. `orphans` are
    /// the base offsets of indexes without a segment, each with whether it has entries.
    pub(super) fn suspect(&mut self, segments: &[Arc<Segment>], orphans: &[(i64, bool)]) -> Result<(), LogError> {
        let size_at =
            |base: i64| segments.binary_search_by_key(&base, |s| s.base_offset).ok().map(|at| segments[at].size());
        let Listing { segments: listed, mut wanted, lost, in_sync } = std::mem::take(&mut self.suspicion.listing);
        self.suspicion.manifest.in_sync = in_sync;
        lost.into_iter().for_each(|lost| self.suspicion.add(lost));
        let returned = wanted.iter().filter(|it| size_at(it.base_offset) == Some(it.size));
        self.suspicion.returned = returned.map(|it| it.offsets.clone()).collect();
        for segment in listed {
            let is_short = |size: u64| size < segment.size && self.is_shortness_a_loss(segment.offsets.end);
            if size_at(segment.base_offset).is_none_or(is_short) {
                self.suspicion.add(segment.offsets.clone());
                wanted.push(segment);
            }
        }
        self.suspicion.manifest.wanted = wanted;
        for pair in segments.windows(2).filter(|pair| pair[0].size() == 0) {
            // The time index of a segment that compaction has emptied has no entry.
            if self.is_shortness_a_loss(pair[1].base_offset) && pair[0].max_timestamp()?.timestamp > 0 {
                self.suspicion.add(pair[0].base_offset..pair[1].base_offset);
            }
        }
        for &(base, has_entries) in orphans {
            match segments.iter().find(|segment| segment.base_offset > base) {
                Some(next) if has_entries && self.is_watched() => {
                    self.suspicion.add(base..next.base_offset);
                    self.suspicion.orphans.push(base);
                }
                _ => INDEX_SUFFIXES.iter().try_for_each(|suffix| self.remove(&file_name(base, suffix)))?,
            }
        }
        Ok(())
    }

    /// Checks a segment against its offset index before that is rebuilt: it may be the only sign that the segment is
    /// short.
    pub(super) fn suspect_by_index(&mut self, segment: &Segment, next_base: Option<i64>) -> Result<(), LogError> {
        if let Some(next_base) = next_base.filter(|base| self.is_shortness_a_loss(*base))
            && let Some(indexed) = indexed_behind(segment, segment.size())
        {
            let rest = segment.read_next_offset().map_err(log_error_of_read)?..next_base;
            if rest.contains(&indexed) {
                self.suspicion.add(rest);
            }
        }
        Ok(())
    }

    /// Suspects a loss if the leader epochs start before the log after a clean shutdown. They also do in a log that was
    /// tiered until just now, so this counts only where a leader can supply the true start.
    pub(super) fn suspect_by_epochs(&mut self, segments: &[Arc<Segment>], epochs: &EpochCache) {
        let is_witness = self.params.clean_shutdown && self.params.is_replicated && self.config.tiering.is_none();
        if let (true, Some(first), Some(earliest)) = (is_witness, segments.first(), epochs.earliest()) {
            self.suspicion.add(earliest.start_offset..first.base_offset);
        }
    }

    /// Keeps checkpointed epochs that start in damage. Recovery takes epochs from intact batches only, and a leader
    /// without such an epoch would make intact replicas truncate its records.
    pub(super) fn keep_epochs_of_damage(&self, checkpointed: &EpochCache, epochs: &mut EpochCache) {
        let is_hidden = |entry: &&EpochEntry| {
            let next = epochs.entries().iter().find(|it| it.start_offset > entry.start_offset);
            self.suspicion.offsets.overlaps(entry.start_offset..entry.start_offset.saturating_add(1))
                && (self.was_flushed(entry.start_offset) || self.was_committed(entry.start_offset))
                && epochs.epoch_for_offset(entry.start_offset) < Some(entry.epoch)
                && next.is_none_or(|next| next.epoch >= entry.epoch)
        };
        let hidden: Vec<EpochEntry> = checkpointed.entries().iter().filter(is_hidden).copied().collect();
        epochs.merge(&hidden);
    }

    /// Whether a short segment counts as a loss. A power cut may shorten unflushed data, which a sole replica never
    /// promised to keep.
    fn is_shortness_a_loss(&self, end_offset: i64) -> bool {
        self.params.is_replicated || self.was_flushed(end_offset - 1)
    }
}

impl Log {
    /// Finds out which of the suspect offsets are lost. `checkpointed_start` is the log start offset of the checkpoint.
    pub(super) fn judge(&mut self, suspicion: Suspicion, checkpointed_start: i64) -> Result<(), LogError> {
        let Suspicion { manifest, returned, mut offsets, orphans, .. } = suspicion;
        offsets.remove(i64::MIN..checkpointed_start);
        offsets.remove(self.log_end_offset..i64::MAX);
        let mut gaps = LostOffsets::default();
        for suspect in offsets.ranges() {
            self.check_suspect(suspect, &mut gaps).map_err(log_error_of_read)?;
        }
        returned.into_iter().for_each(|offsets| gaps.remove(offsets));
        if let Some(first) = gaps.ranges().first() {
            // A loss never advances the log start offset.
            self.log_start_offset = self.log_start_offset.min(first.start);
            self.snapshot = None;
        }
        for gap in gaps.ranges() {
            self.note_lost_because(gap.clone(), "a segment is missing or truncated");
        }
        let mut wanted = self.note_damage();
        wanted.retain(|segment| !manifest.wanted.contains(segment));
        wanted.extend(manifest.wanted);
        // Attach the manifest only now, so that it is never written with a part of the losses.
        let in_sync = manifest.in_sync.filter(|in_sync| in_sync.end_offset <= self.log_end_offset);
        self.manifest = Some(Manifest { wanted, in_sync, ..manifest });
        self.update_manifest();
        if self.manifest.as_ref().is_some_and(|manifest| !manifest.is_behind) {
            for name in orphans.into_iter().flat_map(|base| INDEX_SUFFIXES.map(|suffix| file_name(base, suffix))) {
                let removed = remove_if_exists(&*self.files.storage, &self.files.path(&name));
                removed.map_err(|e| self.files.error(&name, e))?;
            }
        }
        Ok(())
    }

    /// Accepts the loss of segments that an operator has removed from a sole replica, as Kafka does: the oldest ones,
    /// and any that was renamed, e.g. to `….log.bak`. No repair could bring them back.
    pub fn accept_removed_segments(&mut self) -> Result<(), LogError> {
        // Remote storage may have what a tiered log lacks.
        if self.lost().is_empty() || self.config.tiering.is_some() {
            return Ok(());
        }
        let before = self.lost().clone();
        let entries = self.files.storage.read_dir(&self.dir()).map_err(|e| self.files.error("", e))?;
        for (base, name) in entries.iter().filter_map(|entry| Some((offset_of_name(&entry.name)?, &entry.name))) {
            let is_renamed = name
                .strip_prefix(&file_name(base, LOG_SUFFIX))
                .is_some_and(|suffix| !["", CLEANED_SUFFIX, DELETED_SUFFIX, SWAP_SUFFIX].contains(&suffix));
            let next = self.segments.iter().map(|segment| segment.base_offset).find(|next| *next >= base);
            if let Some(next) = next.filter(|_| is_renamed) {
                self.forget_lost(base..next);
            }
        }
        let first_base = self.segments.first().map_or(0, |first| first.base_offset);
        // The oldest segment of a compacted log has live keys, so only renaming gives it up.
        let has_live_keys = self.config.compact && self.lost().overlaps(0..first_base);
        if self.log_start_offset < first_base && !has_live_keys {
            self.set_high_watermark(self.high_watermark.max(first_base));
            self.increment_log_start_offset(first_base)?;
        }
        let mut given_up = before;
        self.lost().ranges().iter().for_each(|lost| given_up.remove(lost.clone()));
        if !given_up.is_empty() {
            tracing::warn!(
                "[UnifiedLog partition={}] Continuing without offsets {given_up}, because their segments were removed \
                 or renamed and there is no other replica. Consumers skip them. If you did not remove the segments, \
                 check the disk.",
                self.label
            );
        }
        Ok(())
    }

    /// Checks the batches within `suspect`, and adds the parts of it that lie between segments to `gaps`.
    fn check_suspect(&mut self, suspect: &Range<i64>, gaps: &mut LostOffsets) -> Result<(), ReadError> {
        let log = self.snapshot();
        let first_base = log.first_base_offset();
        if suspect.start < first_base {
            gaps.add(suspect.start..first_base);
        }
        for check in log.segment_checks(suspect.clone()) {
            let segment = check.segment;
            let last_byte = check.size.saturating_sub(1);
            let position_of = |offset: i64| match offset < check.bound {
                true => segment.position_of(offset.max(segment.base_offset), check.size),
                false => Ok(None),
            };
            let from = position_of(suspect.start)?;
            let to = position_of(suspect.end)?;
            check.check(from.unwrap_or(last_byte)..to.map_or(check.size, |to| to + 1))?;
            if check.is_closed() {
                gaps.add(segment.read_next_offset()?.max(suspect.start)..check.bound.min(suspect.end));
            }
        }
        Ok(())
    }
}
