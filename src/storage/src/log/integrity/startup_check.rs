//! Finds lost offsets at startup without reading old segments, unless the manifest is corrupt.
//!
//! The directory listing is compared with the [manifest](super::manifest). If there is none, because Kafka or an
//! earlier release last had the directory, indexes that outlived their records are the evidence. Both only make offsets
//! suspect, as does a remembered loss. The files decide: a suspect offset is lost if it lies in corrupt bytes, or in a
//! gap between two segments.
//!
//! Invariants
//! - A gap alone is not a loss, because compaction leaves gaps.
//! - In a compacted log, only a segment of the former size ends a remembered loss, and a larger one than the manifest
//!   lists begins one. It is from before a compaction, or from another replica, and may hold deleted keys and aborted
//!   records.

use super::gaps::{GapAfter, StoredGaps};
use super::lost_offsets::LostOffsets;
use super::manifest::{ListedSegment, Listing, MANIFEST, Manifest};
use super::segment_check::indexed_beyond;
use crate::log::compaction_history::StoredHistory;
use crate::log::epochs::EpochEntry;
use crate::log::error::{LogError, ReadError, log_error_of_read};
use crate::log::files::{
    DELETED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, SWAP_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, file_name,
    offset_of_name,
};
use crate::log::recovery::load_context::LoadContext;
use crate::log::segment::Segment;
use crate::log::{EpochCache, LogSnapshot};
use ottla_disk::{DirEntry, Failure};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

const INDEX_SUFFIXES: [&str; 3] = [INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX];

/// The evidence of loss that is gathered while a log is opened.
pub(in crate::log) struct Suspicion<'a> {
    context: &'a LoadContext<'a>,
    manifest: Manifest,
    listing: Listing,
    pub history: StoredHistory,
    pub gaps: StoredGaps,
    /// Whether Kafka or an early release wrote the log last, so that its cleaner may have passed the checkpoints.
    pub is_inherited: bool,
    /// The offsets of segments in [`Listing::wanted`] that exist again. They are checked, but a gap within them is not
    /// a loss.
    returned: Vec<Range<i64>>,
    /// The remembered losses that no other segment may fill.
    unfilled: LostOffsets,
    /// Whether this opening completes a compaction or a repair, whose segments the manifest does not list yet.
    is_swapping: bool,
    pub offsets: LostOffsets,
    /// The losses that the manifest lists, and the gaps between segments that recovery has kept.
    pub absent: LostOffsets,
    /// The base offsets of indexes whose segment is missing. They are kept until the manifest records the loss.
    orphans: Vec<i64>,
}

impl<'a> Suspicion<'a> {
    pub(crate) fn new(context: &'a LoadContext<'a>) -> Suspicion<'a> {
        Suspicion {
            context,
            manifest: Manifest::default(),
            listing: Listing::default(),
            history: StoredHistory::default(),
            gaps: StoredGaps::default(),
            is_inherited: false,
            returned: Vec::new(),
            unfilled: LostOffsets::default(),
            is_swapping: false,
            offsets: LostOffsets::default(),
            absent: LostOffsets::default(),
            orphans: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, offsets: Range<i64>) {
        self.offsets.add(offsets);
    }

    /// Reads the manifest and takes it out of `entries`, so that it is not removed as a leftover.
    pub(crate) fn read_manifest(&mut self, entries: &mut Vec<DirEntry>) -> Result<(), LogError> {
        self.is_swapping = entries.iter().any(|entry| entry.name.ends_with(SWAP_SUFFIX));
        if entries.extract_if(.., |entry| entry.name == MANIFEST).count() > 0 {
            let bytes = match self.context.files.storage.read(&self.context.files.path(MANIFEST)) {
                Err(error) if Failure::of(&error) == Failure::File => b"unreadable\n".to_vec(),
                read => read.map_err(|e| self.context.io(MANIFEST, e))?,
            };
            // Distinguish an empty file from a missing one.
            self.manifest.written = crc32c::crc32c(&bytes) | u32::from(bytes.is_empty());
            self.listing = Listing::parse(&bytes);
            self.history = StoredHistory::new(&self.listing, Listing::is_corrupt(&bytes));
            let Listing { segments, wanted, deleting, gap, .. } = &self.listing;
            let listed = segments.iter().chain(wanted).chain(deleting);
            self.gaps = StoredGaps {
                newest: gap.clone(),
                listed: listed.map(|it| (it.base_offset, it.size, it.offsets.end)).collect(),
                is_reliable: Listing::is_at_worst_torn(&bytes),
                may_hide_loss: Listing::may_hide_loss(&bytes),
            };
        }
        Ok(())
    }

    /// Removes the indexes of segments whose deletion was interrupted. Otherwise they would be taken for the indexes of
    /// a lost segment.
    pub(crate) fn finish_deletions(&self, entries: &mut Vec<DirEntry>) -> Result<(), LogError> {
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
        left.iter().try_for_each(|name| self.context.remove(name))
    }

    /// Compares the segments with the manifest and with their indexes, before a recovery rebuilds those. `orphans` are
    /// the base offsets of indexes without a segment, each with whether it has entries.
    pub(crate) fn suspect(&mut self, segments: &[Arc<Segment>], orphans: &[(i64, bool)]) -> Result<(), LogError> {
        let segment_at =
            |base: i64| segments.binary_search_by_key(&base, |s| s.base_offset).ok().map(|at| &segments[at]);
        let size_at = |base: i64| segment_at(base).map(|segment| segment.size());
        let Listing { segments: listed, maxima, mut wanted, lost, deleted, isr_membership, .. } =
            std::mem::take(&mut self.listing);
        self.manifest.isr_membership = isr_membership;
        self.manifest.deleted = deleted;
        for maximum in &maxima {
            if let Some(segment) = segment_at(maximum.base_offset).filter(|segment| segment.size() == maximum.size) {
                segment.set_listed_max_timestamp(maximum.max);
            }
        }
        // The manifest's writer drops this unless it belongs to the active segment.
        self.manifest.active_maximum = maxima.last().copied();
        let checks_versions = self.context.config.compact && !self.is_swapping;
        if checks_versions {
            let is_back = |base: i64| wanted.iter().any(|it| it.base_offset == base && size_at(base) == Some(it.size));
            for segment in wanted.iter().filter(|it| !is_back(it.base_offset)) {
                for lost in &lost {
                    self.unfilled.add(lost.start.max(segment.offsets.start)..lost.end.min(segment.offsets.end));
                }
                if let Some(size) = size_at(segment.base_offset).filter(|size| *size > segment.size) {
                    self.log_outdated(segment, size);
                }
            }
        }
        for lost in lost {
            self.absent.add(lost.clone());
            self.add(lost);
        }
        let returned = wanted.iter().filter(|it| size_at(it.base_offset) == Some(it.size));
        self.returned = returned.map(|it| it.offsets.clone()).collect();
        for segment in listed {
            let is_short = |size: u64| size < segment.size && self.is_short_segment_a_loss(segment.offsets.end);
            if size_at(segment.base_offset).is_none_or(is_short) {
                self.add(segment.offsets.clone());
                wanted.push(segment);
            } else if let Some(size) = size_at(segment.base_offset).filter(|size| *size > segment.size)
                // After a crash, the manifest may be older than the segment.
                && checks_versions
                && self.context.params.clean_shutdown
            {
                self.log_outdated(&segment, size);
                self.unfilled.add(segment.offsets.clone());
                wanted.push(segment);
            }
        }
        self.manifest.wanted = wanted;
        for pair in segments.windows(2).filter(|pair| pair[0].size() == 0) {
            // An empty segment with time index entries has lost its records. Compaction would have emptied the index
            // too.
            if self.is_short_segment_a_loss(pair[1].base_offset) && pair[0].max_timestamp()?.timestamp > 0 {
                self.add(pair[0].base_offset..pair[1].base_offset);
            }
        }
        for &(base, has_entries) in orphans {
            match segments.iter().find(|segment| segment.base_offset > base) {
                Some(next) if has_entries && self.context.tracks_losses() => {
                    self.add(base..next.base_offset);
                    self.orphans.push(base);
                }
                _ => INDEX_SUFFIXES.iter().try_for_each(|suffix| self.context.remove(&file_name(base, suffix)))?,
            }
        }
        Ok(())
    }

    fn log_outdated(&self, listed: &ListedSegment, size: u64) {
        tracing::warn!(
            "[LogLoader partition={}] {} has {size} bytes instead of {}, so it is a copy from before a compaction, and may \
             hold deleted keys and aborted records. Its offsets count as lost until another replica repairs them, or you \
             put back the right file. If there is neither, and you want this copy served anyway, stop the node and delete {}.",
            self.context.label,
            file_name(listed.base_offset, LOG_SUFFIX),
            listed.size,
            self.context.files.path(MANIFEST).display()
        );
    }

    /// Checks a segment against its offset index before the index is rebuilt. The old index may be the only sign that
    /// the segment has lost its end.
    pub(crate) fn suspect_by_index(&mut self, segment: &Segment, next_base: Option<i64>) -> Result<(), LogError> {
        if let Some(next_base) = next_base.filter(|base| self.is_short_segment_a_loss(*base))
            && let Some(indexed) = indexed_beyond(segment, segment.size())
        {
            let rest = segment.read_next_offset().map_err(log_error_of_read)?..next_base;
            if rest.contains(&indexed) {
                self.add(rest);
            }
        }
        Ok(())
    }

    /// Judges a gap between `segment` and the next one.
    pub(crate) fn gap_after(&self, segment: &Segment, next_base: i64) -> GapAfter {
        match self.gaps.after(segment, next_base) {
            // Kafka may have been killed after a compaction, and before it wrote its checkpoints.
            _ if self.is_inherited => GapAfter::Unknown,
            // A recovery point shows which segments were unsynced. The metadata log has no manifest and no gaps.
            GapAfter::Unknown if self.context.knows_recovery_point() || !self.context.tracks_losses() => {
                GapAfter::Unsynced
            }
            judged => judged,
        }
    }

    /// Suspects the gaps after flushed segments, which recovery does not judge, if the manifest may have lost the
    /// record of a loss. The leader either has these records, or confirms the gaps.
    pub(crate) fn suspect_flushed_gaps(&mut self, segments: &[Arc<Segment>]) -> Result<(), LogError> {
        if !self.gaps.may_hide_loss || !self.context.has_no_gaps() {
            return Ok(());
        }
        for pair in segments.windows(2).take(self.context.first_unflushed(segments)) {
            let next_offset = pair[0].read_next_offset().map_err(log_error_of_read)?;
            if next_offset >= self.context.params.cleaned_offset {
                self.add(next_offset..pair[1].base_offset);
            }
        }
        Ok(())
    }

    /// Suspects a loss if, after a clean shutdown, the leader epochs start before the first segment. That also happens
    /// just after tiered storage was disabled, so it counts only in a replicated log, whose leader knows the true
    /// start.
    pub(crate) fn suspect_by_epochs(&mut self, segments: &[Arc<Segment>], epochs: &EpochCache) {
        let is_evidence = self.context.params.clean_shutdown
            && self.context.params.is_replicated
            && self.context.config.tiering.is_none();
        if let (true, Some(first), Some(earliest)) = (is_evidence, segments.first(), epochs.earliest()) {
            self.add(earliest.start_offset..first.base_offset);
        }
    }

    /// Keeps checkpointed epochs that start in corrupt batches or in gaps. Recovery takes epochs from intact batches
    /// only, and a leader without such an epoch would make intact replicas truncate its records.
    pub(crate) fn keep_epochs_of_lost_batches(&self, checkpointed: &EpochCache, epochs: &mut EpochCache) {
        let is_hidden = |entry: &&EpochEntry| {
            let next = epochs.entries().iter().find(|it| it.start_offset > entry.start_offset);
            let first = entry.start_offset..entry.start_offset.saturating_add(1);
            let is_confirmed = self.context.was_flushed(first.start) || self.context.was_committed(first.start);
            (self.absent.overlaps(first.clone()) || (is_confirmed && self.offsets.overlaps(first)))
                && epochs.epoch_for_offset(entry.start_offset) < Some(entry.epoch)
                && next.is_none_or(|next| next.epoch >= entry.epoch)
        };
        let hidden: Vec<EpochEntry> = checkpointed.entries().iter().filter(is_hidden).copied().collect();
        epochs.merge(&hidden);
    }

    /// Checks the suspect offsets, and returns those that are missing between segments. Corruption within a segment is
    /// recorded in that segment.
    pub(crate) fn find_gaps(&mut self, log: &LogSnapshot) -> Result<LostOffsets, LogError> {
        let mut gaps = std::mem::take(&mut self.unfilled);
        for offsets in [&mut self.offsets, &mut gaps] {
            offsets.remove(i64::MIN..self.context.params.log_start_offset);
            offsets.remove(log.log_end_offset..i64::MAX);
        }
        for suspect in self.offsets.ranges() {
            check_suspect(log, suspect, &mut gaps).map_err(log_error_of_read)?;
        }
        self.returned.iter().for_each(|offsets| gaps.remove(offsets.clone()));
        Ok(gaps)
    }

    /// Returns the manifest for the opened log. `wanted` lists the segments in which corruption was just found.
    pub(crate) fn take_manifest(&mut self, mut wanted: Vec<ListedSegment>, log_end_offset: i64) -> Manifest {
        let manifest = std::mem::take(&mut self.manifest);
        wanted.retain(|segment| !manifest.wanted.contains(segment));
        wanted.extend(manifest.wanted);
        let isr_membership =
            manifest.isr_membership.filter(|isr_membership| isr_membership.end_offset <= log_end_offset);
        let mut gap = std::mem::take(&mut self.gaps.newest);
        gap.truncate(log_end_offset);
        Manifest { wanted, isr_membership, gap, ..manifest }
    }

    /// Removes the indexes of missing segments. The manifest must have recorded the loss.
    pub(crate) fn remove_orphans(self) -> Result<(), LogError> {
        let mut names = self.orphans.into_iter().flat_map(|base| INDEX_SUFFIXES.map(|suffix| file_name(base, suffix)));
        names.try_for_each(|name| self.context.remove(&name))
    }

    /// Whether a short segment counts as a loss. A power cut may shorten unflushed data, which a sole replica never
    /// promised to keep.
    fn is_short_segment_a_loss(&self, end_offset: i64) -> bool {
        self.context.params.is_replicated || self.context.was_flushed(end_offset - 1)
    }
}

/// Checks the batches within `suspect`, and adds the parts of it that lie between segments to `gaps`.
fn check_suspect(log: &LogSnapshot, suspect: &Range<i64>, gaps: &mut LostOffsets) -> Result<(), ReadError> {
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
