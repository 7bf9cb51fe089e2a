//! The requests and responses of the share coordinator.

use ottla_base::errors::ApiError;
use ottla_base::ids::{Uuid, uuid_from_text, uuid_to_text};
use std::fmt;
use std::sync::Arc;

/// The start offset of a share partition that has never been read. `share.auto.offset.reset` decides it.
pub const UNINITIALIZED_START_OFFSET: i64 = -1;
/// The count of finished records above the start offset is unknown.
pub(crate) const UNINITIALIZED_DELIVERY_COMPLETE_COUNT: i32 = -1;

/// A partition, as one share group reads it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SharePartitionKey {
    pub group_id: Arc<str>,
    pub topic_id: Uuid,
    pub partition: i32,
}

impl SharePartitionKey {
    /// Reads `group:topic id:partition`, as FindCoordinator has it.
    pub fn parse(text: &str) -> Option<SharePartitionKey> {
        // Trailing colons are ignored, because Java's `split` drops trailing empty strings.
        let (rest, partition) = text.trim_end_matches(':').rsplit_once(':')?;
        let (group, topic_id) = rest.rsplit_once(':').filter(|(group, _)| group.chars().any(|c| c > ' '))?;
        let topic_id = uuid_from_text(topic_id)?;
        let partition = partition.parse().ok()?;
        Some(SharePartitionKey { group_id: group.into(), topic_id, partition })
    }
}

/// The text whose hash decides the coordinator (`asCoordinatorKey`).
impl fmt::Display for SharePartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group_id, uuid_to_text(self.topic_id), self.partition)
    }
}

/// A range of records with the same state. Both offsets are inclusive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateBatch {
    pub first_offset: i64,
    pub last_offset: i64,
    /// 0 available, 2 acknowledged, 3 archiving, 4 archived.
    pub delivery_state: i8,
    pub delivery_count: i16,
}

impl StateBatch {
    /// Whether the records are acknowledged or archived.
    fn is_final(&self) -> bool {
        matches!(self.delivery_state, 2 | 4)
    }
}

/// The state that a leader needs to resume a share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareState {
    pub state_epoch: i32,
    pub start_offset: i64,
    /// The batches are sorted, do not overlap, and are not below the start offset.
    pub batches: Vec<StateBatch>,
}

impl ShareState {
    /// Discards the state of `end` and all later offsets. Returns whether there was any.
    pub fn truncate_at(&mut self, end: i64) -> bool {
        let is_beyond = self.start_offset > end || self.batches.last().is_some_and(|last| last.last_offset >= end);
        self.start_offset = self.start_offset.min(end);
        self.batches.retain(|batch| batch.first_offset < end);
        if let Some(last) = self.batches.last_mut() {
            last.last_offset = last.last_offset.min(end - 1);
        }
        is_beyond
    }

    /// The write that records this complete state.
    pub fn as_update(&self, leader_epoch: i32) -> StateUpdate {
        let done = self.batches.iter().filter(|batch| batch.is_final());
        let count = |batch: &StateBatch| batch.last_offset.saturating_sub(batch.first_offset).saturating_add(1);
        StateUpdate {
            state_epoch: self.state_epoch,
            leader_epoch,
            start_offset: self.start_offset,
            delivery_complete_count: i32::try_from(done.map(count).fold(0, i64::saturating_add)).unwrap_or(i32::MAX),
            batches: self.batches.clone(),
        }
    }
}

/// A change to the state of a share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateUpdate {
    pub state_epoch: i32,
    pub leader_epoch: i32,
    /// A start offset below the recorded one, such as −1, changes nothing.
    pub start_offset: i64,
    pub delivery_complete_count: i32,
    /// For each offset the highest delivery count wins, and then the highest state. So updates may arrive twice, and in
    /// any order.
    pub batches: Vec<StateBatch>,
}

/// A share partition without its batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateSummary {
    pub state_epoch: i32,
    pub leader_epoch: i32,
    pub start_offset: i64,
    pub delivery_complete_count: i32,
}

/// An operation on one share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Resets the state, and fences writers with a lower state epoch.
    Initialize {
        state_epoch: i32,
        start_offset: i64,
    },
    /// Returns the state, and fences leaders with a lower leader epoch.
    Read {
        leader_epoch: i32,
    },
    Write(StateUpdate),
    Delete,
    Summary,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareStateRequest {
    Operation(SharePartitionKey, Operation),
    /// Deletes the state of all groups for these topics.
    TopicsDeleted(Vec<Uuid>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationOutcome {
    Done,
    State(ShareState),
    Summary(StateSummary),
}

pub type ShareStateResponse = Result<OperationOutcome, ApiError>;

/// A request to advance the log start offset to this offset. The records below it are superseded by committed records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prune(pub i64);
