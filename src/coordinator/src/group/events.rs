//! The deferred work of an operation: timers, and work that waits for the result of an append.

use super::api::DeletedTopic;
use super::classic::{Join, StaticMemberWrite, SyncWrite};
use std::sync::Arc;

/// Names a timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerKey {
    /// The periodic clean-up of offsets.
    Expiry,
    /// Another try to delete the offsets of deleted topics.
    RetryTopicDeletion,
    /// The next step for the offsets of kept topics.
    KeptOffsets,
    /// The join phase of a classic group.
    Join(Arc<str>),
    /// The wait for more members of a streams group that was empty.
    InitialDelay(Arc<str>),
    /// The sync phase of a classic group.
    Sync(Arc<str>),
    /// The session of a member of a classic group, or of a member id that was handed out: (group id, member id).
    Heartbeat(Arc<str>, Arc<str>),
    /// A deadline of a member of a consumer, share or streams group.
    Member { group_id: Arc<str>, member_id: Arc<str>, deadline: Deadline },
}

/// A deadline that a member of a consumer, share or streams group must meet, or be fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deadline {
    /// Send a heartbeat.
    Session,
    /// Give up what is pending revocation.
    Revocation,
    /// Send JoinGroup, for a member that uses the classic protocol.
    Join,
    /// Send SyncGroup, for a member that uses the classic protocol.
    Sync,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerTask {
    /// Deletes offsets.
    Expiry,
    /// Ends the join phase.
    CompleteJoin,
    /// Ends the first join phase of an empty group after `delay_ms`, or extends it by at most `remaining_ms`.
    InitialDelay { delay_ms: u64, remaining_ms: u64 },
    /// Removes the members of this generation that have not sent SyncGroup.
    PendingSync { generation_id: i32 },
    /// Removes a member.
    Heartbeat,
}

/// The work that remains once an append is committed or has failed (`CoordinatorResult.appendFuture`).
#[derive(Debug)]
pub enum AppendCompletion {
    /// A JoinGroup has created this classic group, which is removed if the log rejects its record.
    NewGroup(Arc<str>),
    /// This classic group has lost its last member.
    EmptyGroup(Arc<str>),
    /// The append has the assignment of a classic group's generation.
    Sync(SyncWrite),
    /// The append has the new id of a static member of a classic group.
    StaticMember(StaticMemberWrite),
    /// The append deletes offsets of these topics.
    TopicsDeleted(Arc<[DeletedTopic]>),
    /// The append keeps, restores or erases offsets of kept topics.
    KeptOffsets,
    /// The append fences a member because `timer` has fired. The timer is set again if the log rejects the append.
    Fenced { timer: TimerKey, then: Option<Box<AppendCompletion>> },
    /// A member joins a consumer group with JoinGroup. This timer for its SyncGroup is cancelled if the log rejects the
    /// append.
    AwaitsSync(TimerKey),
    /// The append turns a consumer group with its members into a classic group.
    Downgraded { group_id: Arc<str>, generation_id: i32, rebalances: bool },
    /// The append turns an empty consumer or streams group into a classic group, which this JoinGroup then joins.
    Join(Box<Join>),
}
