//! Whether the indexes of a segment can be used as they were found.

use crate::log::error::{LogError, ReadError, log_error_of_read};
use crate::log::index::{OffsetEntry, TimeEntry};
use crate::log::segment::Segment;
use ottla_record::batch::RECORD_BATCH_OVERHEAD;

/// The most bytes after the last entry of an index that [`index_is_complete`] accepts.
const MAX_UNINDEXED_BYTES: u64 = 4 << 20;

/// Whether a segment's indexes can be used as they are. `next` is where the next segment begins; offset and time
/// entries are read only for the last segment.
pub(in crate::log) fn index_is_sane(segment: &Segment, next: Option<i64>) -> Result<bool, LogError> {
    let size = segment.size();
    let thorough = next.is_none();
    let sane = segment.with_indexes(|indexes, files| {
        if indexes.offset.has_partial_entry() || indexes.time.has_partial_entry() {
            return Ok(false);
        }
        if !indexes.txn.is_sane(files, segment.base_offset..next.unwrap_or(i64::MAX))? {
            return Ok(false);
        }
        if size == 0 {
            return Ok(indexes.offset.entries() == 0 && indexes.time.entries() == 0);
        }
        let most = size / RECORD_BATCH_OVERHEAD as u64 + 1;
        let fits = |entries: u32| u64::from(entries) <= most;
        if !indexes.offset.exists() || !indexes.time.exists() {
            return Ok(false);
        }
        if !fits(indexes.offset.entries()) || !fits(indexes.time.entries()) {
            return Ok(false);
        }
        let entries = indexes.offset.entries();
        if thorough && entries > 0 {
            let last = OffsetEntry::decode(&indexes.offset.entry(files, entries - 1)?);
            // Preallocated space reads as zeros.
            if last.relative_offset < 0 || last.position <= 0 || u64::try_from(last.position).is_ok_and(|p| p >= size) {
                return Ok(false);
            }
        }
        let entries = indexes.time.entries();
        if thorough && entries > 0 {
            let first = TimeEntry::decode(&indexes.time.entry(files, 0)?);
            let last = TimeEntry::decode(&indexes.time.entry(files, entries - 1)?);
            let is_unused = entries > 1 && last == (TimeEntry { timestamp: 0, relative_offset: 0 });
            if last.timestamp < first.timestamp || last.relative_offset < 0 || is_unused {
                return Ok(false);
            }
        }
        Ok(true)
    })?;
    Ok(sane)
}

/// Reads both indexes completely, and checks that their entries increase, point into the segment and reach its end. The
/// segment must not extend beyond `end`, as it may if a crash has undone a truncation.
pub(in crate::log) fn index_is_complete(segment: &Segment, end: i64) -> Result<bool, LogError> {
    let size = segment.size();
    let (last_position, max) = {
        let ends = segment.with_indexes(|indexes, files| {
            let mut last: Option<OffsetEntry> = None;
            for entry in indexes.offset.all(files)? {
                let entry = OffsetEntry::decode(&entry);
                let inside = u64::try_from(entry.position).is_ok_and(|p| p < size);
                let after =
                    last.is_none_or(|l| entry.relative_offset > l.relative_offset && entry.position > l.position);
                if !inside || !after || entry.relative_offset < 0 {
                    return Ok(None);
                }
                last = Some(entry);
            }
            let mut max: Option<TimeEntry> = None;
            for entry in indexes.time.all(files)? {
                let entry = TimeEntry::decode(&entry);
                let after =
                    max.is_none_or(|m| entry.timestamp > m.timestamp && entry.relative_offset >= m.relative_offset);
                if !after || entry.relative_offset < 0 {
                    return Ok(None);
                }
                max = Some(entry);
            }
            Ok(Some((last.map_or(0, |e| u64::try_from(e.position).unwrap_or(0)), max)))
        })?;
        let Some(ends) = ends else { return Ok(false) };
        ends
    };
    // Batches after the last entry are found by a walk; a long one means that entries are missing. The last batch
    // may be of any size.
    let found = segment.read_end().map_err(log_error_of_read)?;
    if found.last.map_or(size, |last| last.position).saturating_sub(last_position) > MAX_UNINDEXED_BYTES {
        return Ok(false);
    }
    let known = max.map_or(-1, |m| m.timestamp);
    let from = match max {
        Some(m) => match segment.locate(segment.base_offset + i64::from(m.relative_offset), size) {
            Err(ReadError::Corrupt { .. }) => return Ok(false),
            found => found.map_err(log_error_of_read)?,
        },
        None => None,
    };
    // The entry refers to a batch that no longer exists.
    if from.map_or(-1, |b| b.header.max_timestamp) != known {
        return Ok(false);
    }
    let mut walked = from.map_or(0, |b| b.position);
    let mut scan = segment.scan(walked, size).map_err(log_error_of_read)?;
    loop {
        match scan.next() {
            Ok(Some(batch)) if batch.header.max_timestamp > known => return Ok(false),
            Ok(Some(batch)) => walked = batch.position + batch.header.size_in_bytes() as u64,
            Ok(None) => break,
            Err(ReadError::Storage(error)) => return Err(error.into()),
            Err(_) => return Ok(false),
        }
    }
    // The remains of a failed write may follow the flushed batches.
    if walked != size {
        return Ok(false);
    }
    Ok(found.next_offset <= end)
}
