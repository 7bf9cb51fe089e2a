//! Finds the next batch after corrupt bytes, and saves truncated bytes in separate files.
//!
//! Those files are named `aside-<offset>.<n>` and lie in the partition's directory. Neither Kafka nor Ottla treats them
//! as part of the log. They remain until the directory is deleted or an operator removes them.

use crate::log::error::StorageError;
use crate::log::files::{LOG_SUFFIX, LogFiles, file_name};
use crate::log::reader::BatchPosition;
use ottla_disk::{File, OpenMode};
use ottla_record::batch::{BatchHeader, HEADER_SIZE_UP_TO_MAGIC, LENGTH_OFFSET, LOG_OVERHEAD, RECORD_BATCH_OVERHEAD};
use std::io;
use std::ops::Range;

/// The number of bytes read at a time.
const PIECE: usize = 1 << 20;
/// The smallest unit that a disk writes.
const SECTOR_BYTES: u64 = 512;
/// The smallest message of any format.
const BATCH_BYTES_MIN: u64 = 26;

/// The size of a transaction marker that compaction has not emptied.
pub(in crate::log) const MARKER_BYTES: usize = 78;

/// Whether a header, which may have a flipped bit or be zeroed after its length, can be that of a transaction's marker.
pub(in crate::log) fn may_be_marker(header: &BatchHeader) -> bool {
    (header.is_control() && header.has_producer_id()) || header.size_in_bytes() == MARKER_BYTES
}

/// Returns the position of the next intact batch after the corruption at `position`. It must have a valid CRC and an
/// offset of at least `next_offset`. The search starts within the batch at `from`, whose length may be the corrupt
/// field. It covers `reach` bytes, and stops at `size`.
pub(in crate::log) fn next_intact_batch(
    file: &dyn File,
    (from, position): (u64, u64),
    size: u64,
    next_offset: i64,
    reach: u64,
) -> io::Result<Option<u64>> {
    // Usually the corrupt batch's length is right, and intact batches before its end are just record contents. But if
    // they lead exactly to that end, the length itself is corrupt.
    let stated = match stated_end(file, position, size)? {
        Some(end) if end == size || intact_batch_at(file, end, size, next_offset)?.is_some() => Some(end),
        _ => None,
    };
    let end = stated.unwrap_or_else(|| size.min(from.saturating_add(reach)));
    let mut start = from + 1;
    let mut buffer = Vec::new();
    while start + BATCH_BYTES_MIN <= end {
        buffer.resize(PIECE.min(usize::try_from(end - start).unwrap_or(PIECE)), 0);
        file.read_exact_at(&mut buffer, start)?;
        // Skip zeros: files that Kafka preallocated end with many.
        if buffer.iter().any(|byte| *byte != 0) {
            for (i, magic) in buffer.iter().skip(HEADER_SIZE_UP_TO_MAGIC - 1).enumerate() {
                let at = start + i as u64;
                if (0..=2).contains(magic)
                    && is_plausible(buffer.get(i..).unwrap_or(&[]), next_offset)
                    && intact_batch_at(file, at, size, next_offset)?.is_some()
                    && (stated.is_none() || leads_to(file, at, end)?)
                {
                    return Ok(Some(at));
                }
            }
        }
        if buffer.len() < PIECE {
            break;
        }
        start += (PIECE - RECORD_BATCH_OVERHEAD) as u64;
    }
    Ok(stated.filter(|end| *end < size))
}

fn stated_end(file: &dyn File, position: u64, size: u64) -> io::Result<Option<u64>> {
    if position + BATCH_BYTES_MIN > size {
        return Ok(None);
    }
    let mut length = [0; 4];
    file.read_exact_at(&mut length, position + LENGTH_OFFSET as u64)?;
    let length = u64::try_from(i32::from_be_bytes(length)).unwrap_or(0);
    let end = position + LOG_OVERHEAD as u64 + length;
    Ok((end >= position + BATCH_BYTES_MIN && end <= size).then_some(end))
}

/// Whether the batches from `position` on end at `end`.
fn leads_to(file: &dyn File, mut position: u64, end: u64) -> io::Result<bool> {
    while position < end {
        match header_at(file, position, end)? {
            Some(header) => position += header.size_in_bytes() as u64,
            None => return Ok(false),
        }
    }
    Ok(position == end)
}

pub(in crate::log) fn header_at(file: &dyn File, position: u64, size: u64) -> io::Result<Option<BatchHeader>> {
    let mut head = [0; RECORD_BATCH_OVERHEAD];
    let there = RECORD_BATCH_OVERHEAD.min(usize::try_from(size.saturating_sub(position)).unwrap_or(usize::MAX));
    let head = head.get_mut(..there).unwrap_or(&mut []);
    file.read_exact_at(head, position)?;
    Ok(BatchHeader::parse_stored(head).ok())
}

/// Checks the offset and the length cheaply.
fn is_plausible(bytes: &[u8], next_offset: i64) -> bool {
    let Some(offset) = bytes.first_chunk().map(|b| i64::from_be_bytes(*b)) else { return false };
    let length = bytes.get(LENGTH_OFFSET..).and_then(|b| b.first_chunk()).map_or(0, |b| i32::from_be_bytes(*b));
    let distance = offset.wrapping_sub(next_offset);
    (0..=i64::from(i32::MAX)).contains(&distance) && length >= BATCH_BYTES_MIN as i32 - LOG_OVERHEAD as i32
}

/// Returns the header of the batch at `position`, if it is intact and its offset is plausible.
pub(in crate::log) fn intact_batch_at(
    file: &dyn File,
    position: u64,
    size: u64,
    next_offset: i64,
) -> io::Result<Option<BatchHeader>> {
    let Some(header) = header_at(file, position, size)? else { return Ok(None) };
    let distance = header.base_offset.wrapping_sub(next_offset);
    let end = position + header.size_in_bytes() as u64;
    if !(0..=i64::from(i32::MAX)).contains(&distance) || header.last_offset_delta < 0 || end > size {
        return Ok(None);
    }
    Ok(BatchPosition { header, position }.verify(file)?.is_ok().then_some(header))
}

/// Whether a sector of `bytes`, or its part within them, is all zeros: the mark of a write that a power failure tore.
pub(in crate::log) fn has_unwritten_sector(file: &dyn File, bytes: Range<u64>) -> io::Result<bool> {
    let mut sector = [0; SECTOR_BYTES as usize];
    let mut start = bytes.start;
    while start < bytes.end {
        let end = (start + 1).next_multiple_of(SECTOR_BYTES).min(bytes.end);
        let part = &mut sector[..(end - start) as usize];
        file.read_exact_at(part, start)?;
        if part.iter().all(|byte| *byte == 0) {
            return Ok(true);
        }
        start = end;
    }
    Ok(false)
}

/// Proof that the records from the offset `from` on are saved and synced in `aside-*` files.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct KeptAside {
    pub from: i64,
}

/// Returns the size of a log's `aside-*` files; 0 if its directory cannot be listed.
pub(in crate::log) fn aside_bytes(files: &LogFiles) -> u64 {
    let entries = files.storage.read_dir(&files.dir()).unwrap_or_default();
    entries.iter().filter(|entry| entry.name.starts_with("aside-")).map(|entry| entry.len).sum()
}

/// Returns an unused `aside-*` file name for `offset`.
fn free_name(files: &LogFiles, offset: i64) -> String {
    let mut n = 0u32;
    loop {
        let name = format!("aside-{offset:020}.{n}");
        if !files.storage.exists(&files.path(&name)) {
            return name;
        }
        n += 1;
    }
}

/// Copies a segment's file from `position` on, where `offset` was expected, and syncs the copy so that the segment may
/// be truncated.
pub(in crate::log) fn copy_aside(
    files: &LogFiles,
    file: &dyn File,
    position: u64,
    size: u64,
    offset: i64,
) -> Result<(), StorageError> {
    let name = free_name(files, offset);
    // Both Ottla and Kafka remove files with this suffix at startup.
    let unfinished = "aside.deleted";
    let copy = || -> io::Result<()> {
        let to = files.open(unfinished, OpenMode::Create)?;
        to.set_len(0)?;
        let mut buffer = Vec::new();
        let mut at = position;
        while at < size {
            buffer.resize(PIECE.min(usize::try_from(size - at).unwrap_or(PIECE)), 0);
            file.read_exact_at(&mut buffer, at)?;
            to.write_all_at(&buffer, at - position)?;
            at += buffer.len() as u64;
        }
        to.sync()?;
        files.storage.rename(&files.path(unfinished), &files.path(&name))?;
        files.sync_dir()
    };
    copy().map_err(|e| files.error(unfinished, e))?;
    tracing::error!(
        "The records that are truncated from the log at offset {offset} are saved in {}. They are not served, and \
         retention does not delete the file. Remove it when you no longer need them.",
        files.path(&name).display()
    );
    Ok(())
}

/// Renames a segment's log file to `aside-*`, and returns its new name. The caller syncs the directory.
pub(in crate::log) fn rename_aside(files: &LogFiles, base_offset: i64) -> Result<String, StorageError> {
    let from = file_name(base_offset, LOG_SUFFIX);
    let name = free_name(files, base_offset);
    files.storage.rename(&files.path(&from), &files.path(&name)).map_err(|e| files.error(&from, e))?;
    tracing::error!(
        "Segment {from} is no longer part of the log, and is saved as {}. Its records are not served, and retention \
         does not delete the file. Remove it when you no longer need them.",
        files.path(&name).display()
    );
    Ok(name)
}
