//! The entry log, which stores raft's entries and votes. It is one `*.raft` file of checksummed records inside
//! `__cluster_metadata-0`, under a suffix that Kafka ignores.
//!
//! A file begins with a [`Marker`] record: the position in the metadata log that it continues from, the vote at that
//! time, and the peers. Entries and votes follow in the order in which they happened; an entry replaces those from its
//! index on. A large file is replaced by a new one (`.part`, synced, renamed) that starts after the synced part of the
//! metadata log.
//!
//! One sync covers everything written before it. A record with a bad checksum ends the file: it was torn, and never
//! acknowledged.

use crate::raft::wire::{entry_type_from, entry_type_number};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_base::ids::Uuid;
use ottla_base::wire::{CLASSIC, Reader, Sink, Source, WireError};
use ottla_disk::{File, OpenMode, Storage};
use raft::eraftpb::Entry;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

const SUFFIX: &str = ".raft";
const PARTIAL_SUFFIX: &str = ".raft.part";
const MARKER: u8 = 1;
const ENTRY: u8 = 2;
const VOTE: u8 = 3;
const JOINING: u8 = 4;
const DIR_ENTRY_SYNCED: u8 = 5;
/// The version of the marker's format. Version 1 had no `incarnation` and `joining` fields.
const FORMAT_VERSION: u8 = 2;

/// raft's vote and commit index (`HardState`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vote {
    pub term: u64,
    /// Raft id voted for in the term; 0 for none.
    pub vote: u64,
    /// Highest index known to be committed when this was written.
    pub commit: u64,
}

/// Maps a raft id to its node and directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Raft's id; never 0, never reused for another directory.
    pub raft_id: u64,
    pub node_id: i32,
    /// Metadata directory; zero when it is not known.
    pub directory_id: Uuid,
}

/// Where an entry log begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Marker {
    /// Index of the last entry that is not in the file.
    pub index: u64,
    pub term: u64,
    /// End of the metadata log after that entry.
    pub end_offset: i64,
    /// Epoch of the metadata log's last batch at that point.
    pub end_epoch: i32,
    /// The vote when the file was created.
    pub vote: Vote,
    /// Raft id of this voter.
    pub self_id: u64,
    /// A random number that identifies this disk. A voter that has lost all or part of its disk gets a new one.
    pub incarnation: u64,
    /// Whether this voter is still joining the quorum, and so does not vote.
    pub joining: bool,
    /// The voters when the file was created. Used if the log does not record them.
    pub peers: Vec<Peer>,
    /// The index of the snapshot with which a quorum was recovered from this directory; 0 for none. Earlier releases
    /// ignore it.
    pub recovered_index: u64,
}

/// The contents of a file.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    pub marker: Marker,
    /// The last vote.
    pub vote: Vote,
    /// Whether this voter is still joining the quorum, and so does not vote.
    pub joining: bool,
    /// Entries that follow the marker, without gaps.
    pub entries: Vec<Entry>,
    /// The intact entries after the first bad record. They are not used, but show how far the file extended.
    pub unreachable: Vec<Entry>,
    /// Whether the file records that its directory entry is synced.
    is_dir_entry_synced: bool,
}

impl Recovered {
    pub(crate) fn last_index(&self) -> u64 {
        self.marker.index + self.entries.len() as u64
    }
}

/// The file that is being written.
#[derive(Debug)]
pub struct EntryLog {
    storage: Arc<dyn Storage>,
    dir: PathBuf,
    name: String,
    file: Arc<dyn File>,
    len: u64,
    /// The length when the file was created.
    initial_len: u64,
    buffer: BytesMut,
    /// Whether the file is longer than `len`. The excess is truncated only at the first write, so that a failed startup
    /// leaves the file unchanged.
    has_torn_tail: bool,
    /// Whether the recovered contents may be unsynced, because the previous process may have ended before a sync.
    found_unsynced: bool,
    /// Whether the file's directory entry may be unsynced, so that a crash could lose the whole file.
    dir_entry_unsynced: bool,
    syncs: u64,
    has_failed: Arc<Mutex<bool>>,
}

/// A sync that is due. It may run on any thread, while the log is written to.
#[derive(Debug)]
pub struct EntrySync {
    storage: Arc<dyn Storage>,
    file: Arc<dyn File>,
    /// Directories that must be synced too.
    dirs: Vec<PathBuf>,
    /// Whether a sync of the file has failed. The kernel reports that once, and the next sync succeeds without the lost
    /// data. Locked while a sync runs.
    has_failed: Arc<Mutex<bool>>,
}

impl EntrySync {
    /// Syncs everything that was written before this value was created. An error is final.
    pub(crate) fn run(&self) -> io::Result<()> {
        let mut has_failed = self.has_failed.lock().unwrap_or_else(PoisonError::into_inner);
        if *has_failed {
            return Err(io::Error::other("an earlier sync of the Raft log failed"));
        }
        let names = || self.dirs.iter().try_for_each(|dir| self.storage.sync_dir(dir));
        let result = self.file.sync().and_then(|()| names());
        *has_failed = result.is_err();
        result
    }
}

impl EntryLog {
    /// Finds the newest valid file in `dir` and reads it. Older and unfinished files are removed.
    pub fn open(storage: Arc<dyn Storage>, dir: &Path) -> io::Result<Option<(EntryLog, Recovered)>> {
        let mut names = Vec::new();
        for entry in storage.read_dir(dir)? {
            if entry.name.ends_with(PARTIAL_SUFFIX) {
                storage.remove_file(&dir.join(&entry.name))?;
            } else if entry.name.ends_with(SUFFIX) {
                names.push(entry.name);
            }
        }
        names.sort_unstable();
        let mut found = None;
        while let Some(name) = names.pop() {
            let path = dir.join(&name);
            if found.is_none() {
                let bytes = storage.read(&path)?;
                if let Some((recovered, len)) = decode(&bytes) {
                    let file = storage.open(&path, OpenMode::ReadWrite)?;
                    let log = EntryLog {
                        storage: storage.clone(),
                        dir: dir.to_owned(),
                        name,
                        file,
                        len,
                        initial_len: 0,
                        buffer: BytesMut::new(),
                        has_torn_tail: len < bytes.len() as u64,
                        found_unsynced: true,
                        dir_entry_unsynced: !recovered.is_dir_entry_synced,
                        syncs: 0,
                        has_failed: Arc::default(),
                    };
                    found = Some((log, recovered));
                    continue;
                }
                if !entries_in(&bytes).is_empty() {
                    let aside = dir.join(format!("aside-{name}.corrupt"));
                    tracing::warn!(
                        "The first record of {} is corrupt, so the file is not used, and is kept as {}. If the \
                         metadata log has lost its end too, the latest metadata changes are missing. Check the disk, \
                         and verify recent changes to topics and settings.",
                        path.display(),
                        aside.display()
                    );
                    storage.rename(&path, &aside)?;
                    continue;
                }
            }
            storage.remove_file(&path)?;
        }
        Ok(found)
    }

    /// Reads what [`EntryLog::open`] would find, without changing anything.
    pub(crate) fn read(storage: &dyn Storage, dir: &Path) -> io::Result<Option<Recovered>> {
        for entry in storage.read_dir(dir)?.iter().rev().filter(|entry| entry.name.ends_with(SUFFIX)) {
            if let Some((recovered, _)) = decode(&storage.read(&dir.join(&entry.name))?) {
                return Ok(Some(recovered));
            }
        }
        Ok(None)
    }

    /// Creates a directory's first file. It is not synced until the first group of entries is.
    pub(crate) fn create(storage: Arc<dyn Storage>, dir: &Path, marker: &Marker) -> io::Result<EntryLog> {
        let name = file_name(marker.index);
        let file = storage.open(&dir.join(&name), OpenMode::Create)?;
        file.set_len(0)?;
        let mut log = EntryLog {
            storage,
            dir: dir.to_owned(),
            name,
            file,
            len: 0,
            initial_len: 0,
            buffer: BytesMut::new(),
            has_torn_tail: false,
            found_unsynced: false,
            dir_entry_unsynced: true,
            syncs: 0,
            has_failed: Arc::default(),
        };
        log.put(|body| encode_marker(marker, body))?;
        log.write()?;
        Ok(log)
    }

    /// Removes the file, which resets raft's state.
    pub(crate) fn remove(self) -> io::Result<()> {
        self.storage.remove_file(&self.dir.join(&self.name))
    }

    /// Buffers entries for the next `write`.
    pub(crate) fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        for entry in entries {
            self.put(|body| encode_entry(entry, body))?;
        }
        Ok(())
    }

    /// Buffers a vote for the next `write`.
    pub(crate) fn vote(&mut self, vote: Vote) -> io::Result<()> {
        self.put(|body| {
            body.put_u8(VOTE);
            put_vote(vote, body);
            Ok(())
        })
    }

    /// Buffers the joining flag for the next `write`.
    pub(crate) fn joining(&mut self, joining: bool) -> io::Result<()> {
        self.put(|body| {
            body.put_u8(JOINING);
            body.put_bool(joining);
            Ok(())
        })
    }

    /// Writes the buffer to the page cache.
    pub(crate) fn write(&mut self) -> io::Result<()> {
        if self.has_torn_tail {
            // Otherwise the stale tail could be read as entries once new writes reach it.
            self.file.set_len(self.len)?;
            self.has_torn_tail = false;
        }
        if !self.buffer.is_empty() {
            let buffer = self.buffer.split();
            self.file.write_all_at(&buffer, self.len)?;
            self.len += buffer.len() as u64;
            // Reuse only a small buffer, so that one large write does not hold on to its memory.
            if buffer.len() <= 64 << 10 {
                self.buffer = buffer;
                self.buffer.clear();
            }
        }
        Ok(())
    }

    /// Syncs everything written so far.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        let sync = self.begin_sync();
        sync.run()?;
        self.synced(&sync)
    }

    /// Returns a sync of everything written so far, which can run on another thread.
    pub(crate) fn begin_sync(&self) -> EntrySync {
        // Sync the parent directory too, because the log's directory may also have just been created.
        let dirs = self.dir.ancestors().take(if self.dir_entry_unsynced { 2 } else { 0 });
        EntrySync {
            storage: self.storage.clone(),
            file: self.file.clone(),
            dirs: dirs.map(Path::to_owned).collect(),
            has_failed: self.has_failed.clone(),
        }
    }

    /// Completes a sync. If the file was replaced since, the new one is already synced.
    pub(crate) fn synced(&mut self, sync: &EntrySync) -> io::Result<()> {
        self.syncs += 1;
        self.found_unsynced = false;
        if self.dir_entry_unsynced && !sync.dirs.is_empty() {
            self.syncs += 1;
            self.dir_entry_unsynced = false;
            self.record_dir_entry_synced()?;
        }
        Ok(())
    }

    /// Buffers a record that says that the directory entry is synced. Without it, the next process would have to sync
    /// the directory again.
    fn record_dir_entry_synced(&mut self) -> io::Result<()> {
        self.put(|body| {
            body.put_u8(DIR_ENTRY_SYNCED);
            Ok(())
        })
    }

    /// Whether the recovered contents still need a sync before they can be relied on.
    pub(crate) fn is_found_unsynced(&self) -> bool {
        self.found_unsynced
    }

    /// Returns the number of syncs since the file was opened.
    #[cfg(test)]
    pub(crate) fn syncs(&self) -> u64 {
        self.syncs
    }

    /// Whether the file exceeds both `bytes_max` and twice its initial size. Without the latter, a long tail would be
    /// rewritten for every group.
    pub(crate) fn is_large(&self, bytes_max: u64) -> bool {
        self.len > bytes_max.max(2 * self.initial_len)
    }

    /// Starts a new file at `marker`, with the entries after it. The metadata log must be synced up to the marker.
    pub(crate) fn replace(&mut self, marker: &Marker, entries: &[Entry]) -> io::Result<()> {
        let name = file_name(marker.index);
        let part = self.dir.join(format!("{}{PARTIAL_SUFFIX}", name.strip_suffix(SUFFIX).unwrap_or(&name)));
        let file = self.storage.open(&part, OpenMode::Create)?;
        file.set_len(0)?;
        let mut next = EntryLog {
            storage: self.storage.clone(),
            dir: self.dir.clone(),
            name: name.clone(),
            file,
            len: 0,
            initial_len: 0,
            buffer: BytesMut::new(),
            has_torn_tail: false,
            found_unsynced: false,
            dir_entry_unsynced: false,
            syncs: self.syncs,
            has_failed: Arc::default(),
        };
        next.put(|body| encode_marker(marker, body))?;
        next.append(entries)?;
        next.write()?;
        next.initial_len = next.len;
        next.sync()?;
        self.storage.rename(&part, &self.dir.join(&name))?;
        self.storage.sync_dir(&self.dir)?;
        next.syncs += 1;
        next.record_dir_entry_synced()?;
        // The names can be equal, because the index of an inherited log may also be the index of one of the leader's
        // entries.
        if name != self.name {
            self.storage.remove_file(&self.dir.join(&self.name))?;
        }
        *self = next;
        Ok(())
    }

    fn put(&mut self, body: impl FnOnce(&mut BytesMut) -> Result<(), WireError>) -> io::Result<()> {
        let start = self.buffer.len();
        self.buffer.put_u64(0);
        body(&mut self.buffer).map_err(io::Error::other)?;
        let body = self.buffer.get(start + 8..).unwrap_or_default();
        let len = u32::try_from(body.len()).map_err(io::Error::other)?;
        let crc = crc32c::crc32c(body);
        let mut head = self.buffer.get_mut(start..).unwrap_or_default();
        head.put_u32(len);
        head.put_u32(crc);
        Ok(())
    }
}

fn file_name(index: u64) -> String {
    format!("{index:020}{SUFFIX}")
}

fn put_vote(vote: Vote, out: &mut BytesMut) {
    out.put_u64(vote.term);
    out.put_u64(vote.vote);
    out.put_u64(vote.commit);
}

fn encode_marker(marker: &Marker, out: &mut BytesMut) -> Result<(), WireError> {
    out.put_u8(MARKER);
    out.put_u8(FORMAT_VERSION);
    out.put_u64(marker.index);
    out.put_u64(marker.term);
    out.put_i64(marker.end_offset);
    out.put_i32(marker.end_epoch);
    put_vote(marker.vote, out);
    out.put_u64(marker.self_id);
    out.put_u64(marker.incarnation);
    out.put_bool(marker.joining);
    out.put_len(CLASSIC, Some(marker.peers.len()))?;
    for peer in &marker.peers {
        out.put_u64(peer.raft_id);
        out.put_i32(peer.node_id);
        out.put_uuid(peer.directory_id);
    }
    if marker.recovered_index > 0 {
        out.put_u64(marker.recovered_index);
    }
    Ok(())
}

fn encode_entry(entry: &Entry, out: &mut BytesMut) -> Result<(), WireError> {
    out.put_u8(ENTRY);
    out.put_u8(entry_type_number(entry.entry_type));
    out.put_u64(entry.index);
    out.put_u64(entry.term);
    out.put_blob(CLASSIC, &entry.context)?;
    out.put_blob(CLASSIC, &entry.data)
}

/// Returns a file's contents and the length of its intact part; `None` if not even the marker is intact.
fn decode(bytes: &[u8]) -> Option<(Recovered, u64)> {
    let mut rest = bytes;
    let mut recovered: Option<Recovered> = None;
    let mut good = 0;
    while let Some(body) = take_record(&mut rest) {
        match (decode_record(body), &mut recovered) {
            (Ok(Record::Marker(marker)), None) => {
                let vote = marker.vote;
                let joining = marker.joining;
                recovered = Some(Recovered { marker, vote, joining, ..Recovered::default() });
            }
            (Ok(Record::DirEntrySynced), Some(recovered)) => recovered.is_dir_entry_synced = true,
            (Ok(Record::Joining(joining)), Some(recovered)) => recovered.joining = joining,
            (Ok(Record::Vote(vote)), Some(recovered)) => recovered.vote = vote,
            (Ok(Record::Entry(entry)), Some(recovered)) => {
                let next = recovered.marker.index + 1 + recovered.entries.len() as u64;
                let keep = entry.index.checked_sub(recovered.marker.index + 1);
                match keep.and_then(|k| usize::try_from(k).ok()) {
                    Some(keep) if entry.index <= next => {
                        recovered.entries.truncate(keep);
                        recovered.entries.push(entry);
                    }
                    // A gap in the indexes: this log never writes one.
                    _ => break,
                }
            }
            _ => break,
        }
        good = (bytes.len() - rest.len()) as u64;
    }
    let unreachable = entries_in(bytes.get(good as usize..)?);
    recovered.map(|recovered| (Recovered { unreachable, ..recovered }, good))
}

/// Searches bytes that do not start with a valid record for entries.
fn entries_in(mut rest: &[u8]) -> Vec<Entry> {
    let mut entries = Vec::new();
    while let Some(kind) = rest.get(8) {
        match (*kind == ENTRY).then(|| take_record(&mut rest)).flatten().map(decode_record) {
            Some(Ok(Record::Entry(entry))) => entries.push(entry),
            Some(_) => {}
            None => rest = rest.get(1..).unwrap_or_default(),
        }
    }
    entries
}

fn take_record<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let mut head = rest.get(..8)?;
    let len = head.get_u32() as usize;
    let crc = head.get_u32();
    let body = rest.get(8..)?.get(..len)?;
    if len == 0 || crc32c::crc32c(body) != crc {
        return None;
    }
    *rest = rest.get(8 + len..)?;
    Some(body)
}

enum Record {
    Marker(Marker),
    Entry(Entry),
    Vote(Vote),
    Joining(bool),
    DirEntrySynced,
}

fn vote_of(r: &mut Reader<'_>) -> Result<Vote, WireError> {
    Ok(Vote { term: r.get_u64()?, vote: r.get_u64()?, commit: r.get_u64()? })
}

fn decode_record(body: &[u8]) -> Result<Record, WireError> {
    let r = &mut Reader::new(body);
    match r.get_u8()? {
        MARKER => {
            let version = r.get_u8()?;
            if !(1..=FORMAT_VERSION).contains(&version) {
                return Err(WireError::Invalid(format!("entry log format {version}")));
            }
            let mut marker = Marker {
                index: r.get_u64()?,
                term: r.get_u64()?,
                end_offset: r.get_i64()?,
                end_epoch: r.get_i32()?,
                vote: vote_of(r)?,
                self_id: r.get_u64()?,
                incarnation: if version > 1 { r.get_u64()? } else { 0 },
                joining: version > 1 && r.get_bool()?,
                peers: Vec::new(),
                recovered_index: 0,
            };
            for _ in 0..r.get_len(CLASSIC)?.unwrap_or(0) {
                let peer = Peer { raft_id: r.get_u64()?, node_id: r.get_i32()?, directory_id: r.get_uuid()? };
                marker.peers.push(peer);
            }
            if r.remaining() > 0 {
                marker.recovered_index = r.get_u64()?;
            }
            Ok(Record::Marker(marker))
        }
        ENTRY => {
            let entry_type = entry_type_from(r.get_u8()?)?;
            let mut entry = Entry { entry_type, index: r.get_u64()?, term: r.get_u64()?, ..Entry::default() };
            let context: Bytes = r.get_blob(CLASSIC)?;
            entry.context = context;
            entry.data = r.get_blob(CLASSIC)?;
            Ok(Record::Entry(entry))
        }
        VOTE => Ok(Record::Vote(vote_of(r)?)),
        JOINING => Ok(Record::Joining(r.get_bool()?)),
        DIR_ENTRY_SYNCED => Ok(Record::DirEntrySynced),
        other => Err(WireError::Invalid(format!("entry log record {other}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::rng::Rng;
    use ottla_disk::{DiskStorage, SimStorage, SyncMode};

    fn entry(index: u64, term: u64, data: &'static [u8]) -> Entry {
        Entry { index, term, data: Bytes::from_static(data), ..Entry::default() }
    }

    fn marker() -> Marker {
        Marker {
            index: 4,
            term: 2,
            end_offset: 17,
            end_epoch: 2,
            vote: Vote { term: 2, vote: 1, commit: 4 },
            self_id: 1,
            incarnation: 77,
            joining: false,
            peers: vec![Peer { raft_id: 1, node_id: 0, directory_id: Uuid::from_u128(9) }],
            recovered_index: 4,
        }
    }

    fn disk() -> Arc<dyn Storage> {
        Arc::new(DiskStorage::new(SyncMode::Durable))
    }

    #[test]
    fn entries_and_votes_survive_reopening() {
        let dir = tempfile::tempdir().unwrap();
        assert!(EntryLog::open(disk(), dir.path()).unwrap().is_none());
        let mut log = EntryLog::create(disk(), dir.path(), &marker()).unwrap();
        log.vote(Vote { term: 3, vote: 1, commit: 4 }).unwrap();
        log.append(&[entry(5, 3, b""), entry(6, 3, b"a"), entry(7, 3, b"b")]).unwrap();
        log.write().unwrap();
        log.sync().unwrap();
        assert_eq!(log.syncs(), 2, "the file and its directory entry are synced");
        log.append(&[entry(6, 4, b"c")]).unwrap();
        log.joining(true).unwrap();
        log.write().unwrap();
        log.sync().unwrap();
        assert_eq!(log.syncs(), 3);
        let (_, found) = EntryLog::open(disk(), dir.path()).unwrap().unwrap();
        assert_eq!(found.marker, marker());
        assert_eq!(found.vote, Vote { term: 3, vote: 1, commit: 4 });
        assert_eq!(found.entries, [entry(5, 3, b""), entry(6, 4, b"c")], "an entry replaces what follows");
        assert!(found.joining);
    }

    #[test]
    fn directory_entry_is_synced_unless_recorded_as_synced() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = EntryLog::create(disk(), dir.path(), &marker()).unwrap();
        log.append(&[entry(5, 3, b"a")]).unwrap();
        log.write().unwrap();
        let syncs_of_next = || {
            let (mut log, _) = EntryLog::open(disk(), dir.path()).unwrap().unwrap();
            log.sync().unwrap();
            log.write().unwrap();
            log.syncs()
        };
        assert_eq!(syncs_of_next(), 2, "the process ended before the first sync");
        assert_eq!(syncs_of_next(), 1);
    }

    #[test]
    fn file_created_by_a_killed_process_is_durable_after_the_next_sync() {
        for seed in 0..20 {
            let disk = SimStorage::new();
            let storage: Arc<dyn Storage> = Arc::new(disk.clone());
            let dir = Path::new("/");
            EntryLog::create(storage.clone(), dir, &marker()).unwrap();
            disk.kill();
            let (mut log, _) = EntryLog::open(storage.clone(), dir).unwrap().unwrap();
            log.append(&[entry(5, 3, b"a")]).unwrap();
            log.write().unwrap();
            log.sync().unwrap();
            disk.crash(&mut Rng::from_seed(seed));
            let (_, found) = EntryLog::open(storage, dir).unwrap().expect("the file");
            assert_eq!(found.entries, [entry(5, 3, b"a")]);
        }
    }

    #[test]
    fn tail_torn_at_any_byte_is_truncated() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = EntryLog::create(disk(), dir.path(), &marker()).unwrap();
        let marker_len = log.len;
        log.append(&[entry(5, 3, b"abc")]).unwrap();
        log.write().unwrap();
        let path = dir.path().join(&log.name);
        let bytes = std::fs::read(&path).unwrap();
        for len in 0..bytes.len() {
            std::fs::write(&path, &bytes[..len]).unwrap();
            let found = EntryLog::open(disk(), dir.path()).unwrap();
            assert_eq!(found.is_some(), len as u64 >= marker_len, "{len}");
            if let Some((log, found)) = found {
                assert!(found.entries.is_empty());
                assert_eq!(log.len, marker_len);
            }
        }
        for at in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[at] ^= 1;
            std::fs::write(&path, &bad).unwrap();
            let found = EntryLog::open(disk(), dir.path()).unwrap();
            assert!(found.is_none_or(|(_, found)| found.entries.is_empty()), "bit flip at {at}");
        }
    }

    #[test]
    fn a_file_is_also_replaced_by_one_that_begins_at_the_same_index() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = EntryLog::create(disk(), dir.path(), &marker()).unwrap();
        let next = Marker { term: 3, end_offset: 16, ..marker() };
        log.replace(&next, &[]).unwrap();
        assert_eq!(EntryLog::open(disk(), dir.path()).unwrap().unwrap().1.marker, next);
    }

    #[test]
    fn replaced_file_continues_after_its_marker() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = EntryLog::create(disk(), dir.path(), &marker()).unwrap();
        log.append(&[entry(5, 3, b"a"), entry(6, 3, b"b")]).unwrap();
        log.write().unwrap();
        let next = Marker { index: 5, term: 3, end_offset: 20, ..marker() };
        log.replace(&next, &[entry(6, 3, b"b")]).unwrap();
        log.append(&[entry(7, 3, b"c")]).unwrap();
        log.write().unwrap();
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
        let (_, found) = EntryLog::open(disk(), dir.path()).unwrap().unwrap();
        assert_eq!(found.marker, next);
        assert_eq!(found.entries, [entry(6, 3, b"b"), entry(7, 3, b"c")]);
    }
}
