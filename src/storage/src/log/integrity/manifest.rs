//! The manifest of a log: a file in its directory that lists its closed segments and its lost offsets. With it, startup
//! finds missing and short segments without reading any ([`super::startup_check`]), also in a compacted log. It also
//! holds the [`NewestGap`], the [`IsrMembership`] entry, the [`DeletedPrefix`] and the [`History`] of the log's
//! compaction. Its [`ListedMaximum`] lines confirm the time indexes, which have no checksum.
//!
//! The log's owner writes it. Its name ends with `.deleted`, so Kafka and earlier releases remove it when they open the
//! log. They therefore never leave an outdated manifest behind.
//!
//! Invariants
//! - A segment leaves the list of closed segments before its file is removed or truncated. It stays listed while it is
//!   being replaced, so that a loss during the replacement is detected too.
//! - Each line has a checksum and is valid by itself. A torn or missing file only holds less information.

use super::gaps::NewestGap;
use super::lost_offsets::LostOffsets;
use crate::log::compaction_report::History;
use crate::log::error::StorageError;
use crate::log::files::{LogFiles, remove_if_exists};
use crate::log::segment::{Segment, TimestampOffset};
use crate::log::unsynced::Unsynced;
use ottla_disk::OpenMode;
use std::fmt::Write;
use std::io;
use std::ops::Range;
use std::sync::Arc;

pub(in crate::log) const MANIFEST: &str = ".ottla-manifest.deleted";

/// The number of appended updates after which the file is rewritten.
const UPDATES_MAX: u32 = 1000;

/// A segment file of `size` bytes that holds every record within `offsets`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::log) struct ListedSegment {
    pub base_offset: i64,
    pub size: u64,
    pub offsets: Range<i64>,
}

impl ListedSegment {
    fn new(segment: &Segment, end_offset: i64) -> ListedSegment {
        let base_offset = segment.base_offset;
        ListedSegment { base_offset, size: segment.size(), offsets: base_offset..end_offset }
    }
}

/// The largest timestamp of a segment file of `size` bytes. It counts only if the time index agrees, so an outdated
/// line is harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct ListedMaximum {
    pub base_offset: i64,
    pub size: u64,
    pub max: TimestampOffset,
}

impl ListedMaximum {
    /// Returns `None` if the timestamp is unknown, or if a lost batch before `end_offset` may have a larger one.
    pub(crate) fn new(segment: &Segment, end_offset: i64, lost: &LostOffsets) -> Option<ListedMaximum> {
        let base_offset = segment.base_offset;
        let size = segment.size();
        let max = segment.max_timestamp_to_list().filter(|_| size > 0 && !lost.overlaps(base_offset..end_offset))?;
        Some(ListedMaximum { base_offset, size, max })
    }

    fn parse(numbers: &[i64]) -> Option<ListedMaximum> {
        let (&[base_offset, size], rest) = numbers.split_first_chunk()?;
        let max = match *rest {
            [] => TimestampOffset::none(base_offset),
            [timestamp, offset] => TimestampOffset { timestamp, offset },
            _ => return None,
        };
        Some(ListedMaximum { base_offset, size: size.unsigned_abs(), max })
    }

    fn encode(&self) -> String {
        let ListedMaximum { base_offset, size, max } = self;
        match max.timestamp {
            ..0 => format!("newest {base_offset} {size}"),
            timestamp => format!("newest {base_offset} {size} {timestamp} {}", max.offset),
        }
    }
}

/// Records that the replica was in the ISR in this partition epoch. As long as its log reaches `end_offset`, it has
/// every record that was committed until then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsrMembership {
    pub partition_epoch: i32,
    pub end_offset: i64,
}

/// Records that DeleteRecords has removed everything below `end_offset` that was written up to this leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeletedPrefix {
    pub end_offset: i64,
    pub leader_epoch: i32,
}

impl DeletedPrefix {
    /// Returns the part below `offset`.
    pub fn up_to(self, offset: i64) -> DeletedPrefix {
        DeletedPrefix { end_offset: self.end_offset.min(offset), ..self }
    }

    /// Whether this prefix is longer than the `known` one.
    pub fn extends(self, known: Option<DeletedPrefix>) -> bool {
        self.end_offset > known.map_or(0, |known| known.end_offset)
    }
}

/// The contents of the manifest.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct Listing {
    /// The closed segments.
    pub segments: Vec<ListedSegment>,
    /// Segments as they were before a loss, or will be after a repair. If such a file exists, a gap within its
    /// `offsets` is legal.
    pub wanted: Vec<ListedSegment>,
    /// Segments that were closed before the latest deletion. They may be missing or shorter by now.
    pub deleting: Vec<ListedSegment>,
    /// The largest timestamps, in the order of their segments.
    pub maxima: Vec<ListedMaximum>,
    pub lost: Vec<Range<i64>>,
    pub gap: NewestGap,
    pub history: Option<History>,
    pub deleted: Option<DeletedPrefix>,
    pub isr_membership: Option<IsrMembership>,
}

impl Listing {
    /// Parses a manifest, skipping corrupt lines.
    pub(crate) fn parse(bytes: &[u8]) -> Listing {
        let mut listing = Listing::default();
        for text in lines(bytes).flatten() {
            let Some((kind, numbers)) = text.split_once(' ') else { continue };
            let numbers: Vec<i64> = numbers.split(' ').map_while(|n| n.parse().ok().filter(|n| *n >= 0)).collect();
            match (kind, &numbers[..]) {
                ("segment" | "wanted" | "deleting", &[start, end, base_offset, size]) => {
                    let list = match kind {
                        "segment" => &mut listing.segments,
                        "wanted" => &mut listing.wanted,
                        _ => &mut listing.deleting,
                    };
                    list.push(ListedSegment { base_offset, size: size.unsigned_abs(), offsets: start..end });
                }
                ("newest", numbers) => listing.maxima.extend(ListedMaximum::parse(numbers)),
                ("compaction", numbers) => listing.history = History::parse(numbers),
                ("lost", &[start, end]) => listing.lost.push(start..end),
                ("gap", &[start, end]) => listing.gap = NewestGap(Some(start..end)),
                ("deleted", &[end_offset, epoch]) => {
                    listing.deleted =
                        epoch.try_into().ok().map(|leader_epoch| DeletedPrefix { end_offset, leader_epoch });
                }
                ("in-sync", &[epoch, end_offset]) => {
                    listing.isr_membership =
                        epoch.try_into().ok().map(|partition_epoch| IsrMembership { partition_epoch, end_offset });
                }
                _ => {}
            }
        }
        listing
    }

    /// Whether a manifest is empty or has a corrupt line.
    pub(crate) fn is_corrupt(bytes: &[u8]) -> bool {
        lines(bytes).any(|line| line.is_none())
    }

    /// Whether a power failure explains all corrupt lines: it leaves only zeros and an incomplete last line.
    pub(crate) fn is_at_worst_torn(bytes: &[u8]) -> bool {
        let mut lines = bytes.split_inclusive(|byte| *byte == b'\n');
        lines.all(|line| !line.ends_with(b"\n") || line.contains(&0) || !Listing::is_corrupt(line))
    }

    /// Whether a corrupt line is where [`Self::encode`] puts the losses. Zeros there look like a torn write, but may as
    /// well have replaced a synced line.
    pub(crate) fn may_hide_loss(bytes: &[u8]) -> bool {
        let may_precede_loss = |text: &str| text.starts_with("compaction ") || text.starts_with("lost ");
        !bytes.is_empty() && lines(bytes).find(|line| !line.is_some_and(may_precede_loss)) == Some(None)
    }

    fn encode(&self) -> String {
        let line = |kind: &str, ListedSegment { base_offset, size, offsets }: &ListedSegment| {
            format!("{kind} {} {} {base_offset} {size}", offsets.start, offsets.end)
        };
        let history = self.history.iter().map(|history| format!("compaction {}", history.encode()));
        let lost = self.lost.iter().map(|lost| format!("lost {} {}", lost.start, lost.end));
        let wanted = self.wanted.iter().map(|segment| line("wanted", segment));
        let deleting = self.deleting.iter().map(|segment| line("deleting", segment));
        let gap = self.gap.0.iter().map(|gap| format!("gap {} {}", gap.start, gap.end));
        let mut out = String::new();
        let deleted = self.deleted.map(|it| format!("deleted {} {}", it.end_offset, it.leader_epoch));
        let isr_membership = self.isr_membership.map(|it| format!("in-sync {} {}", it.partition_epoch, it.end_offset));
        // Each maximum follows its segment, so that a roll can append both and leave the same file as a rewrite.
        let mut segments = Vec::new();
        let mut maxima = self.maxima.iter().peekable();
        for segment in &self.segments {
            segments.push(line("segment", segment));
            segments.extend(maxima.next_if(|it| it.base_offset == segment.base_offset).map(ListedMaximum::encode));
        }
        segments.extend(maxima.map(ListedMaximum::encode));
        // `may_hide_loss` relies on the order of the first two kinds.
        for text in history
            .chain(lost)
            .chain(wanted)
            .chain(deleting)
            .chain(gap)
            .chain(deleted)
            .chain(isr_membership)
            .chain(segments)
        {
            // Writing to a String cannot fail.
            let _ = writeln!(out, "{text} {}", checksum(&text));
        }
        out
    }
}

/// Returns the text of each line, or `None` for a corrupt one.
fn lines(bytes: &[u8]) -> impl Iterator<Item = Option<&str>> {
    bytes.strip_suffix(b"\n").unwrap_or(bytes).split(|byte| *byte == b'\n').map(|line| {
        let (text, crc) = std::str::from_utf8(line).ok()?.rsplit_once(' ')?;
        (crc == checksum(text)).then_some(text)
    })
}

fn checksum(text: &str) -> String {
    format!("{:08x}", crc32c::crc32c(text.as_bytes()))
}

/// The owner's in-memory state of the manifest.
#[derive(Debug, Default)]
pub(in crate::log) struct Manifest {
    /// See [`Listing::wanted`].
    pub wanted: Vec<ListedSegment>,
    /// The last new segment of a swap in progress, with the offsets of the gap that it leaves.
    pub replacing: Option<ListedSegment>,
    /// The offsets beyond the log's end that a follower is about to skip.
    pub skipping: Option<Range<i64>>,
    pub gap: NewestGap,
    /// The number of updates that were appended since the file was last rewritten.
    pub updates: u32,
    pub deleted: Option<DeletedPrefix>,
    pub isr_membership: Option<IsrMembership>,
    /// The largest timestamp of the active segment when the log was last closed. Appends do not update it.
    pub active_maximum: Option<ListedMaximum>,
    /// The CRC of the file; 0 if there is none.
    pub written: u32,
    /// Whether the last write has failed.
    pub is_stale: bool,
    /// The length of the file and the offset up to which it lists segments, if lines may be appended to it.
    pub end: Option<(u64, i64)>,
}

/// When a new manifest is synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum SyncTime {
    Now,
    NextFlush,
}

/// Brings the manifest file up to date with a log's segments and lost offsets.
pub(in crate::log) struct ManifestWriter<'a> {
    pub manifest: &'a mut Manifest,
    pub files: &'a LogFiles,
    pub segments: &'a [Arc<Segment>],
    /// The segments that have left the log, but whose files may still exist.
    pub undeleted: &'a [Arc<Segment>],
    /// The base offset of the segment that a roll is about to create.
    pub next_base: Option<i64>,
    pub is_compacted: bool,
    pub lost: &'a LostOffsets,
    pub history: Option<History>,
    pub unsynced: &'a mut Unsynced,
}

impl ManifestWriter<'_> {
    /// Appends the lines of the newest closed segment. Returns false if the file has to be rewritten instead.
    pub(crate) fn append_segment(&mut self) -> io::Result<bool> {
        let [.., closed, active] = self.segments else { return Ok(false) };
        let segments = vec![ListedSegment::new(closed, active.base_offset)];
        let maxima = Vec::from_iter(ListedMaximum::new(closed, active.base_offset, self.lost));
        self.append(&Listing { segments, maxima, ..Listing::default() }, closed.base_offset..active.base_offset)
    }

    /// Appends a new `gap`, `deleted` or `in_sync` entry, of which the last line counts. Unlike a rewrite, this cannot
    /// tear the other lines, so it needs no sync. Returns false if the file has to be rewritten instead.
    pub(crate) fn append_update(&mut self, update: &Listing) -> io::Result<bool> {
        self.manifest.updates += 1;
        let Some(active) = self.segments.last().filter(|_| self.manifest.updates <= UPDATES_MAX) else {
            return Ok(false);
        };
        self.append(update, active.base_offset..active.base_offset)
    }

    /// Appends `listing`, whose segments span `offsets`, if the segments in the file end where those begin.
    fn append(&mut self, listing: &Listing, offsets: Range<i64>) -> io::Result<bool> {
        let manifest = &mut *self.manifest;
        let Some((len, _)) = manifest.end.take().filter(|(_, end)| *end == offsets.start) else {
            return Ok(false);
        };
        let line = listing.encode();
        let crc = crc32c::crc32c_append(manifest.written, line.as_bytes());
        // After a failure the contents are unknown, so the next update must not assume that they are current.
        manifest.written = !manifest.written | 1;
        let file = self.files.open(MANIFEST, OpenMode::ReadWrite)?;
        if file.len()? != len {
            return Ok(false);
        }
        file.write_all_at(line.as_bytes(), len)?;
        manifest.written = crc;
        manifest.end = Some((len + line.len() as u64, offsets.end));
        self.unsynced.note_change(Some(MANIFEST.to_owned()));
        Ok(true)
    }

    /// Rewrites the file if its contents have changed.
    pub(crate) fn replace(&mut self) -> Result<(), StorageError> {
        self.replace_with(self.sync_time())
    }

    /// Returns when a rewrite has to be synced. The manifest may be the only record of a loss, or of gaps that the
    /// cleanup policy does not explain. A power cut must then leave the old or the new contents.
    pub(crate) fn sync_time(&self) -> SyncTime {
        let has_loss = !self.lost.is_empty() || self.manifest.skipping.is_some();
        let is_needed = has_loss || (self.manifest.gap.0.is_some() && !self.is_compacted);
        if is_needed { SyncTime::Now } else { SyncTime::NextFlush }
    }

    pub(crate) fn replace_with(&mut self, sync: SyncTime) -> Result<(), StorageError> {
        let deleting = self.deleting();
        let first_base = self.segments.iter().take(1).chain(self.undeleted).map(|it| it.base_offset).min();
        let manifest = &mut *self.manifest;
        manifest.wanted.retain(|segment| self.lost.overlaps(segment.offsets.clone()));
        manifest.gap.0.take_if(|gap| first_base.is_none_or(|base| gap.end <= base));
        let ends = self.segments.iter().skip(1).map(|next| next.base_offset).chain(self.next_base);
        let closed = self.segments.iter().zip(ends);
        let active = self.segments.last().filter(|_| self.next_base.is_none());
        let is_active = |it: &ListedMaximum| {
            active.is_some_and(|active| active.base_offset == it.base_offset && active.size() >= it.size)
        };
        manifest.active_maximum = manifest.active_maximum.filter(is_active);
        let maxima = closed.clone().filter_map(|(segment, end)| ListedMaximum::new(segment, end, self.lost));
        let text = Listing {
            segments: closed.map(|(segment, end)| ListedSegment::new(segment, end)).collect(),
            maxima: maxima.chain(manifest.active_maximum).collect(),
            wanted: manifest.wanted.iter().chain(&manifest.replacing).cloned().collect(),
            deleting,
            lost: self.lost.ranges().iter().chain(&manifest.skipping).cloned().collect(),
            gap: manifest.gap.clone(),
            history: self.history,
            deleted: manifest.deleted,
            isr_membership: manifest.isr_membership,
        }
        .encode();
        let crc = crc32c::crc32c(text.as_bytes());
        manifest.is_stale = crc != manifest.written;
        // The line about a swap becomes outdated, so a file that has one is always replaced.
        let may_append = !text.is_empty() && manifest.replacing.is_none();
        let listed_end = self.next_base.or(self.segments.last().map(|active| active.base_offset));
        let end = listed_end.filter(|_| may_append).map(|offset| (text.len() as u64, offset));
        manifest.end = end.filter(|_| !manifest.is_stale);
        if !manifest.is_stale {
            return Ok(());
        }
        let written = if text.is_empty() {
            self.remove()
        } else if sync == SyncTime::NextFlush {
            self.unsynced.replace_file(self.files, MANIFEST, text.as_bytes())
        } else {
            self.files.replace_synced(MANIFEST, text.as_bytes()).map_err(|e| self.files.error(MANIFEST, e))
        };
        if written.is_ok() {
            self.manifest.written = crc;
            self.manifest.is_stale = false;
            self.manifest.end = end;
            self.manifest.updates = 0;
        } else {
            // Remove the partial file, because disk space may be scarce.
            let _ = remove_if_exists(&*self.files.storage, &self.files.path(&format!("{MANIFEST}.tmp")));
        }
        written
    }

    /// Returns [`Listing::deleting`]. It includes the segment that a truncation has made the active one.
    fn deleting(&self) -> Vec<ListedSegment> {
        let ends = self.segments.first().into_iter().chain(self.segments.last());
        let mut all: Vec<_> = self.undeleted.iter().map(|it| (it, true)).chain(ends.map(|it| (it, false))).collect();
        all.sort_by_key(|(segment, _)| segment.base_offset);
        let changed = all.windows(2).filter(|pair| pair[0].1 || pair[1].1);
        changed.map(|pair| ListedSegment::new(pair[0].0, pair[1].0.base_offset)).collect()
    }

    /// Removes the file, which needs no disk space.
    pub(crate) fn remove(&mut self) -> Result<(), StorageError> {
        remove_if_exists(&*self.files.storage, &self.files.path(MANIFEST))
            .map_err(|e| self.files.error(MANIFEST, e))?;
        self.manifest.written = 0;
        self.unsynced.note_change(None);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_corrupt_manifest_loses_entries_but_has_no_wrong_ones() {
        let segment = |base_offset| ListedSegment { base_offset, size: 700, offsets: base_offset..base_offset + 10 };
        let segments = vec![segment(0), segment(20)];
        let isr_membership = Some(IsrMembership { partition_epoch: 7, end_offset: 30 });
        let deleted = Some(DeletedPrefix { end_offset: 5, leader_epoch: 2 });
        let history = Some(History::parse(&[4, 9, 20, 2, 3, 30, 1_000, 500]).unwrap());
        let (wanted, deleting, lost) = (vec![segment(10)], vec![segment(30)], vec![10..20, 25..26]);
        let gap = NewestGap(Some(27..29));
        let maxima = vec![
            ListedMaximum { base_offset: 0, size: 700, max: TimestampOffset::none(0) },
            ListedMaximum { base_offset: 30, size: 90, max: TimestampOffset { timestamp: 1_000, offset: 31 } },
        ];
        let whole = Listing { history, deleted, isr_membership, segments, maxima, wanted, deleting, lost, gap };
        let bytes = whole.encode().into_bytes();
        assert_eq!(Listing::parse(&bytes), whole);
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert!(Listing::is_corrupt(&flipped) && !Listing::is_corrupt(&bytes), "byte {at}");
            assert!(Listing::is_at_worst_torn(&bytes[..at]), "byte {at}");
            for Listing { history, segments, maxima, wanted, deleting, lost, gap, deleted, isr_membership } in
                [Listing::parse(&flipped), Listing::parse(&bytes[..at])]
            {
                assert!(history.is_none() || history == whole.history, "byte {at}");
                assert!(deleted.is_none() || deleted == whole.deleted, "byte {at}");
                assert!(isr_membership.is_none() || isr_membership == whole.isr_membership, "byte {at}");
                assert!(segments.iter().all(|it| whole.segments.contains(it)), "byte {at}");
                assert!(maxima.iter().all(|it| whole.maxima.contains(it)), "byte {at}");
                assert!(wanted.iter().all(|it| whole.wanted.contains(it)), "byte {at}");
                assert!(deleting.iter().all(|it| whole.deleting.contains(it)), "byte {at}");
                assert!(gap.0.is_none() || gap == whole.gap, "byte {at}");
                assert!(lost.iter().all(|it| whole.lost.contains(it)), "byte {at}");
            }
        }
    }
}
