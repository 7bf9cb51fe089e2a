//! The offset index (`.index`) and time index (`.timeindex`) of one segment.
//!
//! New entries stay in memory until there are [`WRITE_BEHIND_BYTES`] of them, the segment rolls or the log is closed.
//! One write then appends them to the file. Losing them is harmless, because the indexes above the recovery point are
//! rebuilt after an unclean shutdown. Unlike Kafka, Ottla does not preallocate the indexes of the active segment. After
//! a roll or a clean shutdown the files are identical to Kafka's.
//!
//! Owned by the segment's mutex; searches in the part that is on disk happen after it has been released.

use super::files::{LogFiles, remove_if_exists};
use super::open_files::FileSlot;
use ottla_disk::{File, OpenMode};
use std::io;
use std::sync::Arc;

/// Pending entries are written once they reach this many bytes. Every busy partition has such buffers, and the time
/// index's doubles to exactly this size.
const WRITE_BEHIND_BYTES: usize = 3072;

/// An index file with entries of `N` bytes, of which the first `on_disk` are in the file and the rest in memory.
#[derive(Debug)]
pub(crate) struct IndexFile<const N: usize> {
    name: String,
    on_disk: u32,
    pending: Vec<u8>,
    pub file: FileSlot,
    /// Whether the file is known to exist.
    exists: bool,
    /// Whether the file has bytes after its last complete entry.
    has_partial_entry: bool,
}

impl<const N: usize> IndexFile<N> {
    /// Creates the state for an index file of `len` bytes. `None` means that the file does not exist yet.
    pub(crate) fn new(name: String, len: Option<u64>) -> IndexFile<N> {
        let on_disk = u32::try_from(len.unwrap_or(0) / N as u64).unwrap_or(u32::MAX);
        IndexFile {
            name,
            on_disk,
            pending: Vec::new(),
            file: FileSlot::default(),
            exists: len.is_some(),
            has_partial_entry: len.is_some_and(|len| len % N as u64 != 0),
        }
    }

    pub(crate) fn entries(&self) -> u32 {
        self.on_disk + self.pending_entries()
    }

    fn pending_entries(&self) -> u32 {
        (self.pending.len() / N) as u32
    }

    pub(crate) fn exists(&self) -> bool {
        self.exists
    }

    /// Whether there are bytes that are not an entry.
    pub(crate) fn has_partial_entry(&self) -> bool {
        self.has_partial_entry
    }

    fn open(&mut self, files: &LogFiles) -> io::Result<Arc<dyn File>> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        // If the file existed and is now missing, its segment was deleted, so it must not be recreated.
        let mode = if self.exists { OpenMode::ReadWrite } else { OpenMode::Create };
        let file = files.open(&self.name, mode)?;
        self.exists = true;
        self.file.set(file.clone(), &files.cache);
        Ok(file)
    }

    pub(crate) fn set_name(&mut self, name: String) {
        self.name = name;
    }

    /// Returns the handle for a sync, if there is anything to sync.
    pub(crate) fn file_to_sync(&mut self, files: &LogFiles) -> io::Result<Option<Arc<dyn File>>> {
        if self.exists { self.open(files).map(Some) } else { Ok(None) }
    }

    pub(crate) fn close(&mut self) {
        self.file.close();
        self.pending.shrink_to_fit();
    }

    /// Adds an entry in memory. Returns whether enough entries are pending to write them.
    pub(crate) fn push(&mut self, entry: [u8; N]) -> bool {
        self.pending.extend_from_slice(&entry);
        self.pending.len() >= WRITE_BEHIND_BYTES
    }

    /// Writes what is pending. The file exists afterwards, even when it is empty.
    pub(crate) fn write_out(&mut self, files: &LogFiles) -> io::Result<()> {
        if self.pending.is_empty() && self.exists {
            return Ok(());
        }
        let file = self.open(files)?;
        if !self.pending.is_empty() {
            let written = file.write_all_at(&self.pending, u64::from(self.on_disk) * N as u64);
            // A write that failed may have left a part of an entry.
            self.has_partial_entry |= written.is_err();
            written?;
            self.on_disk += self.pending_entries();
            self.pending.clear();
        }
        Ok(())
    }

    /// Truncates the file to complete entries, so that leftovers of an earlier process are not read as entries.
    pub(crate) fn trim(&mut self, files: &LogFiles) -> io::Result<()> {
        self.write_out(files)?;
        // The segment is complete. After a rebuild, the buffer is as large as the entire index.
        self.pending = Vec::new();
        if self.has_partial_entry {
            self.open(files)?.set_len(u64::from(self.on_disk) * N as u64)?;
            self.has_partial_entry = false;
        }
        Ok(())
    }

    /// Removes the file, and keeps `entries` in memory only.
    pub(crate) fn withdraw(&mut self, files: &LogFiles, entries: &[[u8; N]]) -> io::Result<()> {
        if self.exists {
            remove_if_exists(files.storage.as_ref(), &files.path(&self.name))?;
        }
        self.file.close();
        *self =
            IndexFile { file: std::mem::take(&mut self.file), ..IndexFile::new(std::mem::take(&mut self.name), None) };
        self.pending = entries.as_flattened().to_vec();
        Ok(())
    }

    /// Keeps the first `entries`.
    pub(crate) fn truncate(&mut self, files: &LogFiles, entries: u32) -> io::Result<()> {
        if entries >= self.on_disk {
            self.pending.truncate((entries - self.on_disk) as usize * N);
            return Ok(());
        }
        self.pending.clear();
        let file = self.open(files)?;
        file.set_len(u64::from(entries) * N as u64)?;
        self.has_partial_entry = false;
        self.on_disk = entries;
        Ok(())
    }

    /// Returns the `n`th entry; precondition `n < entries()`. Leaves no file open, because there may be many closed
    /// segments.
    pub(crate) fn entry(&mut self, files: &LogFiles, n: u32) -> io::Result<[u8; N]> {
        let mut out = [0; N];
        if n >= self.on_disk {
            let at = (n - self.on_disk) as usize * N;
            let slot = self.pending.get(at..at + N).ok_or(io::ErrorKind::UnexpectedEof)?;
            out.copy_from_slice(slot);
        } else {
            let was_open = self.file.get().is_some();
            self.open(files)?.read_exact_at(&mut out, u64::from(n) * N as u64)?;
            if !was_open {
                self.file.close();
            }
        }
        Ok(out)
    }

    /// Returns all entries, with a single read of the file.
    pub(crate) fn all(&mut self, files: &LogFiles) -> io::Result<Vec<[u8; N]>> {
        let mut bytes = vec![0; self.on_disk as usize * N];
        if self.on_disk > 0 {
            self.open(files)?.read_exact_at(&mut bytes, 0)?;
        }
        bytes.extend_from_slice(&self.pending);
        Ok(bytes.as_chunks::<N>().0.to_vec())
    }

    /// Returns the number of entries for which `before` holds. These must precede all other entries.
    pub(crate) fn partition_point(
        &mut self,
        files: &LogFiles,
        mut before: impl FnMut(&[u8; N]) -> bool,
    ) -> io::Result<u32> {
        if self.on_disk > 0 {
            self.open(files)?;
        }
        let mut low = 0;
        let mut high = self.entries();
        while low < high {
            let middle = low + (high - low) / 2;
            if before(&self.entry(files, middle)?) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }

    /// Prepares a search that runs without the lock. Returns the largest pending entry for which `before` holds, or
    /// else the file and its number of entries.
    pub(crate) fn search(
        &mut self,
        files: &LogFiles,
        mut before: impl FnMut(&[u8; N]) -> bool,
    ) -> io::Result<Search<N>> {
        let (pending, _) = self.pending.as_chunks::<N>();
        let count = pending.partition_point(|entry| before(entry));
        if let Some(entry) = count.checked_sub(1).and_then(|i| pending.get(i)) {
            return Ok(Search::Found(*entry));
        }
        if self.on_disk == 0 {
            return Ok(Search::Nothing);
        }
        Ok(Search::InFile(self.open(files)?, self.on_disk))
    }
}

/// Once a search has narrowed to this many bytes, it reads them at once.
const PAGE_BYTES: usize = 4096;

#[derive(Debug)]
pub(crate) enum Search<const N: usize> {
    Found([u8; N]),
    /// No entry qualifies.
    Nothing,
    /// Search this many entries at the start of the file.
    InFile(Arc<dyn File>, u32),
}

impl<const N: usize> Search<N> {
    /// Returns the largest entry for which `before` holds.
    pub(crate) fn finish(self, mut before: impl FnMut(&[u8; N]) -> bool) -> io::Result<Option<[u8; N]>> {
        let (file, entries) = match self {
            Search::Found(entry) => return Ok(Some(entry)),
            Search::Nothing => return Ok(None),
            Search::InFile(file, entries) => (file, entries),
        };
        let mut low = 0;
        let mut high = entries;
        let mut best = None;
        while (high - low) as usize * N > PAGE_BYTES {
            let middle = low + (high - low) / 2;
            let mut entry = [0; N];
            file.read_exact_at(&mut entry, u64::from(middle) * N as u64)?;
            if before(&entry) {
                best = Some(entry);
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        let mut page = [0; PAGE_BYTES];
        let page = &mut page[..(high - low) as usize * N];
        file.read_exact_at(page, u64::from(low) * N as u64)?;
        let (rest, _) = page.as_chunks::<N>();
        Ok(rest[..rest.partition_point(before)].last().copied().or(best))
    }
}

/// An entry of the offset index: the last offset of a batch, relative to the segment, and where the batch starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OffsetEntry {
    pub relative_offset: i32,
    pub position: i32,
}

impl OffsetEntry {
    pub(crate) fn encode(self) -> [u8; 8] {
        let mut out = [0; 8];
        out[..4].copy_from_slice(&self.relative_offset.to_be_bytes());
        out[4..].copy_from_slice(&self.position.to_be_bytes());
        out
    }

    pub(crate) fn decode(bytes: &[u8; 8]) -> OffsetEntry {
        let [a, b, c, d, e, f, g, h] = *bytes;
        OffsetEntry { relative_offset: i32::from_be_bytes([a, b, c, d]), position: i32::from_be_bytes([e, f, g, h]) }
    }
}

/// An entry of the time index: the largest timestamp so far and the last offset of the batch that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeEntry {
    pub timestamp: i64,
    pub relative_offset: i32,
}

impl TimeEntry {
    pub(crate) fn encode(self) -> [u8; 12] {
        let mut out = [0; 12];
        out[..8].copy_from_slice(&self.timestamp.to_be_bytes());
        out[8..].copy_from_slice(&self.relative_offset.to_be_bytes());
        out
    }

    pub(crate) fn decode(bytes: &[u8; 12]) -> TimeEntry {
        let (mut timestamp, mut relative) = ([0; 8], [0; 4]);
        timestamp.copy_from_slice(&bytes[..8]);
        relative.copy_from_slice(&bytes[8..]);
        TimeEntry { timestamp: i64::from_be_bytes(timestamp), relative_offset: i32::from_be_bytes(relative) }
    }
}
