//! The byte ranges in which remote segments are downloaded. They follow from sizes alone, so several can be requested
//! before the batches in the first one are known.
//!
//! Invariant: a range of a compressed segment ends with a chunk, so a sequential reader loads no chunk twice.

use super::Part;
use bytes::Bytes;
use ottla_base::ids::Uuid;
use std::ops::Range;

/// The size of a prefetched range. The time of a request to a store depends little on its size.
pub(crate) const SPAN_BYTES: usize = 4 << 20;

/// Where a window has ended in its segment.
#[derive(Clone, Debug)]
pub struct Continuation {
    pub segment: Uuid,
    /// The position of the next batch.
    pub position: u64,
    /// The beginning of that batch, as far as it was downloaded.
    pub rest: Bytes,
    /// The size of the segment's compressed chunks, or 1 if it is not compressed.
    pub chunk_bytes: u64,
}

impl Continuation {
    /// Returns a copy that can outlive the window without holding its bytes.
    pub fn detached(&self) -> Continuation {
        Continuation { rest: Bytes::copy_from_slice(&self.rest), ..*self }
    }
}

/// A range of the segment of `part`.
#[derive(Clone, Debug)]
pub struct Span {
    pub part: Part,
    pub range: Range<u64>,
    /// The chunk size that the range assumes. For a later segment it is a guess.
    pub chunk_bytes: u64,
}

impl Span {
    /// Returns about `size` bytes from `position` on, or `None` at the end of the segment.
    pub fn new(part: &Part, position: u64, size: usize, chunk_bytes: u64) -> Option<Span> {
        let end = position - position % chunk_bytes + (size as u64).next_multiple_of(chunk_bytes);
        let range = position..end.min(part.segment.size);
        (!range.is_empty()).then(|| Span { part: part.clone(), range, chunk_bytes })
    }

    /// Returns the first span of `part` that follows the window that ended at `after`. Returns `None` if no bytes
    /// remain, or if the position has to be looked up in an index.
    pub(crate) fn after(after: &Continuation, part: &Part) -> Option<Span> {
        if after.segment == part.segment.key.id {
            Span::new(part, after.position + after.rest.len() as u64, SPAN_BYTES, after.chunk_bytes)
        } else {
            Span::first(part, after.chunk_bytes)
        }
    }

    /// Returns the following span. `part_at` finds the part of a remote offset.
    pub(crate) fn next(&self, part_at: impl Fn(i64) -> Option<Part>) -> Option<Span> {
        Span::new(&self.part, self.range.end, SPAN_BYTES, self.chunk_bytes)
            .or_else(|| Span::first(&part_at(self.part.offsets.end)?, self.chunk_bytes))
    }

    fn first(part: &Part, chunk_bytes: u64) -> Option<Span> {
        Span::new(part, 0, SPAN_BYTES, chunk_bytes).filter(|_| part.offsets.start == part.segment.offsets.start)
    }

    pub fn is_same(&self, other: &Span) -> bool {
        self.part.segment.key.id == other.part.segment.key.id && self.range == other.range
    }

    /// Returns the memory that its bytes hold once they are loaded: entire chunks.
    pub fn held_bytes(&self) -> usize {
        (self.range.end - self.range.start + self.range.start % self.chunk_bytes) as usize
    }
    /// Returns the memory that the download takes: compressed bytes live beside their output for a while.
    pub(crate) fn loading_bytes(&self) -> usize {
        self.held_bytes().saturating_mul(if self.chunk_bytes > 1 { 2 } else { 1 })
    }
}

/// Returns the memory that the load of a window takes, whose span holds `held_bytes`. It has two buffers at a time:
/// compressed bytes and their output, then that output and its copy appended to the remainder of the previous window.
pub fn loading_bytes(held_bytes: usize, after: Option<&Continuation>) -> usize {
    held_bytes.saturating_add(after.map_or(0, |after| after.rest.len())).saturating_mul(2)
}
