//! raft-rs's storage: the uncompacted entries in memory, and a snapshot for voters that need older ones.

use crate::raft::entry_log::{Marker, Vote};
use ottla_record::batch::BatchHeader;
use raft::eraftpb::{ConfState, Entry, EntryType, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Storage, StorageError};
use std::cell::Cell;
use std::collections::VecDeque;

#[derive(Clone, Debug)]
struct StoredEntry {
    entry: Entry,
    /// The metadata log's end offset after this entry.
    end_offset: i64,
    /// The epoch of the metadata log's last batch after this entry.
    end_epoch: i32,
    /// The checksum of the batch; 0 if it was compacted away.
    end_crc: u32,
}

/// Raft's entries and vote, with each entry's position in the metadata log.
#[derive(Clone, Debug)]
pub struct Store {
    marker: Marker,
    entries: VecDeque<StoredEntry>,
    vote: Vote,
    /// The configuration at startup.
    conf: ConfState,
    snapshot: Option<Snapshot>,
    /// Whether raft-rs has asked for a snapshot while none was available.
    wants_snapshot: Cell<bool>,
}

/// The batch that an entry carries: its data, or the context of a configuration change.
pub(crate) fn batch_of(entry: &Entry) -> Option<&bytes::Bytes> {
    let bytes = match entry.entry_type {
        EntryType::EntryNormal => &entry.data,
        EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => &entry.context,
    };
    (!bytes.is_empty()).then_some(bytes)
}

impl Store {
    /// Builds the store from recovered state. `conf` is the voter configuration after the applied entries.
    pub(crate) fn new(marker: Marker, vote: Vote, entries: Vec<Entry>, conf: ConfState) -> Store {
        let wants_snapshot = Cell::new(false);
        let mut store = Store { marker, entries: VecDeque::new(), vote, conf, snapshot: None, wants_snapshot };
        store.append(entries);
        store
    }

    /// Appends entries; each replaces those from its index on.
    pub(crate) fn append(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            let keep = entry.index.saturating_sub(self.marker.index + 1);
            self.entries.truncate(usize::try_from(keep).unwrap_or(usize::MAX));
            let header = batch_of(&entry).and_then(|batch| BatchHeader::parse(batch).ok());
            let (end_offset, end_epoch, end_crc) = match (header, self.entries.back()) {
                (Some(header), _) => (header.next_offset(), header.partition_leader_epoch, header.crc),
                (None, Some(last)) => (last.end_offset, last.end_epoch, last.end_crc),
                (None, None) => (self.marker.end_offset, self.marker.end_epoch, 0),
            };
            self.entries.push_back(StoredEntry { entry, end_offset, end_epoch, end_crc });
        }
    }

    pub(crate) fn set_vote(&mut self, vote: Vote) {
        self.vote = vote;
    }

    pub(crate) fn vote(&self) -> Vote {
        self.vote
    }

    /// Notes how far entries are committed.
    pub(crate) fn set_commit(&mut self, index: u64) {
        self.vote.commit = self.vote.commit.max(index);
    }

    /// Where the entries begin.
    pub(crate) fn marker(&self) -> &Marker {
        &self.marker
    }

    /// End of the metadata log once all entries are applied.
    pub(crate) fn end_offset(&self) -> i64 {
        self.entries.back().map_or(self.marker.end_offset, |stored| stored.end_offset)
    }

    /// End of the metadata log after entry `index`.
    pub(crate) fn end_offset_at(&self, index: u64) -> Option<i64> {
        if index == self.marker.index {
            return Some(self.marker.end_offset);
        }
        self.get(index).map(|stored| stored.end_offset)
    }

    fn get(&self, index: u64) -> Option<&StoredEntry> {
        let at = index.checked_sub(self.marker.index + 1)?;
        self.entries.get(usize::try_from(at).ok()?)
    }

    /// Checksum of the last batch up to entry `index`; 0 when it is not known.
    pub(crate) fn crc_at(&self, index: u64) -> u32 {
        self.get(index).map_or(0, |stored| stored.end_crc)
    }

    /// Returns an entry, unless it has been compacted.
    pub(crate) fn entry(&self, index: u64) -> Option<&Entry> {
        self.get(index).map(|stored| &stored.entry)
    }

    /// Entries after `index`.
    pub(crate) fn after(&self, index: u64) -> impl Iterator<Item = &Entry> {
        self.entries.iter().map(|stored| &stored.entry).filter(move |entry| entry.index > index)
    }

    /// Returns the marker for a compaction. Entries up to `applied` may be dropped, but the newest `keep` bytes are
    /// retained for voters that lag slightly.
    pub(crate) fn marker_to_truncate_at(&self, applied: u64, keep: u64) -> Option<Marker> {
        let mut kept = 0;
        let newest = self.entries.iter().rev().take_while(|stored| {
            let fits = kept <= keep;
            kept += size_of(&stored.entry);
            fits
        });
        let index = applied.min(self.last() - newest.count() as u64);
        let stored = self.get(index)?;
        Some(Marker {
            index,
            term: stored.entry.term,
            end_offset: stored.end_offset,
            end_epoch: stored.end_epoch,
            vote: self.vote,
            ..self.marker.clone()
        })
    }

    /// Returns the index of the last entry.
    pub(crate) fn last(&self) -> u64 {
        self.marker.index + self.entries.len() as u64
    }

    /// Drops the entries up to and including `marker.index`.
    pub(crate) fn compact(&mut self, marker: Marker) {
        let gone = marker.index.saturating_sub(self.marker.index);
        let gone = usize::try_from(gone).unwrap_or(usize::MAX).min(self.entries.len());
        self.entries.drain(..gone);
        self.marker = marker;
        // Drop a snapshot whose following entries are gone.
        self.snapshot = self.snapshot.take().filter(|snapshot| snapshot.get_metadata().index >= self.marker.index);
    }

    /// Drops all entries, and restarts after a snapshot.
    pub(crate) fn restore(&mut self, marker: Marker) {
        self.entries.clear();
        self.vote = marker.vote;
        self.marker = marker;
        self.snapshot = None;
    }

    /// Whether raft-rs waits for a snapshot.
    pub(crate) fn wants_snapshot(&self) -> bool {
        self.wants_snapshot.get()
    }

    /// Whether a snapshot is being made for a voter, or the voter has not confirmed it yet.
    pub(crate) fn is_snapshot_under_way(&self) -> bool {
        self.wants_snapshot() || self.snapshot.is_some()
    }

    /// Stores a snapshot for raft-rs to send, until compaction makes it obsolete.
    pub(crate) fn offer(&mut self, snapshot: Snapshot) {
        self.snapshot = Some(snapshot);
        self.wants_snapshot.set(false);
    }

    /// Drops the snapshot once no voter needs it.
    pub(crate) fn drop_snapshot(&mut self) {
        self.snapshot = None;
        self.wants_snapshot.set(false);
    }

    fn term_of(&self, index: u64) -> Option<u64> {
        if index == self.marker.index {
            return Some(self.marker.term);
        }
        self.get(index).map(|stored| stored.entry.term)
    }
}

impl Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let hard =
            HardState { term: self.vote.term, vote: self.vote.vote, commit: self.vote.commit, ..HardState::default() };
        Ok(RaftState { hard_state: hard, conf_state: self.conf.clone() })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.marker.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        if high > self.last() + 1 {
            return Err(Error::Store(StorageError::Unavailable));
        }
        let limit = max_size.into().unwrap_or(u64::MAX);
        let mut size = 0u64;
        let mut out: Vec<Entry> = Vec::new();
        for StoredEntry { entry, .. } in
            self.entries.iter().skip(usize::try_from(low - self.marker.index - 1).unwrap_or(usize::MAX))
        {
            size = size.saturating_add(size_of(entry));
            if entry.index >= high || (size > limit && !out.is_empty()) {
                break;
            }
            out.push(entry.clone());
        }
        Ok(out)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index < self.marker.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        self.term_of(index).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.marker.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, _request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        if self.snapshot.is_none() {
            self.wants_snapshot.set(true);
        }
        self.snapshot.clone().ok_or(Error::Store(StorageError::SnapshotTemporarilyUnavailable))
    }
}

fn size_of(entry: &Entry) -> u64 {
    (entry.data.len() + entry.context.len() + 32) as u64
}
