//! Walks a batch without holding a large record in memory: its fields are handed out in pieces.

use super::super::record::{BAD_COUNT, BAD_HEADER_COUNT, BAD_HEADER_KEY, BAD_SIZE, MALFORMED, REMAINING, records};
use super::super::{BatchError, BatchHeader, RecordMeta, RecordView};
use super::{RecordStream, unzigzag};
use crate::compression::CompressionType;
use std::ops::ControlFlow;

/// Hands each record of `payload`, the bytes after `header`, to `each`, until that breaks. A compressed record above
/// `whole_bytes_max` is not buffered. The decompressed size has no limit.
pub fn walk(
    header: &BatchHeader,
    payload: &[u8],
    whole_bytes_max: usize,
    mut each: impl FnMut(StreamedRecord<'_, '_>) -> Result<ControlFlow<()>, BatchError>,
) -> Result<ControlFlow<()>, BatchError> {
    if header.compression()? == CompressionType::None {
        for record in records(header, payload) {
            if each(StreamedRecord::Complete(record?))?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        return Ok(ControlFlow::Continue(()));
    }
    let mut stream = RecordStream::of_payload(header, payload, usize::MAX)?;
    for _ in 0..u32::try_from(header.record_count).map_err(|_| BAD_COUNT)? {
        let (prefix, size) = stream.record_size()?;
        let flow = if size <= whole_bytes_max {
            let at = stream.buffer_body(size)?;
            let body = stream.buffer.get(at..at + size).unwrap_or(&[]);
            each(StreamedRecord::Complete(RecordView::parse_body(body, prefix + size)?))?
        } else {
            let mut left = size;
            let flow = each(StreamedRecord::Large(LargeRecord::begin(&mut stream, &mut left)?))?;
            if flow.is_continue() && left > 0 {
                let mut unread =
                    LargeRecord { stream: &mut stream, timestamp_delta: 0, offset_delta: 0, left: &mut left };
                unread.read(&mut |_, _| {})?;
            }
            flow
        };
        if flow.is_break() {
            return Ok(flow);
        }
    }
    if stream.start < stream.end || stream.more(1)? { Err(REMAINING) } else { Ok(ControlFlow::Continue(())) }
}

/// A record of a [`walk`].
#[derive(Debug)]
pub enum StreamedRecord<'r, 's> {
    Complete(RecordView<'r>),
    Large(LargeRecord<'r, 's>),
}

impl StreamedRecord<'_, '_> {
    pub fn offset_delta(&self) -> i32 {
        match self {
            StreamedRecord::Complete(record) => record.offset_delta,
            StreamedRecord::Large(record) => record.offset_delta,
        }
    }

    pub fn timestamp_delta(&self) -> i64 {
        match self {
            StreamedRecord::Complete(record) => record.timestamp_delta,
            StreamedRecord::Large(record) => record.timestamp_delta,
        }
    }

    /// Reads the record, and hands its key to `each` in any number of pieces.
    pub fn read_key(self, mut each: impl FnMut(&[u8])) -> Result<RecordMeta, BatchError> {
        match self {
            StreamedRecord::Complete(record) => {
                record.key.into_iter().for_each(each);
                Ok(record.meta())
            }
            StreamedRecord::Large(mut record) => record.read(&mut |part, bytes| {
                if part == Part::Key {
                    each(bytes);
                }
            }),
        }
    }
}

/// What a piece of a record belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::batch) enum Part {
    Key,
    Other,
}

type Sink<'a> = &'a mut dyn FnMut(Part, &[u8]);

/// A record that has been read up to its offset delta.
#[derive(Debug)]
pub struct LargeRecord<'r, 's> {
    stream: &'r mut RecordStream<'s>,
    timestamp_delta: i64,
    offset_delta: i32,
    /// The unread bytes of the record.
    left: &'r mut usize,
}

impl<'r, 's> LargeRecord<'r, 's> {
    fn begin(stream: &'r mut RecordStream<'s>, left: &'r mut usize) -> Result<LargeRecord<'r, 's>, BatchError> {
        let mut record = LargeRecord { stream, timestamp_delta: 0, offset_delta: 0, left };
        record.bytes(1, Part::Other, &mut |_, _| {})?;
        record.timestamp_delta = unzigzag(record.raw_varint(63, &mut |_, _| {})?);
        record.offset_delta = record.varint(&mut |_, _| {})?;
        if *record.left == 0 { Err(MALFORMED) } else { Ok(record) }
    }

    /// The size of the key, the value and the headers, as they are encoded.
    pub(in crate::batch) fn unread_bytes(&self) -> usize {
        *self.left
    }

    /// Checks the rest of the record as [`RecordView::parse_body`] does, and hands every byte of it to `sink`.
    pub(in crate::batch) fn read(&mut self, sink: Sink<'_>) -> Result<RecordMeta, BatchError> {
        let key_size = self.nullable(Part::Key, sink)?;
        let value_size = self.nullable(Part::Other, sink)?;
        for _ in 0..u32::try_from(self.varint(sink)?).map_err(|_| BAD_HEADER_COUNT)? {
            if self.nullable(Part::Other, sink)? < 0 {
                return Err(BAD_HEADER_KEY);
            }
            self.nullable(Part::Other, sink)?;
        }
        if *self.left > 0 {
            return Err(BAD_SIZE);
        }
        Ok(RecordMeta { timestamp_delta: self.timestamp_delta, offset_delta: self.offset_delta, key_size, value_size })
    }

    /// Reads a field with its length, which is -1 for null.
    fn nullable(&mut self, part: Part, sink: Sink<'_>) -> Result<i32, BatchError> {
        let size = self.varint(sink)?;
        self.bytes(usize::try_from(size).unwrap_or(0), part, sink).map(|()| size.max(-1))
    }

    fn varint(&mut self, sink: Sink<'_>) -> Result<i32, BatchError> {
        Ok(unzigzag(self.raw_varint(28, sink)? & 0xffff_ffff) as i32)
    }

    fn raw_varint(&mut self, last_shift: u32, sink: Sink<'_>) -> Result<u64, BatchError> {
        let mut raw = 0;
        for shift in (0..=last_shift).step_by(7) {
            *self.left = self.left.checked_sub(1).ok_or(MALFORMED)?;
            let byte = self.stream.byte()?;
            sink(Part::Other, &[byte]);
            raw |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(raw);
            }
        }
        Err(MALFORMED)
    }

    fn bytes(&mut self, count: usize, part: Part, sink: Sink<'_>) -> Result<(), BatchError> {
        *self.left = self.left.checked_sub(count).ok_or(MALFORMED)?;
        self.stream.pass(count, |piece| sink(part, piece))
    }
}
