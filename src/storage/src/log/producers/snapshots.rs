//! The producer snapshot files (`.snapshot`): Kafka's format, and writing and removing them. `restore` loads them.

use super::{BatchMetadata, ProducerStateEntry, ProducerStateManager};
use crate::log::MAX_OFFSET;
use crate::log::files::{LogFiles, SNAPSHOT_SUFFIX, file_name, offset_of_name, remove_if_exists, rename_if_exists};
use ottla_base::wire::{CLASSIC, Reader, Source};
use ottla_disk::{Failure, OpenMode};
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

impl ProducerStateManager {
    /// Keeps the snapshots at segment starts and the newest one above them (`removeStraySnapshots`).
    /// Precondition: `base_offsets` is sorted.
    pub(crate) fn remove_stray_snapshots(&mut self, files: &LogFiles, base_offsets: &[i64]) -> io::Result<()> {
        let strays: Vec<i64> =
            self.snapshots.iter().copied().filter(|s| base_offsets.binary_search(s).is_err()).collect();
        let max_base = base_offsets.last().copied();
        let keep = strays.last().copied().filter(|s| max_base.is_none_or(|base| *s >= base));
        for stray in strays {
            if Some(stray) != keep {
                self.snapshots.remove(&stray);
                remove_snapshot(files, stray)?;
            }
        }
        Ok(())
    }

    /// Writes a snapshot of the state at [`Self::map_end_offset`], unless there is one. Not synced; returns the file's
    /// name. On a full disk it is skipped, and the next startup has more to replay.
    pub(crate) fn take_snapshot(&mut self, files: &LogFiles) -> io::Result<Option<String>> {
        let offset = self.last_map_offset;
        let is_redundant = self.producers.is_empty() && self.snapshots.is_empty() && offset <= self.start_offset;
        if offset == 0 || is_redundant || self.has_snapshot(offset) {
            return Ok(None);
        }
        let name = file_name(offset, SNAPSHOT_SUFFIX);
        let bytes = encode_snapshot(self.producers());
        let written = files.open(&name, OpenMode::Create).and_then(|file| {
            file.set_len(0)?;
            file.write_all_at(&bytes, 0)
        });
        match written {
            Ok(()) => {
                self.snapshots.insert(offset);
                Ok(Some(name))
            }
            Err(error) if matches!(Failure::of(&error), Failure::Space) => {
                tracing::warn!(
                    "Cannot write the producer snapshot of {} at offset {offset}: the disk is full. No records are \
                     affected, but the next startup may take longer. Free disk space on that volume.",
                    files.label()
                );
                remove_snapshot(files, offset).map(|()| None)
            }
            Err(error) => Err(error),
        }
    }

    /// Marks the snapshot at `offset` for deletion; returns the file to remove later.
    pub(crate) fn mark_snapshot_deleted(&mut self, files: &LogFiles, offset: i64) -> io::Result<Option<PathBuf>> {
        if !self.snapshots.remove(&offset) {
            return Ok(None);
        }
        let from = files.path(&file_name(offset, SNAPSHOT_SUFFIX));
        let to = files.path(&file_name(offset, ".snapshot.deleted"));
        Ok(rename_if_exists(files.storage.as_ref(), &from, &to)?.then_some(to))
    }
}

pub(super) fn remove_snapshot(files: &LogFiles, offset: i64) -> io::Result<()> {
    remove_if_exists(files.storage.as_ref(), &files.path(&file_name(offset, SNAPSHOT_SUFFIX)))
}

/// Returns the offsets of the snapshot files among `names`.
pub(crate) fn snapshot_offsets<'a>(names: impl Iterator<Item = &'a str>) -> BTreeSet<i64> {
    names.filter(|n| n.ends_with(SNAPSHOT_SUFFIX)).filter_map(offset_of_name).collect()
}

const SNAPSHOT_VERSION: i16 = 1;
const SNAPSHOT_ENTRY_SIZE: usize = 46;

/// Encodes the contents of a producer snapshot file.
pub(crate) fn encode_snapshot<'a>(entries: impl ExactSizeIterator<Item = &'a ProducerStateEntry>) -> Vec<u8> {
    let mut out = Vec::with_capacity(10 + entries.len() * SNAPSHOT_ENTRY_SIZE);
    out.extend_from_slice(&SNAPSHOT_VERSION.to_be_bytes());
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&(entries.len() as i32).to_be_bytes());
    for e in entries {
        out.extend_from_slice(&e.producer_id.to_be_bytes());
        out.extend_from_slice(&e.producer_epoch.to_be_bytes());
        out.extend_from_slice(&e.last_seq().to_be_bytes());
        out.extend_from_slice(&e.last_data_offset().to_be_bytes());
        out.extend_from_slice(&e.batches.last().map_or(0, |b| b.offset_delta).to_be_bytes());
        out.extend_from_slice(&e.last_timestamp.to_be_bytes());
        out.extend_from_slice(&e.coordinator_epoch.to_be_bytes());
        out.extend_from_slice(&e.current_txn_first_offset.unwrap_or(-1).to_be_bytes());
    }
    let crc = crc32c::crc32c(&out[6..]);
    out[2..6].copy_from_slice(&crc.to_be_bytes());
    out
}

/// Decodes a producer snapshot file. Returns `None` if it is corrupt.
pub(crate) fn decode_snapshot(bytes: &[u8]) -> Option<Vec<ProducerStateEntry>> {
    let mut r = Reader::new(bytes);
    if r.get_i16().ok()? != SNAPSHOT_VERSION || r.get_u32().ok()? != crc32c::crc32c(bytes.get(6..)?) {
        return None;
    }
    let count = r.get_len(CLASSIC).ok()??;
    if count != r.remaining() / SNAPSHOT_ENTRY_SIZE {
        return None;
    }
    let mut out = Vec::with_capacity(count);
    for _ in 0..count {
        let mut read = || -> Result<ProducerStateEntry, ottla_base::wire::WireError> {
            let mut entry = ProducerStateEntry::empty(r.get_i64()?);
            entry.producer_epoch = r.get_i16()?;
            let last_seq = r.get_i32()?;
            let last_offset = r.get_i64()?;
            let offset_delta = r.get_i32()?;
            entry.last_timestamp = r.get_i64()?;
            entry.coordinator_epoch = r.get_i32()?;
            entry.current_txn_first_offset = Some(r.get_i64()?).filter(|first| *first >= 0);
            if last_offset >= 0 {
                let timestamp = entry.last_timestamp;
                entry.batches.push(BatchMetadata { last_seq, last_offset, offset_delta, timestamp });
            }
            Ok(entry)
        };
        out.push(read().ok().filter(|entry| entry.last_data_offset() < MAX_OFFSET)?);
    }
    Some(out)
}
