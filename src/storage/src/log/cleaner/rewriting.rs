//! The second pass of a cleaning: groups the segments, and writes the surviving records of each group into a `.cleaned`
//! segment. The log's owner swaps that segment in afterwards.

use super::batches::Batches;
use super::candidate::between;
use super::filter::{self, Filter, FilterError, Kept};
use super::{BUFFER_BYTES, CleanError, Cleaning, classify_sync_error, uncleanable};
use crate::log::error::StorageError;
use crate::log::files::lock;
use crate::log::segment::Segment;
use ottla_disk::File;
use ottla_record::batch::BatchHeader;
use std::sync::Arc;

impl Cleaning {
    /// Groups consecutive segments so that each group fits into one new segment (`groupSegmentsBySize`).
    pub(super) fn group_segments(&mut self) -> Result<(), CleanError> {
        let log = self.log.clone();
        let segments = between(&log, 0, self.end_offset);
        let index_limit = u64::from(self.config.segment_index_bytes);
        let mut sizes = Vec::with_capacity(segments.len());
        for segment in segments {
            let (index, time) = segment.with_indexes(|indexes, _| {
                Ok((u64::from(indexes.offset.entries()) * 8, u64::from(indexes.time.entries()) * 12))
            })?;
            sizes.push([segment.size(), index, time]);
        }
        let mut group: Vec<Arc<Segment>> = Vec::new();
        let mut total = [0u64; 3];
        for (i, (segment, size)) in segments.iter().zip(&sizes).enumerate() {
            let sum = [total[0] + size[0], total[1] + size[1], total[2] + size[2]];
            let next = segments.get(i + 1).map_or(self.candidate.first_uncleanable_offset, |s| s.base_offset);
            let in_range = |first: &Arc<Segment>| next - 1 - first.base_offset <= i64::from(i32::MAX);
            let fits = sum[0] <= u64::from(self.config.segment_bytes)
                && sum[1] <= index_limit
                && sum[2] <= index_limit
                && group.first().is_none_or(|first| size[0] == 0 || in_range(first));
            if !fits && !group.is_empty() {
                self.groups.push_back(std::mem::take(&mut group));
                total = *size;
            } else {
                total = sum;
            }
            group.push(segment.clone());
        }
        if !group.is_empty() {
            self.groups.push_back(group);
        }
        Ok(())
    }

    /// Writes and syncs the new segment for the next group (`cleanSegments`, without the swap).
    pub(super) fn write_group(&mut self, pace: &mut dyn FnMut(usize) -> bool) -> Result<Arc<Segment>, CleanError> {
        let group = self.groups.front().cloned().unwrap_or_default();
        let Some(first) = group.first() else { return Err(CleanError::Aborted) };
        let new = Arc::new(Segment::create_cleaned(self.files.clone(), first.base_offset)?);
        *lock(&self.guard.pending) = Some(new.clone());
        let written = self.write_segment(&new, &group, pace);
        if written.is_err() {
            // An abort may have removed the files, but some may have been created since. Startup would read a leftover
            // `.cleaned` file as an unfinished replacement, and drop `.swap` files whose old segments are already
            // deleted.
            *lock(&self.guard.pending) = Some(new.clone());
        }
        written.map(|()| new)
    }

    fn write_segment(
        &mut self,
        new: &Arc<Segment>,
        group: &[Arc<Segment>],
        pace: &mut dyn FnMut(usize) -> bool,
    ) -> Result<(), CleanError> {
        let mut writer = Writer::new(new.clone(), u64::from(self.config.index_interval_bytes))?;
        for (i, segment) in group.iter().enumerate() {
            let upper = match group.get(i + 1) {
                Some(next) => next.base_offset,
                None => segment.read_next_offset()?,
            };
            self.transactions.add_aborted(self.log.indexed_aborts(segment.base_offset, upper)?);
            tracing::debug!("{}: cleaning segment {} into {}", self.label, segment.base_offset, new.base_offset);
            self.clean_into(segment, &mut writer, pace)?;
        }
        writer.flush()?;
        if writer.unpaced > 0 && !pace(writer.unpaced) {
            return Err(CleanError::Aborted);
        }
        for txn in std::mem::take(&mut self.transactions.retained) {
            new.with_indexes(|indexes, files| indexes.txn.append(files, txn))?;
        }
        new.with_indexes(|indexes, files| indexes.seal(files, new.base_offset))?;
        let written = group.last().map(|s| s.written()).unwrap_or_default();
        new.set_written(written);
        new.sync().and_then(|()| self.sync_dir()).map_err(classify_sync_error)?;
        // Retention uses this time for records without timestamps. A failure is cosmetic.
        let _ = writer.file.set_modified_ms(written.wall_ms);
        new.close_files();
        new.unpin_files();
        self.check()
    }

    /// Copies the records of `segment` that survive compaction to `writer` (`cleanInto`).
    fn clean_into(
        &mut self,
        segment: &Segment,
        writer: &mut Writer,
        pace: &mut dyn FnMut(usize) -> bool,
    ) -> Result<(), CleanError> {
        let filter = Filter {
            map: &self.map,
            last_records: &self.last_records,
            high_watermark: self.log.high_watermark,
            now_ms: self.now_ms,
            purge_limit: self.purge_limit,
            delete_retention_ms: self.config.delete_retention_ms,
        };
        let mut batches = Batches::open(&self.log, segment, segment.base_offset, self.guard.clone())?;
        while let Some((header, batch)) = batches.next(pace)? {
            self.stats.bytes_read += batch.len() as u64;
            let corrupt = |error: FilterError| uncleanable(segment, &header, &error.to_string());
            let upgraded = filter::upgraded(&header, batch).map_err(corrupt)?;
            let (header, batch) =
                upgraded.as_ref().map_or((header, batch), |(header, batch, _)| (*header, batch.as_ref()));
            self.stats.messages_read += u64::try_from(header.record_count).unwrap_or(0);
            let written = match filter.apply(&header, batch, &mut self.transactions).map_err(corrupt)? {
                Kept::Nothing => 0,
                Kept::Unchanged(bytes) => {
                    writer.append(&header, bytes)?;
                    header.record_count
                }
                Kept::Part(bytes, _memory) => {
                    let header = BatchHeader::parse(&bytes).map_err(|error| corrupt(error.into()))?;
                    writer.append(&header, &bytes)?;
                    header.record_count
                }
            };
            if written < header.record_count && filter.may_purge(&header) {
                self.purged_end = header.next_offset();
            }
            self.stats.messages_written += u64::try_from(written).unwrap_or(0);
            // The throttle may sleep, so it must wait until the memory of this batch is free for other jobs.
            batches.since_pace += std::mem::take(&mut writer.unpaced);
        }
        self.stats.bytes_written = self.stats.bytes_written.saturating_add(writer.take_counted());
        Ok(())
    }
}

/// Appends to a `.cleaned` segment.
struct Writer {
    segment: Arc<Segment>,
    file: Arc<dyn File>,
    interval: u64,
    since_index_entry: u64,
    buffer: Vec<u8>,
    size: u64,
    counted: u64,
    /// The bytes written that the throttle has not seen yet.
    unpaced: usize,
}

impl Writer {
    fn new(segment: Arc<Segment>, interval: u64) -> Result<Writer, StorageError> {
        let file = segment.log_file().map_err(|e| segment.error(e))?;
        Ok(Writer {
            segment,
            file,
            interval,
            since_index_entry: 0,
            buffer: Vec::new(),
            size: 0,
            counted: 0,
            unpaced: 0,
        })
    }

    fn append(&mut self, header: &BatchHeader, bytes: &[u8]) -> Result<(), CleanError> {
        let base = self.segment.base_offset;
        let position = self.size;
        if !self.segment.can_hold(header.last_offset()) {
            return Err(uncleanable(&self.segment, header, "too far from the segment's start"));
        }
        let entry = self.since_index_entry > self.interval;
        self.segment.with_indexes(|indexes, files| {
            indexes.observe(files, base, header)?;
            if entry { indexes.add(files, base, header.last_offset(), position) } else { Ok(()) }
        })?;
        if entry {
            self.since_index_entry = 0;
        }
        self.since_index_entry += bytes.len() as u64;
        if self.buffer.len() + bytes.len() > BUFFER_BYTES {
            self.flush()?;
        }
        self.size += bytes.len() as u64;
        if bytes.len() > BUFFER_BYTES {
            self.unpaced += bytes.len();
            return self.write_end(bytes);
        }
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), CleanError> {
        if !self.buffer.is_empty() {
            self.write_end(&self.buffer)?;
            self.unpaced += self.buffer.len();
            self.buffer.clear();
        }
        Ok(())
    }

    /// Writes the last bytes of the segment, which `size` already includes.
    fn write_end(&self, bytes: &[u8]) -> Result<(), CleanError> {
        self.file.write_all_at(bytes, self.size - bytes.len() as u64).map_err(|e| self.segment.error(e))?;
        self.segment.set_size(self.size);
        Ok(())
    }

    /// Returns the number of bytes appended since the last call.
    fn take_counted(&mut self) -> u64 {
        let new = self.size - self.counted;
        self.counted = self.size;
        new
    }
}
