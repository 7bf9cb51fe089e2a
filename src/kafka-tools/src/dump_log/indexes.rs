//! Dumps offset and time indexes and verifies their entries against the log, or runs a broker's startup sanity check.

use super::segment::{Batch, Segment};
use super::{Finding, Findings, absolute, base_offset, stem};
use crate::failure::{Exception, Outcome};
use crate::jopt::Options;
use crate::properties;
use ottla_base::wire::{Reader, Source, WireError};
use ottla_record::batch::NO_TIMESTAMP;
use std::path::Path;

pub(super) fn dump_offsets(path: &str, options: &Options, findings: &mut Findings) -> Outcome {
    let bytes_max = options.number::<i32>("max-message-size")?.unwrap_or(i32::MAX).max(0) as u64;
    let log = Segment::open(&sibling(path, "log")?)?;
    let index = Index::read(path, IndexKind::Positions)?;
    if index.entries.is_empty() {
        outln!("{path} is empty.");
        return Ok(());
    }
    if options.has("index-sanity-check") {
        return index.check(path);
    }
    for &Entry { offset, value: position } in index.written() {
        let start = start(position, &log)?;
        let missing = || {
            let message = format!("No complete batch of at most {bytes_max} bytes is at position {position}.");
            Exception::new("java.util.NoSuchElementException", message)
        };
        let found = log.batch_at(start, start + bytes_max)?.ok_or_else(missing)?.header.last_offset();
        if found != offset {
            findings.add(Finding::OffsetMismatch, path, (offset, found));
        }
        if !options.has("verify-index-only") {
            outln!("offset: {offset} position: {position}");
        }
    }
    Ok(())
}

pub(super) fn dump_times(path: &str, options: &Options, findings: &mut Findings) -> Outcome {
    let log = Segment::open(&sibling(path, "log")?)?;
    let positions = Index::read(&sibling(path, "index")?, IndexKind::Positions)?;
    let index = Index::read(path, IndexKind::Times)?;
    if options.has("index-sanity-check") {
        return index.check(path);
    }
    let (positions, mut previous) = (positions.written(), NO_TIMESTAMP);
    for &Entry { offset, value: timestamp } in index.written() {
        match batch_with(offset, &log, positions)? {
            Some(batch) if batch.header.last_offset() == offset => {
                let found = latest_time(&batch)?;
                if found != timestamp {
                    findings.add(Finding::TimeMismatch, path, (timestamp, found));
                }
                if previous >= timestamp {
                    findings.add(Finding::TimeOutOfOrder, path, (timestamp, previous));
                }
            }
            other => {
                findings.add(Finding::OffsetNotFound, path, (offset, other.map_or(-1, |it| it.header.last_offset())))
            }
        }
        if !options.has("verify-index-only") {
            outln!("timestamp: {timestamp} offset: {offset}");
        }
        previous = timestamp;
    }
    Ok(())
}

/// Returns the path of the same segment's file with this suffix.
fn sibling(path: &str, suffix: &str) -> Result<String, Exception> {
    base_offset(path)?;
    Ok(Path::new(&absolute(path)).with_file_name(format!("{}.{suffix}", stem(path))).display().to_string())
}

fn start(position: i64, log: &Segment) -> Result<u64, Exception> {
    let outside =
        || Exception::illegal_argument(format!("Invalid position: {position} in a log of {} bytes", log.size));
    u64::try_from(position).ok().filter(|start| *start <= log.size).ok_or_else(outside)
}

/// Returns the first batch whose last offset is at least `offset`.
fn batch_with(offset: i64, log: &Segment, positions: &[Entry]) -> Outcome<Option<Batch>> {
    let before = &positions[..positions.partition_point(|entry| entry.offset <= offset)];
    let mut position = start(before.last().map_or(0, |entry| entry.value), log)?;
    loop {
        match log.batch_at(position, log.size)? {
            Some(batch) if batch.header.last_offset() < offset => position += batch.bytes.len() as u64,
            found => return Ok(found),
        }
    }
}

/// Returns the largest timestamp of the records, without trusting the batch header.
fn latest_time(batch: &Batch) -> Outcome<i64> {
    let mut latest = NO_TIMESTAMP;
    batch.for_each(&mut |base, record| {
        latest = latest.max(base.record_timestamp(record.timestamp_delta));
        Ok(())
    })?;
    Ok(latest)
}

/// The type of an index file. The discriminant is the size of an entry in bytes.
#[derive(Clone, Copy)]
enum IndexKind {
    Positions = 8,
    Times = 12,
}

struct Entry {
    offset: i64,
    /// A file position or a timestamp.
    value: i64,
}

struct Index {
    kind: IndexKind,
    base_offset: i64,
    size: usize,
    entries: Vec<Entry>,
}

impl Index {
    fn read(path: &str, kind: IndexKind) -> Result<Index, Exception> {
        let (base_offset, bytes) = (base_offset(path)?, properties::read(path)?);
        let mut reader = Reader::new(&bytes);
        let offset = |relative: i32| base_offset.wrapping_add(relative.into());
        let mut next = || -> Result<Entry, WireError> {
            Ok(match kind {
                IndexKind::Positions => Entry { offset: offset(reader.get_i32()?), value: reader.get_i32()?.into() },
                IndexKind::Times => Entry { value: reader.get_i64()?, offset: offset(reader.get_i32()?) },
            })
        };
        Ok(Index { kind, base_offset, size: bytes.len(), entries: std::iter::from_fn(|| next().ok()).collect() })
    }

    /// Returns the entries without the zero padding that Kafka preallocates for an active segment.
    fn written(&self) -> &[Entry] {
        let last = self.entries.iter().skip(1).position(|entry| entry.offset == self.base_offset);
        last.map_or(&self.entries, |last| &self.entries[..=last])
    }

    fn check(&self, path: &str) -> Outcome {
        let file = absolute(path);
        if let Some(message) = self.wrong_end(&file).or_else(|| self.wrong_size(&file)) {
            return Err(Exception::new("org.apache.kafka.storage.internals.log.CorruptIndexException", message).into());
        }
        outln!("{path} passed sanity check.");
        Ok(())
    }

    fn wrong_end(&self, file: &str) -> Option<String> {
        let (first, last) = (self.entries.first()?, self.entries.last()?);
        let (what, found, least) = match self.kind {
            IndexKind::Times if last.value < first.value => ("timestamp", last.value, first.value),
            _ => ("offset", last.offset, self.base_offset),
        };
        let (index, start) = match self.kind {
            IndexKind::Positions => (format!("index found, index file {file}"), "base"),
            IndexKind::Times => (format!("time index found, time index file ({file})"), "first"),
        };
        let fault = format!("the last {what} is {found} which is less than the {start} {what} {least}");
        (found < least).then(|| format!("Corrupt {index} has non-zero size but {fault}"))
    }

    fn wrong_size(&self, file: &str) -> Option<String> {
        let (size, entry) = (self.size, self.kind as usize);
        let index = match self.kind {
            IndexKind::Positions => "Index",
            IndexKind::Times => "Time index",
        };
        let fault = format!("found {size} bytes which is neither positive nor a multiple of {entry}");
        (size % entry != 0).then(|| format!("{index} file {file} is corrupt, {fault}"))
    }
}
