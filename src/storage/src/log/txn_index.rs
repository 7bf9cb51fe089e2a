//! The index of aborted transactions (`.txnindex`) of one segment. The file exists only while it has an entry, so an
//! empty one has lost its content.
//!
//! Owned by the segment's mutex. Entries are read into memory on first use; aborted transactions are few.

use super::files::{LogFiles, remove_if_exists};
use super::open_files::FileSlot;
use super::producers::CompletedTxn;
use ottla_disk::{File, OpenMode};
use std::io;
use std::ops::Range;
use std::sync::Arc;

pub(crate) const ABORTED_TXN_SIZE: usize = 34;

/// A transaction that was aborted (`AbortedTxn`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AbortedTxn {
    pub producer_id: i64,
    pub first_offset: i64,
    /// The offset of the abort marker.
    pub last_offset: i64,
    /// The last stable offset right after the abort.
    pub last_stable_offset: i64,
}

impl AbortedTxn {
    /// Returns the entry for a transaction and the resulting last stable offset; `None` if it was committed.
    pub(crate) fn of((txn, last_stable_offset): (CompletedTxn, i64)) -> Option<AbortedTxn> {
        let CompletedTxn { producer_id, first_offset, last_offset, aborted } = txn;
        aborted.then_some(AbortedTxn { producer_id, first_offset, last_offset, last_stable_offset })
    }

    /// Returns the offset below which every transaction had ended when this marker was written. A stored last stable
    /// offset beyond the marker is not trusted.
    pub(crate) fn decided_below(&self) -> i64 {
        self.last_stable_offset.min(self.last_offset.saturating_add(1))
    }

    /// Encodes the entry in version 0 of the format.
    pub(crate) fn encode(&self) -> [u8; ABORTED_TXN_SIZE] {
        let mut out = [0; ABORTED_TXN_SIZE];
        out[2..10].copy_from_slice(&self.producer_id.to_be_bytes());
        out[10..18].copy_from_slice(&self.first_offset.to_be_bytes());
        out[18..26].copy_from_slice(&self.last_offset.to_be_bytes());
        out[26..34].copy_from_slice(&self.last_stable_offset.to_be_bytes());
        out
    }

    /// Decodes an entry. Returns `None` for a version above 0.
    pub(crate) fn decode(bytes: &[u8; ABORTED_TXN_SIZE]) -> Option<AbortedTxn> {
        let long = |at: usize| {
            let mut out = [0; 8];
            out.copy_from_slice(&bytes[at..at + 8]);
            i64::from_be_bytes(out)
        };
        if i16::from_be_bytes([bytes[0], bytes[1]]) > 0 {
            return None;
        }
        Some(AbortedTxn {
            producer_id: long(2),
            first_offset: long(10),
            last_offset: long(18),
            last_stable_offset: long(26),
        })
    }
}

#[derive(Debug)]
pub(crate) struct TxnIndex {
    name: String,
    exists: bool,
    pub file: FileSlot,
    loaded: Option<Arc<Vec<AbortedTxn>>>,
    /// Whether `loaded` has corrected entries that are not in the file yet.
    is_unwritten: bool,
}

impl TxnIndex {
    pub(crate) fn new(name: String, exists: bool) -> TxnIndex {
        TxnIndex { name, exists, file: FileSlot::default(), loaded: None, is_unwritten: false }
    }

    fn open(&mut self, files: &LogFiles) -> io::Result<Arc<dyn File>> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        let file = files.open(&self.name, OpenMode::Create)?;
        self.exists = true;
        self.file.set(file.clone(), &files.cache);
        Ok(file)
    }

    pub(crate) fn set_name(&mut self, name: String) {
        self.name = name;
    }

    pub(crate) fn file_to_sync(&mut self, files: &LogFiles) -> io::Result<Option<Arc<dyn File>>> {
        if self.exists { self.open(files).map(Some) } else { Ok(None) }
    }

    /// As [`Self::file_to_sync`], but never creates the file: the segment may have been deleted meanwhile.
    pub(crate) fn existing_file(&self, files: &LogFiles) -> io::Result<Option<Arc<dyn File>>> {
        self.exists.then(|| self.file.get().map_or_else(|| files.open(&self.name, OpenMode::ReadWrite), Ok)).transpose()
    }

    pub(crate) fn close(&mut self) {
        self.file.close();
        self.loaded.take_if(|_| !self.is_unwritten);
    }

    fn read(&self, files: &LogFiles) -> io::Result<Vec<u8>> {
        if !self.exists {
            return Ok(Vec::new());
        }
        let file = files.open(&self.name, OpenMode::ReadWrite)?;
        let mut bytes = vec![0; usize::try_from(file.len()?).map_err(|_| io::ErrorKind::FileTooLarge)?];
        file.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }

    /// Truncates the file to `count` entries.
    fn keep(&mut self, files: &LogFiles, count: usize) -> io::Result<()> {
        if count > 0 {
            return self.open(files)?.set_len((count * ABORTED_TXN_SIZE) as u64);
        }
        if self.exists {
            remove_if_exists(files.storage.as_ref(), &files.path(&self.name))?;
            self.exists = false;
            self.file.close();
        }
        Ok(())
    }

    /// Returns all entries. Fails with `InvalidData` if one cannot be decoded.
    pub(crate) fn entries(&mut self, files: &LogFiles) -> io::Result<Arc<Vec<AbortedTxn>>> {
        if let Some(loaded) = &self.loaded {
            return Ok(loaded.clone());
        }
        if !self.exists {
            return Ok(Arc::default());
        }
        let entries: Option<Vec<AbortedTxn>> = decode_all(&self.read(files)?).collect();
        let entries = Arc::new(entries.ok_or(io::ErrorKind::InvalidData)?);
        self.loaded = Some(entries.clone());
        Ok(entries)
    }

    /// Loads and opens the index, so that [`Self::append`] needs no further file descriptor.
    pub(crate) fn prepare(&mut self, files: &LogFiles) -> io::Result<()> {
        self.write_out(files)?;
        let entries = self.entries(files)?;
        self.open(files)?;
        self.loaded = Some(entries);
        Ok(())
    }

    /// Reserves space for `count` more entries, which are then appended or [released](Self::unreserve). The filler has
    /// an invalid version, so after a crash the index is rebuilt.
    pub(crate) fn reserve(&mut self, files: &LogFiles, count: usize) -> io::Result<()> {
        let end = self.entries(files)?.len() * ABORTED_TXN_SIZE;
        self.open(files)?.write_all_at(&vec![0x7f; count * ABORTED_TXN_SIZE], end as u64)
    }

    pub(crate) fn unreserve(&mut self, files: &LogFiles) -> io::Result<()> {
        let count = self.entries(files)?.len();
        self.keep(files, count)
    }

    pub(crate) fn append(&mut self, files: &LogFiles, txn: AbortedTxn) -> io::Result<()> {
        let mut entries = self.entries(files)?;
        let file = self.open(files)?;
        file.write_all_at(&txn.encode(), (entries.len() * ABORTED_TXN_SIZE) as u64)?;
        self.loaded = None;
        Arc::make_mut(&mut entries).push(txn);
        self.loaded = Some(entries);
        Ok(())
    }

    /// Keeps transactions that ended below `offset`.
    pub(crate) fn truncate_to(&mut self, files: &LogFiles, offset: i64) -> io::Result<()> {
        let mut entries = self.entries(files)?;
        if let Some(keep) = entries.iter().position(|txn| txn.last_offset >= offset) {
            if !self.is_unwritten {
                self.keep(files, keep)?;
            }
            self.loaded = None;
            Arc::make_mut(&mut entries).truncate(keep);
            self.loaded = Some(entries);
        }
        Ok(())
    }

    /// Returns the readable entries of a file that may be corrupt.
    pub(crate) fn salvage(&self, files: &LogFiles) -> io::Result<Vec<AbortedTxn>> {
        Ok(decode_all(&self.read(files)?).flatten().collect())
    }

    /// Replaces the entries in memory. The file is unchanged until [`Self::write_out`].
    pub(crate) fn replace(&mut self, entries: Vec<AbortedTxn>) {
        self.loaded = Some(Arc::new(entries));
        self.is_unwritten = true;
    }

    /// Removes a file that cannot be read, and continues without entries.
    pub(crate) fn discard(&mut self, files: &LogFiles) -> io::Result<()> {
        self.keep(files, 0)?;
        self.loaded = None;
        self.is_unwritten = false;
        Ok(())
    }

    /// Writes the entries that [`Self::replace`] has set. Correct entries in the file are not rewritten, because they
    /// may be the only record of a corrupt marker, and rewriting may need disk space. Returns whether it wrote any
    /// entries.
    pub(crate) fn write_out(&mut self, files: &LogFiles) -> io::Result<bool> {
        if !self.is_unwritten {
            return Ok(false);
        }
        let entries = self.entries(files)?;
        let found = self.read(files)?;
        let wanted = entries.iter().flat_map(AbortedTxn::encode).collect::<Vec<u8>>();
        let same = found.iter().zip(&wanted).take_while(|(found, wanted)| found == wanted).count();
        if same < wanted.len() {
            self.open(files)?.write_all_at(&wanted[same..], same as u64)?;
        }
        if found.len() > wanted.len() || wanted.is_empty() {
            self.keep(files, entries.len())?;
        }
        self.is_unwritten = false;
        Ok(same < wanted.len())
    }

    /// Whether the file's content can belong to a segment with these offsets.
    pub(crate) fn is_sane(&mut self, files: &LogFiles, offsets: Range<i64>) -> io::Result<bool> {
        if !self.exists {
            return Ok(true);
        }
        let bytes = self.read(files)?;
        let is_possible = |txn: &AbortedTxn| {
            offsets.contains(&txn.last_offset)
                && (0..txn.last_offset).contains(&txn.first_offset)
                && txn.producer_id >= 0
                && txn.last_stable_offset >= 0
        };
        let entries: Vec<AbortedTxn> = decode_all(&bytes).flatten().filter(is_possible).collect();
        let is_sane = !entries.is_empty()
            && entries.len() * ABORTED_TXN_SIZE == bytes.len()
            && entries.is_sorted_by(|a, b| a.last_offset < b.last_offset);
        if is_sane {
            self.loaded = Some(Arc::new(entries));
        } else {
            tracing::warn!(
                "The transaction index {} is empty or corrupt. It is rebuilt from the log, so no action is needed. If \
                 this happens without a crash, check the disk.",
                files.path(&self.name).display()
            );
        }
        Ok(is_sane)
    }
}

/// Decodes all entries, and ignores a partial one at the end.
fn decode_all(bytes: &[u8]) -> impl Iterator<Item = Option<AbortedTxn>> {
    bytes.as_chunks::<ABORTED_TXN_SIZE>().0.iter().map(AbortedTxn::decode)
}
