//! The records that a Fetch has returned for one partition.

use super::error::Result;
use ottla_client::TopicPartition;
use ottla_client::consumer::{ConsumerRecord, Position, Unread};
use ottla_protocol::messages::fetch_response::PartitionData;
use std::ops::{ControlFlow, Range};

/// The part of a partition's response that lies in the requested range.
pub(super) struct Chunk {
    pub partition: TopicPartition,
    pub data: PartitionData,
    /// The offsets that the response covers. The range is never empty.
    pub offsets: Range<i64>,
    /// Records with this timestamp or a later one are left out.
    pub until: Option<i64>,
    /// The size of the complete batches, as the broker stores them.
    pub stored_bytes: usize,
    /// Whether this chunk completes the range.
    pub is_last: bool,
}

impl Chunk {
    /// Passes each committed record to `visit`. One batch at a time is decompressed.
    pub(super) fn for_each(&self, mut visit: impl FnMut(&ConsumerRecord<'_>) -> Result<()> + Send) -> Result<()> {
        let (mut position, mut outcome) = (Position { offset: self.offsets.start, epoch: -1 }, Ok(()));
        let _ = Unread::committed(&self.data).read(&self.partition, &mut position, &mut |record| {
            if record.offset >= self.offsets.end {
                return ControlFlow::Break(());
            }
            if self.until.is_none_or(|until| record.timestamp < until) {
                outcome = visit(record);
            }
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        outcome
    }
}
